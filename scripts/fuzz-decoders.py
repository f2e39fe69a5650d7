#!/usr/bin/env python3
"""Runs libFuzzer on the decoders, one after the other, and prints how much of each it has covered.

usage: scripts/fuzz-decoders.py FOLDER SECONDS [DECODER…]    FOLDER has the build of `make fuzz-decoders`

FOLDER/DECODER gets the log, the inputs that have failed, and the corpus, from which the next run continues.
"""
import json
import os
import re
import ssl
import subprocess
import sys
import tarfile
import tempfile
from pathlib import Path

MAXIMUM_BYTES = 8192


def golden(tests):
    return [bytes.fromhex(file.read_text()) for file in Path("Tests", tests, "Golden").glob("*.hex")]


def kept(pattern):
    """Returns the matching files of each cluster in the data that releases must open, by name."""
    for path in Path("Tests/Server/IntegrationTests/Kept").glob("*/*.tar.gz"):
        with tarfile.open(path) as tar:
            yield {Path(name): tar.extractfile(name).read() for name in tar.getnames() if re.search(pattern, name)}


def backups():
    return [content for files in kept(r"backup$") for content in files.values()]


def archives():
    return [b"".join(b"FILE" + int(name.stem).to_bytes(8, "little") + content for name, content in files.items())
            for files in kept(r"\d\.(backup|entries)$")]


def certificates():
    """Returns those of a try-out, and one with rarer extensions."""
    extensions = ["subjectAltName=URI:raft://a%20b/members/1,email:a@b", "policyConstraints=requireExplicitPolicy:1",
                  "basicConstraints=CA:true,pathlen:1", "authorityKeyIdentifier=keyid,issuer:always"]
    with tempfile.TemporaryDirectory() as folder:
        for command in [
            ["scripts/make-certificates.sh", "--members", "1", "--hosts", "a.example,10.0.0.1", "--directory", folder],
            ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=a", "-keyout", f"{folder}/a.key",
             "-out", f"{folder}/a.pem", *(f"-addext={each}" for each in extensions)],
        ]:
            subprocess.run(command, check=True, capture_output=True)
        return [ssl.PEM_cert_to_DER_cert(file.read_text()) for file in Path(folder).glob("*.pem")]


# The seeds of each decoder beside the samples in Tools/raft-fuzz, and the sources whose coverage is reported.
DECODERS = {
    "members": (lambda: golden("Network/RaftTransportUnixTests"),
                r"/(FrameDecoder|Hello|HandshakeRejection|ProbeReply|MessageCodec|MembershipCodec|EntryExtensions)\."),
    "clients": (lambda: golden("Server/RaftClientTests"),
                r"/(ClientFrameDecoder|\w+Hello|Goodbye|GatewayRequest|RemoteStreamPart|SessionCodec|WireJSON)\."),
    "certificates": (certificates, r"/(CertificateFields|CertifiedIdentity)\."),
    "hrana": (list, r"Hrana/Protocol/(Request|JSONReader|Baton|Base64)\."),
    "backups": (backups, r"/(BackupFileReader|BackupHeader|SnapshotBody|MembershipCodec|KeyValueSnapshot)\."),
    "archives": (archives, r"/(EntriesFile|ArchiveFolder|ArchiveCheck|RaftArchive)\."),
}


def print_coverage(program, folder, pattern):
    # The system's LLVM may be too old for the profile.
    tools = Path(json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["paths"]["runtimeResourcePath"], "../../bin")
    subprocess.run([tools / "llvm-profdata", "merge", "default.profraw", "-o", "profile"], cwd=folder, check=True)
    sources = [file for root in ["Sources", "Plugins"] for file in Path(root).resolve().rglob("*.swift")
               if re.search(pattern, str(file))]
    report = subprocess.check_output(
        [tools / "llvm-cov", "export", "-summary-only", "-instr-profile", folder / "profile", program, *sources])
    for file in json.loads(report)["data"][0]["files"]:
        lines = file["summary"]["lines"]
        print(f"  {lines['percent']:3.0f} % of {lines['count']:3} lines  {os.path.relpath(file['filename'])}")


def fuzz(name, build, seconds):
    """Returns whether no input has failed."""
    seeds, sources = DECODERS[name]
    program, folder = build / "debug/raft-fuzz", build / name
    (folder / "corpus").mkdir(parents=True, exist_ok=True)
    for number, seed in enumerate(seed for seed in seeds() if len(seed) <= MAXIMUM_BYTES):
        (folder / f"corpus/seed-{number}").write_bytes(seed)
    options = [f"-max_total_time={seconds}", f"-max_len={MAXIMUM_BYTES}", "-timeout=10", "-malloc_limit_mb=256", "-print_funcs=0"]
    with open(folder / "log", "w") as log, tempfile.TemporaryDirectory(dir="/dev/shm") as scratch:
        # Swift's handler for crashes would keep libFuzzer from saving the input.
        environment = os.environ | {"DECODER": name, "SCRATCH": scratch, "SWIFT_BACKTRACE": "enable=no"}
        run = subprocess.run([program, *options, "corpus"], cwd=folder, env=environment, stderr=log)
    text = (folder / "log").read_text(errors="replace")
    if run.returncode != 0:
        inputs = " ".join(re.findall(r"Test unit written to (\S+)", text))
        print(f"{name}: FAILED, see {folder}/log; to repeat it: cd {folder} && DECODER={name} {program} {inputs}")
        return False
    count, edges = re.search(r"#(\d+)\s+DONE\s+cov: (\d+)", text).groups()
    print(f"{name}: {int(count):,} inputs have reached {int(edges):,} edges, and none has failed")
    print_coverage(program, folder, sources)
    return True


if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(DECODERS):
    sys.exit(f"{__doc__}\nThe decoders are {', '.join(DECODERS)}.")
build = Path(sys.argv[1]).resolve()
os.chdir(Path(__file__).resolve().parent.parent)
sys.stdout.reconfigure(line_buffering=True)
sys.exit(not all([fuzz(name, build, int(sys.argv[2])) for name in sys.argv[3:] or DECODERS]))
