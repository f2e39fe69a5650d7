#!/usr/bin/env python3
"""Runs the commands of the guides "Clients of etcd" and "Secure etcd's API". `check.sh guides` gets their programs."""
import os
import pty
import signal
import subprocess

from cluster import ROOT, EtcdCluster, wait_until
from lib.checks import check, expect, require
from lib.guides import blocks

CLIENTS = "Plugins/Etcd/Documentation.docc/EtcdClients.md"
SECURING = "Plugins/Etcd/Documentation.docc/SecuringEtcd.md"


class Reader:
    """A shell beside a cluster, in which the guides' addresses stand for those of its nodes."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.options = {
            "cwd": cluster.directory, "text": True,
            "env": {**os.environ, "PATH": f"{cluster.programs}:{os.environ['PATH']}",
                    "ETCDCTL_ENDPOINTS": ",".join(cluster.addresses),
                    "RAFTCTL_ENDPOINTS": ",".join(f"unix:{cluster.client_socket(node)}" for node in cluster.nodes)},
        }

    def adapt(self, text):
        for number, address in enumerate(self.cluster.addresses, 1):
            for shown in f"127.0.0.1:2379{number}", f"10.0.0.{number}:2379":
                text = text.replace(shown, address)
            text = text.replace(f", 2379{number})", f", {address.split(':')[1]})")
        return text

    def run(self, commands, typed=()):
        """Returns the output of the commands, which get the lines `typed` from a terminal."""
        keyboard, terminal = pty.openpty()
        os.write(keyboard, "".join(f"{line}\n" for line in typed).encode())
        ran = subprocess.run(["bash", "-eo", "pipefail", "-c", self.adapt(commands)], stdin=terminal,
                             capture_output=True, timeout=300, check=False, **self.options)
        os.close(keyboard)
        os.close(terminal)
        require(ran.returncode == 0, otherwise=commands, evidence=[ran.stdout, ran.stderr])
        return ran.stdout

    def watch(self, command, expected):
        """Runs a command that never exits, and writes a key until it prints the change."""
        output = self.cluster.directory / "watch"
        with output.open("w") as file, subprocess.Popen(["bash", "-c", self.adapt(command)], stdout=file,
                                                        stderr=subprocess.DEVNULL, start_new_session=True, **self.options) as watcher:
            try:
                wait_until(f"`{command}` prints a change",
                           lambda: self.run("etcdctl put color blue") and expected in output.read_text())
            finally:
                os.killpg(watcher.pid, signal.SIGKILL)


def check_clients(reader):
    *commands, watch = blocks(CLIENTS, "etcdctl")[0].splitlines()
    output = reader.run("\n".join(commands))
    check("etcdctl writes, reads and locks", "OK\ncolor\nred\nonly one at a time\n" in output, output)
    check("etcdctl saves a snapshot", (reader.cluster.directory / "backup.db").stat().st_size > 0)
    reader.watch(watch, "PUT\ncolor\nblue\n")

    *commands, watch = blocks(CLIENTS, "curl")[0].splitlines()
    output = reader.run("\n".join(commands))
    check("curl probes, writes and reads", '"health":"true"' in output and '"value":"cmVk"' in output, output)
    reader.watch(watch, '"value":"Ymx1ZQ=="')

    (reader.cluster.directory / "program.py").write_text(reader.adapt(blocks(CLIENTS, "Python", "python")[0]))
    expect("etcd3gw writes, reads and locks", reader.run('"$CLIENTS/etcd3gw/bin/python" program.py'),
           "[b'red']\nonly one at a time\n")

    before = reader.run("raftctl store limits")
    reader.run(blocks(CLIENTS, "Kubernetes")[1])
    check("raftctl changes the limits of the history", reader.run("raftctl store limits") != before, before)


def check_old_secret(reader):
    def members_with_secret():
        files = reader.cluster.directory.glob("*/keyvalue/*")
        return {file.parent for file in files if b"old-secret" in file.read_bytes()}

    reader.run("etcdctl put token old-secret; etcdctl put token new; etcdctl --command-timeout 10m defrag")
    expect("the files of all members have an overwritten value", len(members_with_secret()), 3)
    reader.run(blocks(SECURING, "Remove an old secret")[0])
    expect("after the guide's commands, none has", members_with_secret(), set())


def check_users(reader):
    setup, reset = blocks(SECURING, "Users and roles")
    reader.run(setup, typed=["first", "first", "sells", "sells", "sells"])
    expect("root reads the user's key", reader.run("etcdctl --user root:first get /shop/color"), "/shop/color\nred\n")
    output = reader.run("! etcdctl --user shop:sells put /other red 2>&1")
    check("the user may write no other key", "permission denied" in output, output)
    (reader.cluster.directory / "new-password.txt").write_text("second\n")
    reader.run(reset)
    expect("root has the new password", reader.run("etcdctl --user root:second user list"), "root\nshop\n")


def check_tls(reader):
    making, using = blocks(SECURING, "TLS")
    # etcdctl rejects a variable beside the option of the same name.
    output = reader.run(f"unset ETCDCTL_ENDPOINTS\n{using}")
    check("etcdctl and curl work with certificates", output.startswith("OK\n") and '"health":"true"' in output, output)
    output = reader.run(f"mkdir new; cd new; {ROOT}/{making}openssl x509 -in certificates/member-2.pem -noout -text")
    check("a member's certificate names its host", "IP Address:10.0.0.2" in output, output)


with EtcdCluster() as running:
    for part in check_clients, check_old_secret, check_users:
        part(Reader(running))
with EtcdCluster(tls=True) as running:
    check_tls(Reader(running))
