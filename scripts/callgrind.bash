# Functions that measure the cost of a proposal with callgrind, in a cluster of three nodes in one process. Other
# scripts source this file in the package's directory.
#
# Each measurement uses two numbers of operations and calculates the difference, which removes the cost of start and
# shutdown. There is only one client, because the batches of several clients would be random.

missing=()
command -v valgrind >/dev/null || missing+=(valgrind)
command -v strip >/dev/null || missing+=(binutils)
[ ${#missing[@]} = 0 ] || scripts/install-packages.sh "${missing[@]}"
# With random hashes, the traits come in another order than in the builds of make, and all modules are built again.
export SWIFT_DETERMINISTIC_HASHING=1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# usage: build NAME DIRECTORY TRAITS [PRODUCT]    builds PRODUCT, by default raft-bench, in DIRECTORY; `count` can then run
#                                                 it as NAME
build() {
    local product=${4:-raft-bench}
    swift build -c release --product "$product" --scratch-path "$2" --traits "$3" >"$work/build.log" 2>&1 || {
        tail -5 "$work/build.log" >&2
        exit 2
    }
    # Older versions of valgrind cannot read the debug information of clang. The names of functions are kept.
    strip --strip-debug -o "$work/$1" "$2/release/$product"
}

# usage: count PROGRAM BATCH OPERATIONS OPTION…    runs the program once and writes callgrind's output to "$work/counts"
count() {
    local program=$1 batch=$2 operations=$3
    shift 3
    [ "$program" != raftd ] || { count_gateway "$1" "$batch" "$operations"; return; }
    # The search of malloc for a free block is not counted: it varies by 2 % of the total with the layout of the heap.
    LIBDISPATCH_COOPERATIVE_POOL_STRICT=1 valgrind --tool=callgrind --toggle-collect=_int_malloc --collect-atstart=yes \
        --callgrind-out-file="$work/counts" "$work/$program" \
        --batch "$batch" --operations "$operations" "$@" >"$work/run.log" 2>&1 || {
        tail -5 "$work/run.log" >&2
        exit 2
    }
}

# usage: count_gateway put|read BATCH OPERATIONS    as `count`, for the thread of the gateway for etcd's API
count_gateway() {
    rm -f "$work"/thread*
    clang -O -shared -fPIC -o "$work/mask.so" scripts/copy-signal-mask.c || exit 2
    Tests/EndToEnd/etcd/calls.py "$@" env LD_PRELOAD="$work/mask.so" \
        valgrind --tool=callgrind --separate-threads=yes --callgrind-out-file="$work/thread" "$work/raftd" || exit 2
    mv "$(grep -l 'RaftEtcd.*ServerC5serve' "$work"/thread-*)" "$work/counts"
}

# Prints CALLS, CALLER and CALLEE, separated by tabs, for each pair of functions in "$work/counts".
calls() {
    awk '
        # callgrind writes the name of a function only once, and after that only its number.
        function name(text,    number) {
            number = text
            sub(/\).*/, "", number)
            if (sub(/^[^)]*\) /, "", text)) names[number] = text
            return names[number]
        }
        /^fn=/ { caller = name(substr($0, 4)) }
        /^cfn=/ { callee = name(substr($0, 5)) }
        /^calls=/ { print substr($1, 7) "\t" caller "\t" callee }' "$work/counts"
}

# The costs that `measure` counts, in this order.
counted=(instructions allocations engine-copies metadata-look-ups exclusivity-checks)

# Prints the costs of the run in "$work/counts".
summarize() {
    calls | awk -F '\t' -v instructions="$(awk '/^totals:/ { print $2 }' "$work/counts")" '
        function copies(name) { return name ~ /^\$s8RaftCore0A6EngineV(wc[ap]|WO[cfr])$/ }
        $3 ~ /^(malloc|calloc|realloc|memalign|aligned_alloc|posix_memalign)$/ { allocations += $1 }
        # Some functions that copy a value call others. Count only the outer call.
        copies($3) && !copies($2) { engines += $1 }
        $3 ~ /^swift_(get[A-Za-z]*(Metadata|MangledName|Witness)|checkMetadataState|conformsToProtocol)[A-Za-z0-9]*$/ {
            lookups += $1
        }
        $3 == "swift_beginAccess" { checks += $1 }
        END { print instructions, allocations + 0, engines + 0, lookups + 0, checks + 0 }'
}

# usage: measure PROGRAM BATCH OPTION…    sets `costs` to the costs of a proposal. FEW and MANY replace the two numbers of
#                                         operations.
measure() {
    local program=$1 batch=$2
    shift 2
    # The proposals of a batch share its cost, so that more of them are needed for the same precision.
    local few=${FEW:-$((batch > 1 ? 8000 : 2000))} many=${MANY:-$((batch > 1 ? 80000 : 22000))}
    count "$program" "$batch" $few "$@"
    summarize >"$work/totals"
    count "$program" "$batch" $many "$@"
    summarize >>"$work/totals"
    read -ra costs < <(awk -v operations=$((many - few)) '
        NR == 1 { split($0, few) }
        NR == 2 { for (i = 1; i <= NF; i++) printf i == 1 ? "%.0f" : " %.2f", ($i - few[i]) / operations; print "" }
    ' "$work/totals")
}

# usage: allocated PROGRAM BATCH OPTION…    prints the bytes that are allocated for a proposal, from runs with FEW and
#                                           MANY operations. callgrind cannot count them.
allocated() {
    local program=$1 batch=$2 operations totals=()
    shift 2
    clang -O -shared -fPIC -o "$work/count.so" scripts/count-allocated.c || exit 2
    for operations in "$FEW" "$MANY"; do
        LD_PRELOAD=$work/count.so "$work/$program" --batch "$batch" --operations "$operations" "$@" \
            >"$work/run.log" 2>&1 && [[ $(<"$work/run.log") =~ allocated\ bytes:\ ([0-9]+) ]] || {
            tail -5 "$work/run.log" >&2
            exit 2
        }
        totals+=("${BASH_REMATCH[1]}")
    done
    echo $(((totals[1] - totals[0]) / (MANY - FEW)))
}
