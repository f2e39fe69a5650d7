#!/usr/bin/env python3
"""Checks that each module imports only its dependencies in Package.swift. The compiler does not check this reliably.
Also checks the layers of RaftCore, the borders inside it and raftctl, the purity of RaftSupervisor,
the door to the operating system, portability to macOS, and the number of products.

Prints each forbidden import or name as FILE:LINE, and exits with 1 if there is one.
"""
import json
import os
import re
import subprocess
import sys
from pathlib import Path

# The modules that all modules may import.
SYSTEM = {"Swift", "Synchronization", "Glibc", "Darwin", "_Concurrency", "Builtin", "Dispatch"}
# The modules that may import Foundation. Others do not, because it is large.
FOUNDATION = {"RaftService", "RaftDaemon", "raftd", "raftctl", "raft-bench", "raft-check", "RaftProcesses", "RaftKeyValue",
              "RaftEtcd", "RaftGRDB", "RaftClient", "RaftTracingOTLP"}
# The folders that need not compile on macOS.
LINUX_ONLY = {"RaftCrashRecorder"}
# Names that macOS 15 lacks, or that mean less there. The list has those that are easy to use by mistake.
NOT_PORTABLE = (r"\b(?:f(?:data)?sync(?=\()|posix_f(?:allocate|advise)|SOCK_[A-Z]+|RLIMIT_[A-Z]+|CLOCK_BOOTTIME|st_[amc]tim"
                r"|__rlimit_resource\w*|__sigaction_handler|pipe2|accept4|dlsym(?=\(nil)|FoundationEssentials(?!\))"
                r"|InlineArray|utf8Span|Task\.immediate\w*|addImmediateTask\w*|withTaskPriorityEscalationHandler)\b")
# Each product is a choice that a user has to understand. Add a new module to one of them.
MOST_PRODUCTS = 23
# The folders of RaftCore, lowest first. A file may name the types of its own layer and of lower ones.
# TestSupport is beside them: it may name every layer, and every layer its hooks for test builds.
LAYERS = {
    "Basics": "time, errors, options and checksums",
    "Formats": "entries, messages and replicated records",
    "Interfaces": "what plugins implement",
    "Engine": "the algorithm",
    "Node": "the driver and its components",
    "API": "Raft, which users call",
}

IMPORT = r"^[ \t]*(?:(?:@\w+(?:\([^)]*\))?|public|package|internal|private) )*import (?:[a-z]+ )?(\w+)"
failures = []


def code(file):
    """Returns the text of a Swift file without comments and multi-line strings, but with all its lines."""
    return re.sub(r'""".*?"""|/\*.*?\*/|//[^\n]*', lambda m: "\n" * m[0].count("\n"), file.read_text(), flags=re.S)


def swift_files(folder):
    """Returns the Swift files below a folder."""
    return sorted(file for file in Path(folder).rglob("*.swift") if ".build" not in file.parts)


def refuse(folder, pattern, reason):
    """Reports each match of `pattern` below `folder` for which `reason` returns a text."""
    for file in swift_files(folder):
        text = code(file)
        for match in re.finditer(pattern, text, re.M):
            if why := reason(match, file):
                failures.append(f"{file}:{text.count(chr(10), 0, match.start()) + 1}: {why}")


def check_imports(target):
    name = target["name"]
    allowed = SYSTEM | {next(iter(dependency.values()))[0] for dependency in target["dependencies"]}
    if name in FOUNDATION:
        allowed |= {"Foundation", "FoundationEssentials"}
    folder = target.get("path") or f"Sources/{name}"
    if not folder.startswith(("Tests", "Examples")):
        refuse(folder, IMPORT, lambda m, _: m[1] not in allowed and f"{name} must not import {m[1]}: see Package.swift")


def is_for_one_system(match):
    """Returns whether a match is inside of `#if canImport(…)`, `#if os(…)` or `#if Etcd`, a trait for Linux."""
    conditions = []
    for directive, condition in re.findall(r"^ *#(if|endif)\b(.*)", match.string[:match.start()], re.M):
        conditions = conditions + [condition] if directive == "if" else conditions[:-1]
    return any(re.search(r"\b(canImport|os)\(|^ Etcd$", condition) for condition in conditions)


def check_door():
    """Checks that only RaftPlatform imports the C library. Plugins cannot see that module, so they name both systems."""
    libraries = {"Glibc", "Darwin"}
    for folder in ["Sources", "Tools"]:
        refuse(folder, IMPORT, lambda m, file: m[1] in libraries and not {"Systems", *LINUX_ONLY} & set(file.parts)
               and f"do not import {m[1]}: RaftPlatform exports it")
    for folder in ["Plugins", "Examples"]:
        refuse(folder, IMPORT, lambda m, _: m[1] in libraries and not is_for_one_system(m)
               and f"use File of RaftFiles, or put the import behind #if canImport({m[1]})")
    for folder in ["Sources", "Plugins", "Examples"]:
        refuse(folder, NOT_PORTABLE, lambda m, file: not LINUX_ONLY & set(file.parts) and not is_for_one_system(m)
               and f"{m[0]} differs or is missing on macOS: use Platform or File, or put it behind #if")


def check_manifests():
    """Checks that the manifests of examples, guides and templates name macOS, or SwiftPM there rejects swift-raft."""
    for file in sorted(file for folder in ["Sources", "Plugins", "Examples"] for file in Path(folder).rglob("*")):
        if file.suffix in {".swift", ".md"} and ".build" not in file.parts:
            text = file.read_text()
            if "let package = Package(" in text and "platforms: [.macOS(.v15)]" not in text:
                failures.append(f"{file}: the manifest needs `platforms: [.macOS(.v15)]`")


def check_core():
    """Checks that RaftCore calls no C library, and that the driver's components do not call the driver."""
    refuse("Sources/RaftCore", IMPORT, lambda m, _: m[1] in {"RaftPlatform", "Dispatch"}
           and f"RaftCore must not import {m[1]}")
    refuse("Sources/RaftCore", r"^extension Driver\b",
           lambda _, file: file.parent.name != "Driver" and "only the folder Driver may extend Driver")
    refuse("Sources/RaftCore/Node", r"\bDriver\b",
           lambda _, file: file.parent.name != "Driver" and "a component must not call the driver: post mail")


def check_layers():
    """Checks that no file of RaftCore names or extends a type of a higher layer. It is one module, so the compiler cannot.

    Only the names of top-level types are matched, so a member that a higher layer adds to a lower type goes unnoticed.
    """
    modifiers = r"(?:(?:@\w+(?:\([^)]*\))?|public|package|final|indirect) )*"
    declaration = r"(?:struct|class|enum|actor|protocol|typealias|associatedtype) (\w+)"
    order, owners, own = list(LAYERS), {}, {}
    for file in swift_files("Sources/RaftCore"):
        if file.parts[2] in LAYERS:
            owners |= dict.fromkeys(re.findall(f"^{modifiers}{declaration}", code(file), re.M), file.parts[2])
            # A nested or private type hides a top-level type of the same name.
            own[file] = set(re.findall(declaration, code(file)))
        elif file.parts[2] != "TestSupport":
            failures.append(f"{file}: move it into a layer: " + "; ".join(map(" for ".join, LAYERS.items())))

    def reason(match, file):
        layer = file.parts[2]
        for name in [match[1]] if match[1] else re.findall(r"\\\((\w+)", match[0]):
            if name in owners and name not in own[file] and order.index(owners[name]) > order.index(layer):
                return f"{layer} must not name {name}, a type of the higher layer {owners[name]}: move one of the two"

    # In a string, only a name at the start of an interpolation counts.
    for layer in LAYERS:
        refuse(f"Sources/RaftCore/{layer}", r'"(?:[^"\\\n]|\\.)*"|(?<![\w.])([A-Z]\w+)', reason)


def check_engine():
    """Checks that only inputs change the engine. It shares its module with the driver, so the compiler cannot."""
    text = "\n".join(code(file) for file in swift_files("Sources/RaftCore/Engine"))
    changing = set(re.findall(r"mutating func (\w+)", text)) | {"append", "insert", "remove", "removeAll", "toggle"}
    callers = {"step": "Driver", "receive": "Driver", "drainOrdersAndMessages": "Driver", "drainWrites": "Driver",
               "propose": "Admission"}

    def outside(pattern, is_wrong=lambda *_: True):
        refuse("Sources/RaftCore", pattern, lambda m, file: file.parts[2] not in {"Engine", "TestSupport"}
               and is_wrong(m, file) and "only an Input may change the engine: post it, or return it to the driver")

    path = r"(?:\??\.\w+|\[[^]\n]*\])"
    outside(rf"^extension RaftEngine\b|&engine\.|\bengine{path}+ &?[-+*/|]?=\s")
    outside(rf"\bengine({path}*)\??\.(\w+)\(",
            lambda m, file: m[2] in changing and (m[1] or callers.get(m[2]) != file.parent.name))


def check_supervisor():
    """Checks that the supervisor has no clock, thread or file, so that the simulator can run it."""
    refuse("Sources/RaftSupervisor", IMPORT, lambda m, _: m[1] in SYSTEM and f"RaftSupervisor must not import {m[1]}")
    impure = r"\b(?:async|await|Task|\w*Clock|random|shuffled?|randomElement|SystemRandomNumberGenerator)\b"
    refuse("Sources/RaftSupervisor", impure, lambda m, _: f"the supervisor must not use {m[0]}: return an effect to its runner")


def check_raftctl(plugins):
    """Checks that the commands for any cluster know no plugin."""
    refuse("Sources/raftctl", IMPORT, lambda m, file: m[1] in plugins and file.parts[2] not in {"KeyValue", "SQL"}
           and f"in raftctl only the folders KeyValue and SQL may import the plugin {m[1]}")


os.chdir(Path(__file__).parent.parent)
manifest = json.loads(subprocess.run(["swift", "package", "dump-package"], stdout=subprocess.PIPE, check=True).stdout)
for target in manifest["targets"]:
    if target["type"] != "test":
        check_imports(target)
check_door()
check_manifests()
check_core()
check_layers()
check_engine()
check_supervisor()
check_raftctl({target["name"] for target in manifest["targets"] if (target.get("path") or "").startswith("Plugins/")})
if (count := len(manifest["products"])) > MOST_PRODUCTS:
    failures.append(f"Package.swift: {count} products, but at most {MOST_PRODUCTS} are allowed: add the module to one of them")
sys.exit("\n".join(failures) or None)
