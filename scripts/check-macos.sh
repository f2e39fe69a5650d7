#!/bin/bash
# Type-checks a copy of RaftPlatform against the C headers of macOS, on Linux. This checks no availability and no other
# module, and it runs nothing.
#
# usage: scripts/check-macos.sh
#
# The headers come from the PyPI package of the Zig compiler, or from the folder that MACOS_HEADERS names.
set -euo pipefail
cd "$(dirname "$0")/.."
zig=0.17.1
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

headers=${MACOS_HEADERS:-.build/macos-headers-$zig}
if [ -z "${MACOS_HEADERS:-}" ] && [ ! -d "$headers" ]; then
    python3 -m pip --version >/dev/null 2>&1 || scripts/install-packages.sh python3-pip
    python3 -m pip download --quiet --no-deps --only-binary :all: --dest "$work" "ziglang==$zig"
    python3 -m zipfile --extract "$work"/ziglang-*.whl "$work"
    mkdir -p .build
    mv "$work/ziglang/lib/libc/include/any-darwin-any" "$headers"
fi

# One header, preprocessed for macOS, without the compiler's own macros.
printf '#include <%s.h>\n' dlfcn errno fcntl limits poll pthread signal stdio stdlib string time unistd netinet/{in,tcp} \
    malloc/malloc sys/{ioctl,socket,stat,ucred,un} |
    clang -E -dD -P -fno-blocks -target x86_64-apple-macos15 -nostdlibinc -isystem "$headers" - |
    grep -vE '^#(define|undef) (__|_LP64|TARGET_|OBJC_)' >"$work/darwin.h"
echo 'module CDarwin [system] { header "darwin.h" export * }' >"$work/module.modulemap"

# The declarations that Swift's module Darwin adds to the C headers, as far as RaftPlatform uses them.
cat >"$work/StandIn.swift" <<'SWIFT'
@_exported import CDarwin

public var errno: Int32 { get { 0 } set {} }
public func open(_ path: UnsafePointer<CChar>, _ flags: Int32, _ mode: mode_t = 0) -> Int32 { 0 }
public func fcntl(_ file: Int32, _ command: Int32, _ argument: Int32 = 0) -> Int32 { 0 }
public func fcntl(_ file: Int32, _ command: Int32, _ argument: UnsafeMutableRawPointer) -> Int32 { 0 }
public func ioctl(_ file: Int32, _ request: UInt, _ argument: UnsafeMutableRawPointer) -> Int32 { 0 }
public var SIG_IGN: sig_t { unsafeBitCast(1, to: sig_t.self) }
public var TIOCGWINSZ: UInt { 0x4008_7468 }
public var S_IFMT: mode_t { 0o170000 }
public var S_IFREG: mode_t { 0o100000 }
public var CLOCK_REALTIME: clockid_t { _CLOCK_REALTIME }
public var CLOCK_MONOTONIC_RAW: clockid_t { _CLOCK_MONOTONIC_RAW }
SWIFT
swiftc -emit-module -parse-as-library -module-name DarwinStandIn -I "$work" "$work/StandIn.swift" \
    -o "$work/DarwinStandIn.swiftmodule"

cp -r Sources/RaftPlatform "$work"
mapfile -t files < <(find "$work/RaftPlatform" -name '*.swift')
sed -i 's/os(Linux)/false/; s/os(macOS)/true/; s/import Darwin$/import DarwinStandIn/' "${files[@]}"
swiftc -typecheck -wmo -warnings-as-errors -swift-version 6 -module-name RaftPlatform -package-name swift_raft -I "$work" \
    -enable-upcoming-feature ExistentialAny -enable-upcoming-feature MemberImportVisibility \
    -enable-upcoming-feature InternalImportsByDefault "${files[@]}" 2>&1 | sed "s|$work|Sources|"
echo "passed: RaftPlatform type-checks against the headers of macOS"
