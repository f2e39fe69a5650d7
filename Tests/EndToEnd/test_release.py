"""The tests of `make release-check`, and the long ones. The first lines of each script say what its parts check."""
import re, tempfile

import pytest

from lib.cluster import ROOT
from lib.parts import FOLDER, cases, each, table

root, download, quiet = pytest.mark.root, pytest.mark.download, pytest.mark.quiet


# MARK: The programs to install

def test_static(run, static):
    for program in static / "raftd", static / "raftctl":
        run("grep", "-q", "CNIOBoringSSL", program)
        libraries = run("ldd", program)
        assert not re.search("libswift|libFoundation", libraries), "it needs a Swift toolchain"
        assert "libsqlite3" not in libraries, "it does not hold its SQLite"
        assert "sqlite3_db_config" in run("nm", "--dynamic", "--defined-only", program), "it does not export SQLite"
    run("scripts/run-demo.sh", BINARIES=static, ETCD=1)


def test_metrics(run, programs):
    run(FOLDER / "check-metrics.sh", programs)


def test_page(run, programs):
    run(FOLDER / "page/check.py", ".build/page", BINARIES=programs)


def test_gateway_budget(run, programs):
    run("scripts/check-budget.sh", RAFTD=programs / "raftd", PATHS="put|read")


@each(table("check-upgrade.py", "MACHINES"))
def test_upgrade(run, programs, part):
    run(FOLDER / "check-upgrade.py", part, BINARIES=programs)


@download
@each(table("check-otlp.py"), quiet="dead hung")
def test_otlp(run, need, programs, part):
    need(openssl="openssl")
    run(FOLDER / "check-otlp.py", part, BINARIES=programs)


@each(table("check-websocket.py"), quiet="strangers")
def test_websocket(run, need, programs, part):
    need(nginx="nginx-light", openssl="openssl")
    run(FOLDER / "check-websocket.py", part, BINARIES=programs)


@each(cases("etcd/check.sh"),
      root="patroni move-kubernetes move-patroni sick amplify large",
      download="etcd etcdctl guides snapshots access import-time patroni kubernetes move-kubernetes move-patroni storage sick",
      quiet="import-time sick amplify fuzz bursts large soak",
      long="fuzz bursts large soak")
def test_etcd(run, programs, part):
    run(FOLDER / "etcd/check.sh", part, BINARIES=programs)


@each(cases("packaging/check.sh"), root="compose kubernetes maintenance",
      download="workflow rounding compose kubernetes maintenance offsite")
def test_packaging(run, request, part):
    variables = {} if part in ("alerts", "workflow", "rounding") else {"BINARIES": request.getfixturevalue("programs")}
    run(FOLDER / "packaging/check.sh", part, **variables)


# MARK: Operations

@each(table("check-operations.py"), download="restarts")
def test_operations(run, programs, part):
    run(FOLDER / "check-operations.py", part, BINARIES=programs)


@root
@quiet
@each(table("check-health.py", "ROWS"))
def test_health(run, programs, part):
    run(FOLDER / "check-health.py", part, BINARIES=programs)


@each(table("check-health.py", "MEASUREMENTS"), root="idle", quiet="load")
def test_healthy(run, programs, part):
    run(FOLDER / "check-health.py", part, BINARIES=programs)


@quiet
@each(table("check-join.py"), root="steady full tight backup", long="large")
def test_join(run, programs, part):
    run(FOLDER / "check-join.py", part, BINARIES=programs)


# The script reads its parts from its usage in the same way.
@each(re.findall(r"(?m)^  (\w+)=\d", (FOLDER / "check-archive.py").read_text()), quiet="loss fast")
def test_archive(run, need, programs, debug, part):
    need(sqlite3="sqlite3")
    run(FOLDER / "check-archive.py", part, BINARIES=programs, EXAMPLES=debug)


@root
@each(table("check-autopilot.py", "SCENARIOS"), quiet=" ".join(table("check-autopilot.py", "RECIPES")))
def test_autopilot(run, request, need, programs, part):
    need(bwrap="bubblewrap", ip="iproute2", openssl="openssl")
    variables = {"EXAMPLES": request.getfixturevalue("debug")} if part.startswith("embedded") else {}
    run(FOLDER / "check-autopilot.py", part, BINARIES=programs, **variables)


@each(table("check-releases.py", "OUTCOMES"))
def test_releases(run, debug, part):
    """The four rows of a release are one test, so that the script runs them side by side."""
    run(FOLDER / "check-releases.py", f"^{part}/", BINARIES=debug)


# MARK: SQLite

@download
@each(table("sqlite/check-clients.py"), quiet="bank")
def test_sqlite(run, request, debug, part):
    variables = {"SWITCHED": request.getfixturevalue("switched")} if part == "unlocked" else {}
    run(FOLDER / "sqlite/check-clients.py", part, BINARIES=debug, **variables)


def test_sqlite_guides(run, debug):
    run(FOLDER / "sqlite/check-guides.py", BINARIES=debug)


def test_sqlite_frameworks(run, debug):
    run(FOLDER / "sqlite/check-frameworks.py", BINARIES=debug)


@root
@each(table("sqlite/check-small-disks.py"))
def test_sqlite_small_disks(run, debug, part):
    run(FOLDER / "sqlite/check-small-disks.py", part, BINARIES=debug)


def test_sqlite_migration(run, debug):
    run(FOLDER / "sqlite/check-migration.py", debug)


@each(table("sqlite/check-versions.py"), download="upgrade release builds")
def test_sqlite_versions(run, debug, part):
    run(FOLDER / "sqlite/check-versions.py", part, BINARIES=debug)


# MARK: systemd, disks and networks

@pytest.fixture
def system(run):
    """The folder of the system tests, once the programs that they call are installed."""
    if missing := run("bash", "-c", '. "$0" && missing_packages', FOLDER / "system/common.bash", LC_ALL="C").split():
        run("scripts/install-packages.sh", *missing)
    return FOLDER / "system"


@root
def test_system_journald(run, system, packaged):
    # pytest's own temporary paths can be too long for a socket.
    with tempfile.TemporaryDirectory() as work:
        with open(f"{work}/node.yaml", "w") as settings:
            settings.write(f"""
                cluster: system-test
                node: {{ id: 1, data: {work}/data }}
                transport: {{ listen: ["unix:{work}/1.sock"] }}
                clients: {{ listen: ["unix:{work}/1.client.sock"] }}
                members: ["1=unix:{work}/1.sock"]
                bootstrap: true
                tracing: {{ sink: journald, spans: sink }}
                """)
        raftctl = f"{packaged}/raftctl --endpoint unix:{work}/1.client.sock"
        run(system / "journald.sh", packaged / "raftd", "run", "--config", settings.name,
            WRITE=f"{raftctl} --timeout 60s put key value", TRACE=f"{raftctl} trace --level trace")


@root
@each(["power-cut.sh", "full-disk.sh", "network.sh", "shown-output.sh"])
def test_system(run, system, packaged, part):
    run(system / part, packaged)


@root
@each(["power-cut.sh", "full-disk.sh"])
def test_system_mixed(run, system, packaged, part):
    run(system / part, packaged, STORAGES="sqlite lmdb")


@root
@each(["systemd.sh", "ordinary-host.sh", "across-hosts.sh"])
def test_system_package(run, system, packaged, part):
    run(system / part, max(ROOT.glob(".build/raftd_*.deb"), key=lambda file: file.stat().st_mtime))


@root
def test_plugin(run, system, makefile, debug):
    """It builds another package in the folder of `debug`, so it comes after the other tests of these programs."""
    run(system / "plugin.sh", debug, *makefile["DEBUG"], SWIFT_DETERMINISTIC_HASHING=1)


# MARK: Other builds

def test_servers(run, swift, servers):
    run(*swift, "test", "--skip-build", "--package-path", "Examples/Servers")


@quiet
def test_servers_seats(run, servers):
    run(FOLDER / "check-seats.py", servers / "Seats", "--rate", 40)


def test_servers_jobs(run, servers):
    run(FOLDER / "check-jobs.py", servers / "Jobs")


def test_servers_scaling(run, servers):
    run(FOLDER / "check-scaling.py", servers)


def test_released_examples(run, swift, makefile):
    run(FOLDER / "check-examples.py", *makefile["QUICK"], SWIFT_DETERMINISTIC_HASHING=1)


def test_no_traits(run, swift, makefile):
    for product in "raftd", "raftctl":
        run(*swift, "build", *makefile["QUICK"], "--disable-default-traits", "--scratch-path", ".build/no-traits", "--product", product)
    assert "libsystemd" not in run("ldd", ".build/no-traits/debug/raftd")
    run("scripts/run-demo.sh", BINARIES=".build/no-traits/debug")


def test_trace_levels(run):
    run("scripts/check-trace-levels.sh")


@download
def test_macos(run):
    run("scripts/check-macos.sh")


def test_docs(run):
    run("make", "docs")


@quiet
@each(["address", "thread"])
def test_sanitize(run, part):
    run("make", f"sanitize-{part}")
