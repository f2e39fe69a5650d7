#!/usr/bin/env python3
"""Checks the links between guides, or makes them work in the site of build-docs.sh.

Guides have the relative links and anchors of GitHub, such as `[the mark](Health.md#the-mark)`. DocC passes them on
unchanged, so this script points them to the pages of the site. It also links file names of guides in doc comments, such
as `Metrics.md`, and "Documentation" at the top of every page, which leads to the start page.

The start page is written for GitHub too. DocC makes its navigation only from links of its own, so the site gets a
translated copy.

usage: scripts/link-docs.py --check            prints each link that is broken on GitHub and each guide that the start
                                               page lacks, and exits 1 if there is one
       scripts/link-docs.py --start MODULES    prints the start page for DocC; each line of this file has the name of a
                                               module and the path of its Documentation.docc
       scripts/link-docs.py DIRECTORY          changes the site in this directory
"""
import json
import pathlib
import re
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parent.parent
START = ROOT / "Documentation.docc/Start.md"
ABSOLUTE = re.compile(r"[a-z]+:|/")
# A line of the start page that lists a guide.
LISTED = re.compile(r"(?m)^- \[.*?\]\((.*?)\).*")


def github_anchor(heading):
    return re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-")


def blank(pattern, text):
    """Removes what matches, but keeps the numbers of the lines."""
    return re.sub(pattern, lambda match: "\n" * match[0].count("\n"), text)


def prose(path):
    return blank(r"(?ms)^ *```.*?^ *```", path.read_text())


def problem(page, target):
    """Returns what is wrong with a link, or None."""
    if target.startswith("doc:"):
        return "works only in DocC: write [text](Page.md#anchor)"
    if ABSOLUTE.match(target):
        return None
    name, _, anchor = target.partition("#")
    path = page.parent / urllib.parse.unquote(name) if name else page
    if not path.exists():
        return "leads to no file"
    if anchor and path.suffix == ".md" and anchor not in map(github_anchor, re.findall(r"(?m)^#+ (.*)", prose(path))):
        return "leads to no heading"
    return None


def check():
    pages = [*ROOT.glob("*.md")]
    for folder in ["Documentation.docc", "Sources", "Plugins", "Tools", "Examples", "Tests", "scripts", "packaging"]:
        pages += (page for page in (ROOT / folder).rglob("*.md") if ".build" not in page.relative_to(ROOT).parts)
    listed = {(START.parent / path).resolve() for path in LISTED.findall(START.read_text())} | {START}
    failed = False
    for page in sorted(pages):
        text = blank(r"`[^`\n]*`", prose(page))
        if page.read_text().startswith("# ``"):
            # The page of a module is only for the site. DocC accepts only its own links below "Topics".
            text = text.split("\n## Topics\n")[0]
        elif page.parent.suffix == ".docc" and page not in listed:
            print(f"{page.relative_to(ROOT)}: readers cannot find this guide: list it in {START.relative_to(ROOT)}")
            failed = True
        for link in re.finditer(r"\]\(([^)\s]+)\)|<(doc:[^>]*)>", text):
            target = link[1] or link[2]
            if why := problem(page, target):
                line = text.count("\n", 0, link.start()) + 1
                print(f"{page.relative_to(ROOT)}:{line}: the link {target} {why}")
                failed = True
    return failed


def print_start_page(modules):
    catalogs = {ROOT / catalog: name for name, catalog in map(str.split, modules.read_text().splitlines())}

    def translate(line):
        guide = (START.parent / line[1]).resolve()
        catalog = "Guides" if guide.parent == START.parent else catalogs[guide.parent]
        return f"- <doc:/{catalog}/{guide.stem}>"

    title, text = LISTED.sub(translate, START.read_text()).split("\n", 1)
    introduction, groups = text.replace("\n## ", "\n### ").split("\n### ", 1)
    print(f"{title}\n\n@Metadata {{\n    @TechnologyRoot\n}}\n{introduction}\n## Topics\n\n### {groups}\n### Modules\n")
    for name in sorted(catalogs.values()):
        print(f"- <doc:/{name}>")


def topic(data, file, kind):
    """Returns the description of a page that each page with a link to it must contain."""
    page = json.loads(file.read_text())
    return {
        "type": "topic", "kind": kind, "role": kind, "title": page["metadata"]["title"],
        "identifier": page["identifier"]["url"], "url": "/" + str(file.relative_to(data).with_suffix("")),
    }


def link_site(data):
    files = list(data.glob("documentation/**/*.json"))
    guides, anchors, names = {}, {}, {}
    for file in files:
        page = json.loads(file.read_text())
        if page["kind"] != "article":
            continue
        name = names[file] = page["identifier"]["url"].split("/")[-1] + ".md"
        guides[name] = topic(data, file, "article")
        for section in page.get("primaryContentSections", []):
            for heading in (block for block in section.get("content", []) if block["type"] == "heading"):
                anchors.setdefault((name, github_anchor(heading["text"])), "#" + urllib.parse.quote(heading["anchor"]))

    # The top of a page links to the page's first parent if that is of this kind.
    start = topic(data, data / "documentation.json", "technologies")

    for file in files:
        references = {start["identifier"]: start}

        def link(node):
            if node.get("type") == "codeVoice" and (guide := guides.get(node["code"].split("/")[-1])):
                references[guide["identifier"]] = guide
                return {"type": "reference", "identifier": guide["identifier"], "isActive": True}
            if node.get("type") not in ("link", "reference") or ABSOLUTE.match(node.get("identifier", "/")):
                return node
            path, _, anchor = node["identifier"].partition("#")
            name = path.split("/")[-1] or names.get(file)
            if name not in guides:
                # The site does not have the other files of the repository.
                return node | {"isActive": False}
            if node["type"] == "link":
                return node | {"url": guides[name]["url"] + (anchors[name, anchor] if anchor else "")}
            return node

        page = json.loads(file.read_text(), object_hook=link)
        page["hierarchy"]["paths"] = [[start["identifier"], *path] for path in page["hierarchy"]["paths"]]
        page["references"] = references | page["references"]
        file.write_text(json.dumps(page))


match sys.argv[1:]:
    case ["--check"]:
        sys.exit(check())
    case ["--start", modules]:
        print_start_page(pathlib.Path(modules))
    case [site] if not site.startswith("-"):
        link_site(pathlib.Path(site, "data"))
    case _:
        sys.exit(__doc__)
