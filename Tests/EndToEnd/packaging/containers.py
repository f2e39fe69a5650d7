"""Runs the programs in BINARIES as a container engine would run the image of packaging/Dockerfile.

A container has the entry point, user and variables of the Dockerfile. Its program is process 1, with a root directory that is
read-only and with a new IP address. The libraries are those of this host. Use this only in the namespaces that check.sh makes.
"""
import itertools
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
BINARIES = os.environ["BINARIES"]
WORK = Path(sys.argv[1])
IMAGE = dict(re.findall(r"(?m)^([A-Z]+) (.*)", (ROOT / "packaging/Dockerfile").read_text().split("\nFROM ")[-1]))
USER, GROUP = IMAGE["USER"].split(":")
# The containers that run, by name.
running = {}
numbers = itertools.count(1)


def attempt(*command, **options):
    return subprocess.run([*map(str, command)], text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)


def output(result):
    """Returns the output of a command that must have succeeded."""
    if result.returncode != 0:
        sys.exit(f"FAILED: {' '.join(result.args)}: exit code {result.returncode}: {result.stdout}{result.stderr}")
    return result.stdout


def run(*command, **options):
    return output(attempt(*command, **options))


def check(what, holds):
    if not holds:
        sys.exit(f"FAILED: {what}")
    print(f"ok: {what}", flush=True)


def eventually(what, condition):
    end = time.monotonic() + 180
    while not (holds := condition()) and time.monotonic() < end:
        time.sleep(0.2)
    check(what, holds)


def make_network():
    Path("/run/netns").mkdir(exist_ok=True)
    run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
    run("ip", "-batch", "-", input="link set lo up\nlink add hub up type bridge\naddress add 10.77.0.254/24 dev hub\n")
    (WORK / "nsswitch.conf").write_text("hosts: files\n")
    for file in ["hosts", "nsswitch.conf"]:
        (WORK / file).touch()
        (WORK / file).chmod(0o644)


def publish_names():
    """Does the work of DNS: a name exists while its container runs."""
    (WORK / "hosts").write_text("".join(f"{c.address} {' '.join(c.names)}\n" for c in running.values()))


def system_mounts():
    """Returns the options of bwrap for programs and libraries."""
    libraries = re.findall(r"=> (/\S+)/", run("ldd", f"{BINARIES}/raftd"))
    options = []
    for folder in ["/usr", "/bin", "/lib", "/lib64", *sorted(set(libraries))]:
        options += ["--dir", folder, "--ro-bind-try", folder, folder]
    options += ["--tmpfs", "/usr/local/bin", "--proc", "/proc", "--dev", "/dev", "--dir", "/etc"]
    # One by one, because the image's user cannot enter a folder of SwiftPM.
    for program in "raftd", "raftctl":
        options += ["--ro-bind", f"{BINARIES}/{program}", f"/usr/local/bin/{program}"]
    return options + [part for file in ["hosts", "nsswitch.conf"] for part in ["--ro-bind", WORK / file, f"/etc/{file}"]]


class Container:
    def __init__(self, names, environment, mounts, command=None):
        """Starts a container. `names` are its DNS names, and each of `mounts` is (source, target, is read-only)."""
        number = next(numbers)
        self.names, self.address, self.log = names, f"10.77.0.{number}", WORK / f"{names[0]}-{number}.log"
        self.environment = {"PATH": "/usr/local/bin:/usr/bin:/bin", **dict([IMAGE["ENV"].split("=", 1)]), **environment}
        self.network = network = f"container{number}"
        run("ip", "netns", "add", network)
        run("ip", "link", "add", network, "up", "master", "hub", "type", "veth", "peer", "eth0", "netns", network)
        run("ip", "-n", network, "-batch", "-", input=f"link set lo up\nlink set eth0 up\naddress add {self.address}/24 dev eth0\n")
        running[names[0]] = self
        publish_names()

        options = system_mounts()
        for source, target, is_read_only in mounts:
            options += ["--dir", Path(target).parent, "--ro-bind" if is_read_only else "--bind", source, target]
        reader, writer = os.pipe()
        with self.log.open("w") as log:
            self.process = subprocess.Popen(
                ["nsenter", f"--net=/run/netns/{network}", "bwrap", "--unshare-pid", "--as-pid-1", "--info-fd", str(writer),
                 *options, "--remount-ro", "/", "--chdir", "/",
                 "setpriv", "--reuid", USER, "--regid", GROUP, "--clear-groups", "--no-new-privs",
                 *(command or json.loads(IMAGE["ENTRYPOINT"]) + json.loads(IMAGE["CMD"]))],
                env=self.environment, pass_fds=[writer], stdout=log, stderr=log)
        os.close(writer)
        with open(reader) as info:
            self.pid = json.load(info)["child-pid"]

    def execute(self, *command):
        """Runs a command in the container, as `docker exec` does."""
        self.require_running()
        return attempt("nsenter", "--target", self.pid, "--mount", "--net", "--pid", "--root", "--wd", "--setuid", USER,
                       "--setgid", GROUP, *command, env=self.environment)

    def raftctl(self, *arguments):
        return output(self.execute("raftctl", "--timeout", "60s", *arguments))

    def leads(self):
        return 'raft_role{role="leader"} 1' in self.raftctl("metrics")

    def require_running(self):
        if self.process.poll() is not None:
            sys.exit(f"FAILED: {self.names[0]} ended with {self.process.returncode}: {self.log.read_text()[-2000:]}")

    def stop(self, grace):
        """Sends SIGTERM. The node must end without an error within `grace` seconds."""
        os.kill(self.pid, signal.SIGTERM)
        if self.process.wait(grace) != 0:
            self.require_running()
        run("ip", "netns", "delete", self.network)
        del running[self.names[0]]
        publish_names()

    def has_handed_over(self):
        return "was handed over to" in self.log.read_text()
