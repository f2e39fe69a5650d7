#!/usr/bin/env python3
"""Checks the links between guides, or makes them work in the site of build-docs.sh.

Guides have the relative links and anchors of GitHub, such as `[the mark](Operating.md#the-mark)`. DocC passes them on
unchanged, so this script points them to the pages of the site. It also links file names of guides in doc comments, such
as `Metrics.md`, and "Documentation" at the top of every page, which leads to the start page.

usage: scripts/link-docs.py --check      prints each link that is broken on GitHub, and exits 1 if there is one
       scripts/link-docs.py DIRECTORY    changes the site in this directory
"""
import json
import pathlib
import re
import sys
import urllib.parse

ROOT = pathlib.Path(__file__).resolve().parent.parent
ABSOLUTE = re.compile(r"[a-z]+:|/")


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
    for folder in ["Documentation.docc", "Sources", "Plugins", "Tools", "Examples", "Tests"]:
        pages += (page for page in (ROOT / folder).rglob("*.md") if ".build" not in page.relative_to(ROOT).parts)
    failed = False
    for page in sorted(pages):
        # DocC makes its navigation from the lists below "Topics", and accepts only its own links there.
        text = blank(r"`[^`\n]*`", prose(page)).split("\n## Topics\n")[0]
        for link in re.finditer(r"\]\(([^)\s]+)\)|<(doc:[^>]*)>", text):
            target = link[1] or link[2]
            if why := problem(page, target):
                line = text.count("\n", 0, link.start()) + 1
                print(f"{page.relative_to(ROOT)}:{line}: the link {target} {why}")
                failed = True
    return failed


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


if len(sys.argv) != 2:
    sys.exit(__doc__)
sys.exit(check() if sys.argv[1] == "--check" else link_site(pathlib.Path(sys.argv[1], "data")))
