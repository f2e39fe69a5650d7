#!/usr/bin/env python3
"""Builds the `Examples` of the last release, and their tests, as a package of a user that depends on the working tree.

usage: check-examples.py [OPTION...]    the options are those of `swift build`

A step under *Upgrading* in the changelog that changes such code needs a patch, Tests/EndToEnd/upgrading/RELEASE/NAME.patch,
with paths such as a/Examples/Counter/main.swift. RELEASE is the version from which the step upgrades. Nothing else is changed.
"""
import json
import pathlib
import re
import shutil
import subprocess
import sys

from lib import releases
from lib.checks import check, require
from lib.cluster import ROOT

# These are the traits of `make test-all`, so that both can share a build folder.
TRAITS = ["TLS", "Etcd", "SQLite"]


def target(folder: pathlib.Path, products: set[str]) -> str:
    """Returns the manifest's line for an example. It depends on each product that it imports."""
    files = list(folder.glob("*.swift"))
    text = "".join(file.read_text() for file in files)
    kind = "executableTarget" if "@main" in text or folder / "main.swift" in files else "target"
    imported = sorted(products.intersection(re.findall(r"(?m)^import (\w+)", text)))
    dependencies = ", ".join(f'.product(name: "{name}", package: "swift-raft")' for name in imported)
    return (f'package.targets.append(.{kind}(name: "{folder.name}", dependencies: [{dependencies}], '
            f'path: "{folder.name}", swiftSettings: {json.dumps(TRAITS)}.map {{ .define($0) }}))\n')


def make_package(release: pathlib.Path) -> pathlib.Path:
    """Returns the package of the release's servers, with all other examples as further targets, so that one build has them all."""
    work = ROOT / ".build/released-examples"
    shutil.rmtree(work / "Examples", ignore_errors=True)
    examples = shutil.copytree(release / "Examples", work / "Examples")
    for patch in sorted((ROOT / "Tests/EndToEnd/upgrading" / release.name).glob("*.patch")):
        subprocess.run(["patch", "--strip=1", "--batch", "--forward", "--input", patch], cwd=work, check=True)

    package = examples / "Servers"
    dependency = f'path: {json.dumps(str(ROOT))}, traits: [.defaults, {json.dumps(TRAITS)[1:-1]}]'
    manifest, count = re.subn(r'path: "\.\./\.\.", traits: \[.*?\]', lambda _: dependency, (package / "Package.swift").read_text())
    require(count == 1, otherwise=f"cannot find the dependency on swift-raft in {package}/Package.swift")
    products = set(re.findall(r'\.library\(name: "(\w+)"', (release / "Package.swift").read_text()))
    for folder in sorted(set(examples.iterdir()) - {package}):
        # The prefix sets the targets apart from today's, and SwiftPM would take each file in `Snippets` for a program.
        manifest += target(folder.rename(package / f"Released{folder.name}"), products)
    (package / "Package.swift").write_text(manifest)
    return package


release = releases.last_release()
options = ["--package-path", make_package(release), "--scratch-path", ROOT / ".build/released-examples/build", *sys.argv[1:]]
built = subprocess.run(["swift", "build", "--build-tests", *options], check=False)
check(f"the examples of {release.name} build", built.returncode == 0,
      "keep the API, or add the step to the changelog, and its patch to Tests/EndToEnd/upgrading")
