#!/bin/bash
# Builds one site with the documentation of all modules, and the start page and guides of Documentation.docc
# (`make docs`). Fails if DocC warns.
#
# usage: scripts/build-docs.sh DIRECTORY [OPTION…]    replaces DIRECTORY with the site; the options are for `swift build`
set -euo pipefail
cd "$(dirname "$0")/.."
site=${1:?usage: $0 DIRECTORY [OPTION…]}
graphs=$PWD/.build/docs/graphs
command -v python3 >/dev/null || scripts/install-packages.sh python3
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# The compiler describes the public symbols of each module. No tests, examples and tools are needed for that.
mkdir -p "$graphs"
SWIFT_RAFT_ONLY= swift build "${@:2}" --traits default,SQLite --scratch-path .build/docs -Xswiftc -emit-symbol-graph \
    -Xswiftc -emit-symbol-graph-dir -Xswiftc "$graphs" -Xswiftc -emit-extension-block-symbols

# Each module that has a Documentation.docc, with that folder. A module comes after those that it can link to.
swift package dump-package | python3 -c '
import graphlib, json, os, sys
targets = {target["name"]: target for target in json.load(sys.stdin)["targets"]}
needs = {name: [next(iter(need.values()))[0] for need in target["dependencies"]] for name, target in targets.items()}
for name in filter(targets.get, graphlib.TopologicalSorter(needs).static_order()):
    if os.path.isdir(catalog := (targets[name].get("path") or f"Sources/{name}") + "/Documentation.docc"):
        print(name, catalog)' >"$work/modules"

# usage: convert NAME CATALOG OPTION…    writes "$work/NAME.doccarchive", whose pages can link to all earlier archives
# A doc comment may leave out the parameters whose names say everything.
archives=()
convert() {
    docc convert "${@:2}" --fallback-display-name "$1" --fallback-bundle-identifier "$1" --warnings-as-errors \
        --disable-parameters-and-returns-validation --enable-experimental-external-link-support \
        "${archives[@]/#/--dependency=}" --output-path "$work/$1.doccarchive"
}
while read -r module catalog; do
    echo "-- $module"
    mkdir "$work/$module"
    cp "$graphs/$module"[.@]*json "$work/$module"
    convert "$module" "$catalog" --additional-symbol-graph-dir "$work/$module"
    archives+=("$work/$module.doccarchive")
done <"$work/modules"

# The guides for operators belong to no module. Their root page lists them by itself.
echo "-- Guides"
cp -r Documentation.docc "$work/Guides.docc"
rm "$work/Guides.docc/Start.md"
printf '# Guides\n\n@Metadata {\n    @TechnologyRoot\n}\n\nHow to operate a cluster, and how it is designed.\n' >"$work/Guides.docc/Guides.md"
convert Guides "$work/Guides.docc"
archives+=("$work/Guides.doccarchive")
rm -rf "$site"
docc merge "${archives[@]}" --synthesized-landing-page-name swift-raft --output-path "$site"

# DocC cannot add a start page to a combined site yet. So the page is built separately, and replaces DocC's list of modules.
mkdir "$work/start.docc"
scripts/link-docs.py --start "$work/modules" >"$work/start.docc/Start.md"
convert swift-raft "$work/start.docc"
cp "$work/swift-raft.doccarchive/data/documentation/start.json" "$site/data/documentation.json"
scripts/link-docs.py "$site"
# The address of the site itself has no page in DocC.
echo '<meta http-equiv="refresh" content="0; url=documentation/">' >"$site/index.html"

echo "To read it: python3 -m http.server --directory $site, then open http://localhost:8000"
