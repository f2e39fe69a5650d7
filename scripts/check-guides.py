#!/usr/bin/env python3
"""Checks that each Swift block of a guide compiles with public API alone, and that each rule is short.

It compiles nothing. It looks for each block in the code that is built like the package of a user: without package
access, and without `@testable` for our modules. That code must not add members to the types of others for the block,
unless a guide shows them: a reader would take them for API.

Prints each wrong block or rule as FILE:LINE, and exits with 1 if there is one.
"""
import os
import re
import sys
from pathlib import Path

# Package.swift denies package access to the first four. scripts/check-templates.sh builds the templates.
PUBLIC = ["Examples", "Tests/Examples/GuideTests", "Tests/Examples/FileStorageTests", "Tests/Support/HTTPService",
          "Sources/RaftDaemon/Templates"]
# Pages for contributors, and the folder of their code; None if they show only the names of tests.
INTERNAL = {"Scenarios.md": "Tests/Testing/RaftSimulationTests", "Rules.md": None}
RULES = Path("Sources/RaftCore/Documentation.docc/Rules.md")
MAXIMUM_RULE_WORDS = 200
# The names that guides give to `raftd new`.
TEMPLATE_NAMES = {"GatewayTemplate": "lines", "SinkTemplate": "event-file", "TransportTemplate": "direct"}
# Manifests use none of our API. scripts/check-templates.sh loads the whole ones.
MANIFEST = r"// swift-tools-version|.*\.(package|product)\("
IMPORT = r"(?m)^ *import (\w+).*"
MEMBER = r"(?:var|let|func) (\w+)"


def files(folders, pattern):
    """Returns the files below the folders, without those of builds."""
    for folder in folders:
        for parent, children, _ in os.walk(folder):
            children[:] = sorted(child for child in children if not child.startswith("."))
            yield from sorted(Path(parent).glob(pattern))


def read(file):
    """Returns the text of a Swift file; for a template, with the text that it writes."""
    text = file.read_text()
    if name := TEMPLATE_NAMES.get(file.stem):
        return text.replace(r"\(name)", name).replace(r"\(type)", name.title().replace("-", "")).replace("\\\\", "\\")
    return text


def plain(code):
    """Returns code without imports, `@main`, indentation and empty lines."""
    lines = re.sub(IMPORT, "", code).replace("@main ", "").splitlines()
    return "\n" + "".join(line.strip() + "\n" for line in lines if line.strip())


def sources(folders):
    """Returns the imports and the plain code of each file."""
    return {file: (set(re.findall(IMPORT, read(file))), plain(read(file))) for file in files(folders, "*.swift")}


def find(block, candidates):
    """Returns a file that has the block and its imports, or None."""
    imports, code = set(re.findall(IMPORT, block)), plain(block)
    return next((file for file, source in candidates.items() if imports <= source[0] and code in source[1]), None)


def added_members(code):
    """Returns the names of the members that the code adds to types that it does not declare."""
    own = set(re.findall(r"\b(?:struct|class|enum|actor|protocol) (\w+)", code)) | {"PackageTemplate"}
    extensions = re.finditer(r"(?m)^(?=( *)(?:\w+ )?extension ([^\s:.]+).*\{\n((?:\1 .*\n|\n)*))", code)
    return {name for match in extensions if match[2] not in own
            for name in re.findall(rf"(?m)^{match[1]}    (?:\S+ )*?{MEMBER}", match[3])}


os.chdir(Path(__file__).parent.parent)
blocks = []
for page in [Path("README.md"), *files(["Documentation.docc", "Sources", "Plugins", "Tools", "Examples"], "*.md")]:
    text = page.read_text()
    for match in re.finditer(r"(?s)```swift\n(.*?)```", text):
        if not re.match(MANIFEST, match[1], re.S):
            blocks.append((page, text.count("\n", 0, match.start()) + 1, match[1]))

public = sources(PUBLIC)
shown = {name for *_, block in blocks for name in added_members(block)}
hidden = {folder: added_members("".join(map(read, files([folder, "Tests/Support/TestHelpers"], "*.swift")))) - shown
          for folder in {file.parent for file in public}}
failures = [f"{file}: the code of guides must not import our modules with @testable or @_spi"
            for file, (_, code) in public.items() if re.search(r"@(testable|_spi\S*) import [Rr]aft", code)]
for page, line, block in blocks:
    if page.name in INTERNAL:
        if (folder := INTERNAL[page.name]) and not find(block, sources([folder])):
            failures.append(f"{page}:{line}: this block is not compiled: copy it from a file in {folder}")
    elif not (file := find(block, public)):
        failures.append(f"{page}:{line}: this block is not compiled: copy it from a file in {', '.join(PUBLIC)}")
    else:
        for name in sorted(hidden[file.parent] & set(re.findall(r"\.(\w+)", block))):
            failures.append(f"{page}:{line}: .{name} looks like API, but is a helper of {file}: show it, or do without")
text = RULES.read_text()
for rule in re.finditer(r"(?ms)^### (\w+): .*?(?=^#|\Z)", text):
    if (words := len(rule[0].split())) > MAXIMUM_RULE_WORDS:
        line = text.count("\n", 0, rule.start()) + 1
        failures.append(f"{RULES}:{line}: rule {rule[1]} has {words} words, and may have {MAXIMUM_RULE_WORDS}: "
                        "state the invariant and its reason, and leave the details to comments in the code")
sys.exit("\n".join(failures) or None)
