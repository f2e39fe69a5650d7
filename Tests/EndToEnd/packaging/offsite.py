#!/usr/bin/env python3
"""Uploads an archive to MinIO with packaging/raftd-offsite, loses all disks, and restores the cluster with the commands of the guide.

check.sh starts this, with minio and rclone on the path. OFFSITE_SHELL runs the script with another shell, such as "busybox sh".
"""
import contextlib, fcntl, json, os, pathlib, re, shutil, signal, subprocess, sys, time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1]))
from lib.checks import check
from lib.client import load, put
from lib.cluster import ROOT, Cluster, binaries, free_addresses, wait_until

BINARIES = binaries()
SECTION = re.search(r"(?s)\n## Off-site backups\n(.*?)\n## ", (ROOT / "Documentation.docc/Backups.md").read_text())[1]
SETTINGS = re.search(r"(?s)```\n(REMOTE=.*?)```", SECTION)[1]
_, DOWNLOAD, RESTORE = re.findall(r"(?s)```sh\n(.*?)```", SECTION)
MEMBERS = [1, 2, 3]
# rclone 1.60 does not start if this is set.
os.environ.pop("AWS_CA_BUNDLE", None)


class Site(Cluster):
    """Three nodes, their archiver, and MinIO."""

    def __init__(self):
        super().__init__("offsite", MEMBERS, BINARIES)
        self.archive = self.directory / "archive"
        self.address = next(free_addresses(25900))
        settings = re.sub(r"https://\S+", f"http://{self.address}", SETTINGS)
        (self.directory / "offsite.env").write_text(settings)
        self.variables = dict(line.split("=", 1) for line in settings.splitlines()) | {"RCLONE_CONFIG": "/dev/null"}
        self.remote = self.variables["REMOTE"]

    def launch(self, *arguments):
        super().launch(*arguments)
        self.nodes = list(MEMBERS)

    def start(self, node, bootstrap=True):
        self.launch_raftd(node, self.write_settings(node, {
            "transport.listen": [f"unix:{self.directory}/{node}.peer"], "bootstrap": bootstrap,
            "members": [f"{other}=unix:{self.directory}/{other}.peer" for other in MEMBERS],
            "raft": {"logRetained": 1_000_000, "heartbeat": "100ms", "election": "1s..2s"}}))

    def form(self):
        super().form()
        self.launch("minio", ["minio", "server", "--address", self.address, self.directory / "minio"], {
            "MINIO_ROOT_USER": self.variables["RCLONE_S3_ACCESS_KEY_ID"], "MINIO_BROWSER": "off", "MINIO_UPDATE": "off",
            "MINIO_ROOT_PASSWORD": self.variables["RCLONE_S3_SECRET_ACCESS_KEY"], "HOME": str(self.directory)})
        wait_until("the bucket exists", lambda: self.run("rclone", "mkdir", self.remote).returncode == 0)
        self.must("put", "first", "one", timeout=60)

    def run(self, *command, **variables):
        return subprocess.run([*map(str, command)], env=os.environ | self.variables | variables, cwd=self.directory,
                              capture_output=True, text=True, timeout=300)

    def rclone(self, *arguments):
        ran = self.run("rclone", *arguments)
        ran.check_returncode()
        return ran.stdout

    def start_archiver(self, *options):
        """Starts or restarts the archiver, and waits until it has caught up."""
        if "archiver" in self.processes:
            self.kill("archiver")
        endpoints = [f"--endpoint=unix:{self.client_socket(node)}" for node in MEMBERS]
        self.launch("archiver", [BINARIES / "raftctl", *endpoints, "archive", self.archive, *options])
        self.wait_for_archive()

    def wait_for_archive(self):
        commit = int(re.search(r"(?m)^raft_commit_index (.*)", self.must("metrics"))[1])
        # The log may end with pulses, which are archived with the next write.
        self.must("put", "first", "one")
        wait_until("the archive is current", lambda: self.end_of(self.archive) >= commit)
        return commit

    def end_of(self, folder):
        """Returns the last index that a folder restores; 0 if it has a problem."""
        ran = self.run(BINARIES / "raftctl", "archive", folder, "--verify", "--output=json")
        return 0 if ran.returncode else json.loads(ran.stdout)["restorable"][-1]["through"]

    def upload_command(self):
        return [*os.environ.get("OFFSITE_SHELL", "").split(), ROOT / "packaging/raftd-offsite", self.archive, self.remote]

    def upload(self):
        """Runs the script, which must succeed, and returns its warnings."""
        ran = self.run(*self.upload_command())
        if ran.returncode:
            sys.exit(f"FAILED: the upload: {ran}")
        return ran.stderr

    @contextlib.contextmanager
    def slow_upload(self, rate):
        """Yields a run of the script, and then kills what is left of it."""
        process = subprocess.Popen(self.upload_command(), start_new_session=True, stdout=subprocess.DEVNULL,
                                   env=os.environ | self.variables | {"RCLONE_BWLIMIT": rate, "TMPDIR": str(self.directory)})
        try:
            yield process
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    def objects(self):
        """Returns the checksum of each object."""
        return {line[34:]: line[:32] for line in self.rclone("md5sum", self.remote).splitlines()}

    def ends(self):
        """Returns the last index that each generation restores."""
        shutil.rmtree(copy := self.directory / "copy", ignore_errors=True)
        self.rclone("copy", self.remote, copy)
        return [self.end_of(folder) for folder in sorted(copy.glob("*/*"))]

    def files(self, kind):
        return sorted(self.archive.glob(f"*/*.{kind}"))

    def is_locked(self):
        with next(self.archive.glob("*/READERS")).open() as lock:
            try:
                return bool(fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB))
            except BlockingIOError:
                return True

    def load(self, prefix, size=100):
        return load([self.client_socket(node) for node in MEMBERS], lambda number: put(b"%s/%d" % (prefix, number), b"v" * size))

    def follow_guide(self, block, **variables):
        script = block.replace("/etc/raftd/", f"{self.directory}/")
        variables |= {"PATH": f"{BINARIES}:{os.environ['PATH']}"}
        return subprocess.run(["bash", "-uc", script], env=os.environ | variables, cwd=self.directory, capture_output=True, text=True)


def check_idle_cluster(site):
    site.start_archiver("--full-every=1s", "--keep=1000")
    for _ in range(3):
        wait_until("the last file is replaced", lambda old=site.files("entries")[-1].read_bytes()[:64]:
                   site.files("entries")[-1].read_bytes()[:64] != old)
        site.upload()
    check("an idle cluster, whose last files are replaced, stays in one generation", len(site.ends()) == 1)


def check_load(site):
    site.start_archiver()
    with site.load(b"large", size=100_000):
        wait_until("the last file is large", lambda: site.files("entries")[-1].stat().st_size > 32 << 20)
    with site.load(b"growing"):
        commit = site.wait_for_archive()
        with site.slow_upload("10M") as process:
            check("a file of 32 MiB is uploaded while it grows", process.wait(300) == 0)
        check("the bucket has all that was archived before", (ends := site.ends())[0] >= commit, ends)

        before = site.objects()
        # The next file is small, so it would overtake the large one if the order were not kept.
        site.start_archiver()
        with site.slow_upload("100k") as process:
            wait_until("the upload has begun", lambda: "copyto" in site.run("pgrep", "-a", "-s", process.pid).stdout)
            time.sleep(2)
            check("an upload keeps the archiver from pruning", site.is_locked())
        check("an interrupted upload changes nothing", site.objects() == before)

        ran = site.run(*site.upload_command(), RCLONE_S3_SECRET_ACCESS_KEY="wrong")
        check("wrong credentials are an error", ran.returncode == 1 and "is behind" in ran.stderr, ran)

        count = len(site.files("backup"))
        site.start_archiver("--full-every=1s", "--keep=1000")
        wait_until("there is another backup", lambda: len(site.files("backup")) > count)
        site.start_archiver()
        site.upload()
        # By hand, because an archiver that prunes within seconds could also remove files that were not uploaded yet.
        newest = site.files("backup")[-1].stem
        for file in site.files("backup")[:-1] + [file for file in site.files("entries") if file.stem <= newest][:-1]:
            file.unlink()
    commit = site.wait_for_archive()
    site.upload()
    check("pruning removes nothing from the bucket, which has no gap",
          before.keys() <= site.objects().keys() and (ends := site.ends())[0] >= commit and len(ends) == 1, ends)

    before = site.objects()
    site.rclone("delete", "--include", site.files("backup")[-1].name, site.remote)
    site.upload()
    check("an expired object that the archive still has is uploaded again", site.objects().keys() == before.keys())


def check_new_generation(site, what):
    before, count = site.objects(), len(site.ends())
    warnings = site.upload()
    check(f"{what} gets a new generation, and changes no object", "starting generation" in warnings
          and before.items() <= site.objects().items() and len(site.ends()) == count + 1, warnings)


def check_lost_volumes(site):
    snapshot = site.directory / "snapshot"
    with site.load(b"snapshot"):
        site.wait_for_archive()
        shutil.copytree(site.archive, snapshot)
        site.must("put", "after", "snapshot")
    site.wait_for_archive()
    site.upload()
    site.kill("archiver")

    shutil.rmtree(site.archive)
    site.archive.mkdir()
    before = site.objects()
    ran = site.run(*site.upload_command())
    check("an empty volume is an error, and changes no object",
          ran.returncode == 1 and "no full backup" in ran.stderr and site.objects() == before, ran)

    shutil.copytree(snapshot, site.archive, dirs_exist_ok=True)
    check_new_generation(site, "a volume from an older snapshot")

    shutil.rmtree(site.archive)
    site.start_archiver()
    check_new_generation(site, "a replaced volume")


def check_restore(site):
    with site.load(b"last") as writes:
        site.upload()
        acknowledged = list(writes)
        wait_until("they are archived", lambda: site.end_of(site.archive) >= max(write.index for write in acknowledged))
        check("later uploads continue that generation", site.upload() == "" and len(site.ends()) == 3)
        for process in "archiver", *MEMBERS:
            site.kill(process)
    for path in site.archive, site.directory / "snapshot", site.directory / "copy":
        shutil.rmtree(path)
    for node in MEMBERS:
        shutil.rmtree(site.directory / str(node))
        (site.directory / f"{node}.mark").unlink()

    ran = site.follow_guide(DOWNLOAD)
    ends = {folder: int(index) for folder, index in re.findall(r"(?ms)^(bucket/\S+)$.*?through entry (\d+)", ran.stdout)}
    check("the guide lists the end of each generation", ran.returncode == 0 and len(ends) == 3, ran)
    ran = site.follow_guide(RESTORE, FOLDER=max(ends, key=ends.get))
    check("the guide restores the one that reaches furthest", ran.returncode == 0, ran)
    for node in MEMBERS:
        site.start(node, bootstrap=False)
    wait_until("three members have equal states", lambda: site.raftctl("verify").stdout.count("equal") >= 3)
    keys = set(site.must("get", "--prefix", "--keys-only", "last/").split())
    check(f"the new cluster has all {len(acknowledged)} writes before the last upload, and the older ones",
          {f"last/{write.number}" for write in acknowledged} <= keys and site.must("get", "after").strip() == "snapshot")


with Site() as site:
    print(site.rclone("version").splitlines()[0])
    check_idle_cluster(site)
    check_load(site)
    check_lost_volumes(site)
    check_restore(site)
