#!/bin/bash
# Prints the URI of the mirror from which apt gets the distribution's packages, without a trailing slash.
#
# usage: scripts/apt-mirror.sh
set -euo pipefail
# first FILTER...: prints the first source that matches, other than those for security updates. Fails if there is none.
first() {
    apt-get indextargets --format '$(RELEASE) $(REPO_URI)' "$@" 2>/dev/null |
        awk '$1 !~ /security/ && !found++ { sub("/$", "", $2); print $2 } END { exit !found }'
}
# The label tells Debian from third-party repositories, but apt knows it only once it has downloaded the package lists.
first 'Label: Debian' || first --no-release-info 'Component: main' || {
    echo "apt has no source with the component main: add one in /etc/apt/sources.list.d" >&2
    exit 1
}
