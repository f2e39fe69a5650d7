"""Runs the programs in BINARIES as a container engine would run the image of packaging/Dockerfile.

A container has the entry point, user and variables of the Dockerfile. Its program is process 1, with a root directory that is
read-only and with a new IP address. The libraries are those of this host. The folder WORK gets all files.
Use this only under `unshare --net --pid --mount-proc --kill-child`, which also ends all containers.
"""
import itertools
import json
import os
import re
import signal
import ssl
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

from lib.checks import check

ROOT = Path(__file__).resolve().parents[3]
BINARIES = os.environ["BINARIES"]
WORK = Path(os.environ["WORK"])
IMAGE = dict(re.findall(r"(?m)^([A-Z]+) (.*)", (ROOT / "packaging/Dockerfile").read_text().split("\nFROM ")[-1]))
USER, GROUP = IMAGE["USER"].split(":")
# The containers that run, by name.
running = {}
numbers = itertools.count(1)
# Like the kubelet, this has no certificate and checks none.
unverified = urllib.request.build_opener(
    urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=ssl._create_unverified_context()))
NAME_FILES = {"hosts": "", "nsswitch.conf": "hosts: files\n", "host.conf": "multi on\n"}


def attempt(*command, **options):
    return subprocess.run([*map(str, command)], text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, **options)


def output(result):
    """Returns the output of a command that must have succeeded."""
    if result.returncode != 0:
        sys.exit(f"FAILED: {' '.join(result.args)}: exit code {result.returncode}: {result.stdout}{result.stderr}")
    return result.stdout


def run(*command, **options):
    return output(attempt(*command, **options))


def eventually(what, condition, pause=0.2):
    end = time.monotonic() + 180
    while not (holds := condition()) and time.monotonic() < end:
        time.sleep(pause)
    check(what, bool(holds))


def make_network():
    Path("/run/netns").mkdir(exist_ok=True)
    run("mount", "-t", "tmpfs", "tmpfs", "/run/netns")
    run("ip", "-batch", "-", input="link set lo up\nlink add hub up type bridge\naddress add 10.77.0.254/24 dev hub\n")
    for file, text in NAME_FILES.items():
        (WORK / file).write_text(text)
        (WORK / file).chmod(0o644)


def publish_names():
    """Does the work of DNS: a name resolves to all running containers that have it."""
    (WORK / "hosts").write_text("".join(f"{c.address} {' '.join(c.names)}\n" for c in running.values()))


def project(folder, files, group=0, mode=0o644):
    """Updates the volume of a Secret or a ConfigMap as the kubelet does: links lead through `..data`, which is replaced at once."""
    if all((folder / name).exists() and (folder / name).read_bytes() == content for name, content in files.items()):
        return
    version = folder / f"..{time.monotonic_ns()}"
    version.mkdir(parents=True)
    for name, content in files.items():
        (version / name).write_bytes(content)
        os.chown(version / name, 0, group)
        (version / name).chmod(mode)
        if not (folder / name).is_symlink():
            (folder / name).symlink_to(f"..data/{name}")
    (folder / "..next").symlink_to(version.name)
    (folder / "..next").rename(folder / "..data")


def issue(names, authority=None, usages="serverAuth, clientAuth"):
    """Returns the files of a Secret as cert-manager makes it, with a new key. Without `authority`, it is that of a new one."""
    files = Path(tempfile.mkdtemp(dir=WORK))
    request = ["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", "tls.key"]
    if authority:
        for name in "crt", "key":
            (files / f"ca.{name}").write_bytes(authority[f"tls.{name}"])
        (files / "extensions").write_text(
            f"subjectAltName = critical, {', '.join(names)}\nextendedKeyUsage = {usages}\nkeyUsage = critical, digitalSignature")
        run("openssl", "x509", "-req", "-days", 90, "-CA", "ca.crt", "-CAkey", "ca.key", "-extfile", "extensions", "-out", "tls.crt",
            input=run(*request, "-subj", "/", cwd=files), cwd=files)
    else:
        run(*request, "-x509", "-days", 7300, "-subj", f"/CN={names[0]}", "-out", "tls.crt", cwd=files)
    secret = {name: (files / name).read_bytes() for name in ["tls.crt", "tls.key"]}
    return {**secret, "ca.crt": (authority or secret)["tls.crt"]}


def library_folders(program):
    return sorted(set(re.findall(r"=> (/\S+)/", run("ldd", program))))


def system_mounts():
    """Returns the options of bwrap for programs and libraries."""
    options = []
    for folder in ["/usr", "/bin", "/lib", "/lib64", *library_folders(f"{BINARIES}/raftd")]:
        options += ["--dir", folder, "--ro-bind-try", folder, folder]
    options += ["--tmpfs", "/usr/local/bin", "--proc", "/proc", "--dev", "/dev", "--dir", "/etc"]
    # One by one, because the image's user cannot enter a folder of SwiftPM.
    for program in "raftd", "raftctl":
        options += ["--ro-bind", f"{BINARIES}/{program}", f"/usr/local/bin/{program}"]
    return options + [part for file in NAME_FILES for part in ["--ro-bind", WORK / file, f"/etc/{file}"]]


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

    def serves(self, secret):
        """Returns whether the port for metrics shows the certificate of a Secret."""
        return ssl.get_server_certificate((self.address, 9464), timeout=30) == secret["tls.crt"].decode()

    def stop(self, grace, how=signal.SIGTERM):
        """Sends a signal. After SIGTERM, the node must end without an error within `grace` seconds."""
        self.send(how)
        self.await_exit(grace, how)

    def send(self, how):
        self.require_running()
        os.kill(self.pid, how)

    def await_exit(self, grace, how):
        if self.process.wait(grace) != 0 and how == signal.SIGTERM:
            self.require_running()
        self.remove()

    def remove(self):
        run("ip", "netns", "delete", self.network)
        del running[self.names[0]]
        publish_names()

    def has_transferred_leadership(self):
        return "was transferred to" in self.log.read_text()
