#!/bin/bash
# Runs shellcheck and ruff on each script, and mypy on those in Python that are not tests. The scripts of release 0.1.0,
# which unlinted-scripts.txt lists, are exempt. It installs the tools if they are missing.
#
# usage: scripts/lint-scripts.sh
set -euo pipefail
cd "$(dirname "$0")/.."
# Each new version has new findings, so these are pinned.
pinned=(ruff==0.17.5 mypy==2.4.1)
tools=.build/lint

shell=() python=() typed=()
files=$(git -c core.quotePath=false ls-files --cached --others --exclude-standard | grep -vxFf scripts/unlinted-scripts.txt)
while IFS= read -r file; do
    [ -f "$file" ] || continue
    first=
    [ ! -x "$file" ] || IFS= read -r first <"$file" || true
    if [[ $file =~ \.(sh|bash)$ || $first =~ ^#!.*[/\ ](ba|da)?sh(\ |$) ]]; then
        shell+=("$file")
    elif [[ $file == *.py || $first == '#!'*python* ]]; then
        python+=("$file")
        [[ $file == Tests/* || ${file##*/} == test_* ]] || typed+=("$file")
    fi
done <<<"$files"

command -v shellcheck >/dev/null || scripts/install-packages.sh shellcheck
if [ "$(cat $tools/installed 2>/dev/null)" != "${pinned[*]}" ]; then
    python3 -c 'import ensurepip' 2>/dev/null || scripts/install-packages.sh python3-venv
    echo "installing ${pinned[*]} (only needed once)"
    python3 -m venv --clear $tools
    $tools/bin/pip install --quiet --disable-pip-version-check "${pinned[@]}"
    echo "${pinned[*]}" >$tools/installed
fi

status=0
shellcheck --external-sources --source-path=SCRIPTDIR "${shell[@]}" || status=1
$tools/bin/ruff check --quiet --no-cache "${python[@]}" || status=1
# Scripts are checked one by one, because two may have the same name. They may call the older ones, which have no types.
for file in "${typed[@]}"; do
    MYPYPATH=Tests/EndToEnd $tools/bin/mypy --strict --allow-untyped-calls --follow-imports=silent --no-error-summary \
        --cache-dir=$tools/cache "$file" || status=1
done
exit $status
