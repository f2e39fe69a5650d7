#!/usr/bin/env python3
"""Copies the package, and adds to the copy the switches that break one rule each. `make prove` builds that copy.

usage: scripts/add-switches.py FOLDER [PATTERN]    makes the copy, or brings it up to date
       scripts/add-switches.py --check             only checks that the table fits the sources

In a target of tests where some files contain PATTERN, the copy has only these, the helpers, and what they may use.
Optimising the other tests would take minutes.

The table is in Tools/RaftProof/Switches; the README there explains its format. Files that did not change keep their
time in the copy, so that they are not built again.
"""
import os
import re
import shutil
import sys
from dataclasses import dataclass, field
from pathlib import Path

TABLE = Path("Tools/RaftProof/Switches")
MUTATIONS = Path("Sources/RaftCore/TestSupport/Mutation.swift")
failures = []


@dataclass
class Replacement:
    place: str  # Its file and line in the table.
    mutations: list
    file: str
    old: list = field(default_factory=list)
    new: list = field(default_factory=list)

    def fail(self, why):
        failures.append(f"{self.place}: {', '.join(self.mutations)}: {why}")


def read_table():
    replacements = []
    for path in sorted(TABLE.glob("*.txt")):
        mutations, current = [], None
        for number, line in enumerate(path.read_text().splitlines(), 1):
            if not line or line[0] == "#":
                continue
            if line[0] == "[":
                mutations, current = re.findall(r"\w+", line), None
            elif line[0] == "@" and mutations:
                current = Replacement(f"{path}:{number}", mutations, line[1:].strip())
                replacements.append(current)
            elif line[0] in " -+" and current:
                if line[0] != "+":
                    current.old.append(line[2:])
                if line[0] != "-":
                    current.new.append(line[2:])
            else:
                failures.append(f"{path}:{number}: this line is not valid here; see {TABLE}/README.md")
    return replacements


def check_mutations(replacements):
    """Checks that the table has a switch for each case of `Mutation`, and that the sources have none."""
    cases = re.findall(r"\w+", " ".join(re.findall(r"^ +case ((?:\w+,\s*)*\w+)", MUTATIONS.read_text(), re.M)))
    switched = set()
    for replacement in replacements:
        switched |= set(replacement.mutations) & set(re.findall(r"\.(\w+)", "\n".join(replacement.new)))
        for name in replacement.mutations:
            if name not in cases + ["all"]:
                replacement.fail(f"{name} is not a case of Mutation")
    for path in sorted(Path("Sources").rglob("*.swift")):
        for name in re.findall(r"\bbreaks\(\.(\w+)", path.read_text()):
            failures.append(f"{path}: the switch of {name} is in the sources; move it to {TABLE}")
    failures.extend(f"{MUTATIONS}: {name} has no switch; add one in {TABLE}" for name in cases if name not in switched)


def files(root):
    """Returns the files below `root`, without hidden ones such as the folders of builds."""
    found = []
    for folder, folders, names in os.walk(root):
        folders[:] = [name for name in folders if name[0] != "." and name != "docs-archive"]
        found += [Path(folder, name).relative_to(root) for name in names if name[0] != "."]
    return found


def switched_texts(replacements, paths):
    """Returns the new text of each file that the table changes."""
    edits = {}
    for replacement in replacements:
        named = [path for path in paths if str(path) == replacement.file]
        named = named or [path for path in paths if str(path).endswith(f"/{replacement.file}")]
        if len(named) != 1:
            replacement.fail(f"{len(named)} files are named {replacement.file}; there must be one")
            continue
        old = " ".join(replacement.old)
        pattern = r"\s*".join(map(re.escape, re.findall(r"\w+|\S", old)))
        matches = list(re.finditer(pattern, named[0].read_text()))
        if len(matches) != 1:
            replacement.fail(f"{named[0]} has this text {len(matches)} times, not once: {old}")
            continue
        edits.setdefault(named[0], []).append((matches[0].span(), replacement))
    texts = {}
    for path, found in edits.items():
        text = path.read_text()
        limit = len(text)
        for (start, end), replacement in sorted(found, key=lambda edit: edit[0], reverse=True):
            if end > limit:
                replacement.fail(f"its text in {path} overlaps that of another replacement")
            indentation = re.match(" *", text[text.rfind("\n", 0, start) + 1:])[0]
            text = text[:start] + f"\n{indentation}".join(replacement.new) + text[end:]
            limit = start
        texts[path] = text.encode()
    return texts


def shared_names(text):
    """Returns the names that a file declares at its top level or in extensions, unless they are private."""
    declaration = r"(?!.*\bprivate )(?:[@\w()]+ )*?(?:(?:struct|class|enum|actor|protocol|typealias|func|let|var) |(?=init))(\w+)"
    extensions = "\n".join(re.findall(r"^extension .*?^}", text, re.M | re.S))
    return {*re.findall(f"^{declaration}", text, re.M), *re.findall(f"^    {declaration}", extensions, re.M)}


def unused_tests(pattern):
    unused = set()
    for target in set(Path("Tests").glob("*/*Tests")) - {Path("Tests/Testing/ProofTests")}:
        texts = {path: path.read_text() for path in target.rglob("*.swift")}
        chosen = {path for path, text in texts.items() if re.search(pattern, text)}
        helpers = {path for path, text in texts.items() if "@Test" not in text}
        # With the pattern in a helper, all tests of its target run.
        if not chosen or chosen & helpers:
            continue
        used = chosen | helpers
        while used:
            words = {"init", *re.findall(r"\w+", " ".join(texts.pop(path) for path in used))}
            used = {path for path, text in texts.items() if shared_names(text) & words}
        unused |= set(texts)
    return unused


def update(copy, paths, texts):
    # The mark keeps this script from deleting files in a folder that it did not make.
    mark = copy / ".has-switches"
    if files(copy) and not mark.exists():
        sys.exit(f"{copy} is not empty, and is not a copy that this script made; name another folder")
    copy.mkdir(parents=True, exist_ok=True)
    mark.touch()
    for path in set(files(copy)) - set(paths) - {Path("Package.resolved")}:
        (copy / path).unlink()
    for path in paths:
        content, target = texts.get(path) or path.read_bytes(), copy / path
        if not target.exists() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
        shutil.copymode(path, target)


if len(sys.argv) not in (2, 3) or sys.argv[1].startswith("-") and sys.argv[1] != "--check":
    sys.exit(__doc__)
copy = None if sys.argv[1] == "--check" else Path(sys.argv[1]).resolve()
os.chdir(Path(__file__).resolve().parent.parent)
paths = [path for path in files(".") if not copy or copy not in path.resolve().parents]
replacements = read_table()
check_mutations(replacements)
texts = switched_texts(replacements, paths)
if failures:
    sys.exit("\n".join(failures))
if copy:
    update(copy, set(paths) - unused_tests(sys.argv[2]) if sys.argv[2:] else paths, texts)
