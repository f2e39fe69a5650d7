"""Selects tests, records their results, starts their commands and builds their programs. See README.md."""
import os, re, shlex, shutil, subprocess

import pytest

from lib import processes
from lib.cluster import ROOT
from lib.results import Results

OPT_IN = {"brief", "long"}
results = Results()
passed_earlier = []


# MARK: Selection and results

def pytest_addoption(parser):
    parser.addoption("--afresh", action="store_true", help="forget that the selected tests have passed on this commit")


def pytest_configure():
    processes.supervise()
    # An option of the calling make, such as --ignore-errors, must not reach the builds.
    os.environ.pop("MAKEFLAGS", None)
    # `run` sets this for our pytest only. Scripts start others that need their plugins.
    os.environ.pop("PYTEST_DISABLE_PLUGIN_AUTOLOAD", None)
    os.environ["PATH"] += ":/usr/sbin:/sbin"


def pytest_report_header():
    return f"logs: {results.folder}" + (f"\npasses are not recorded: {results.obstacle}" if results.obstacle else "")


def opt_in_markers(item):
    return OPT_IN & {marker.name for marker in item.iter_markers()}


@pytest.hookimpl(trylast=True)  # After -k and -m.
def pytest_collection_modifyitems(config, items):
    named = set(re.findall(r"\w+", config.option.markexpr))
    selected = [item for item in items if opt_in_markers(item) <= named]
    for item in selected:
        if not config.option.afresh and results.has_passed(item.name):
            passed_earlier.append(item)
        elif not config.option.collectonly:
            results.forget(item.name)
        if item.get_closest_marker("root") and os.geteuid() != 0:
            item.add_marker(pytest.mark.skip(reason="needs root"))
    remaining = [item for item in selected if item not in passed_earlier]
    config.hook.pytest_deselected(items=[item for item in items if item not in remaining])
    items[:] = remaining


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    report = (yield).get_result()
    if call.when == "call" and report.passed and not opt_in_markers(item):
        results.record_pass(item.name)


def pytest_sessionfinish(session, exitstatus):
    if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and passed_earlier:
        session.exitstatus = pytest.ExitCode.OK


def pytest_terminal_summary(terminalreporter):
    terminalreporter.line(pytest_report_header())
    if passed_earlier:
        terminalreporter.line(f"{len(passed_earlier)} passed earlier on this commit; --afresh runs them again")


# MARK: Commands

class Runner:
    """Runs commands in the root of the repository, with their output in one log."""

    def __init__(self, name, allows_omissions=False):
        self.allows_omissions = allows_omissions
        self.log = results.file(name, ".log")
        self.log.write_text("")

    def __call__(self, *command, **variables):
        """Returns the output of a command. Fails the test if the command fails, and skips it if that has skipped anything."""
        __tracebackhide__ = True
        command = [str(word) for word in command]
        variables = {name: str(value) for name, value in variables.items()}
        line = " ".join([*(f"{name}={shlex.quote(value)}" for name, value in variables.items()), shlex.join(command)])
        with open(self.log, "a") as log:
            print("$", line, file=log, flush=True)
            start = log.tell()
            status = processes.run(command, cwd=ROOT, env={**os.environ, "PYTHONUNBUFFERED": "1", **variables}, stdout=log, stderr=log)
        output = self.log.read_bytes()[start:].decode(errors="replace")
        if status not in (0, 77):
            pytest.fail("\n".join([f"exit status {status}: {line}", f"{self.log} ends with:", *output.splitlines()[-40:]]), pytrace=False)
        omissions = re.findall(r"(?mi)^skipped: (.*)", output)
        if status == 77 or (omissions and not self.allows_omissions):
            pytest.skip(f"{self.log.stem}: {'; '.join(omissions) or 'exit status 77'}")
        return output


@pytest.fixture
def run(request):
    return Runner(request.node.name, allows_omissions="brief" in opt_in_markers(request.node))


@pytest.fixture(scope="session")
def need():
    """Installs missing programs, as in need(ip="iproute2")."""
    def install(**packages):
        if missing := [package for program, package in packages.items() if not shutil.which(program)]:
            subprocess.run([ROOT / "scripts/install-packages.sh", *missing], check=True)
    return install


# MARK: Builds. Each runs when the first test needs it, and returns the directory of its programs.

@pytest.fixture(scope="session")
def makefile():
    """The words of the Makefile's variables, so that these builds share their modules with those of make."""
    def words(name):
        command = ["make", "--silent", "--no-print-directory", f"--eval=value: ; $(info $({name}))", "value"]
        return shlex.split(subprocess.check_output(command, cwd=ROOT, text=True)) or pytest.fail(f"the Makefile lacks {name}")
    return {name: words(name) for name in ("SWIFT", "QUICK", "DEBUG", "HEAVY_TRAITS")}


@pytest.fixture(scope="session")
def swift(makefile):
    """The command for SwiftPM, once the system's libraries are installed."""
    Runner("build-deps")("make", "deps")
    return ["env", *makefile["SWIFT"]]


def given(variable):
    return os.environ.get(variable) and ROOT / os.environ[variable]


@pytest.fixture(scope="session")
def static():
    Runner("build-static")("make", "static")
    return ROOT / ".build/static/release"


@pytest.fixture(scope="session")
def programs(request):
    """raftd and raftctl as they are installed, or BINARIES."""
    return given("BINARIES") or request.getfixturevalue("static")


@pytest.fixture(scope="session")
def debug(swift, makefile):
    """Debug builds of raftd, raftctl and the example daemons with all traits, or EXAMPLES. They load the system's SQLite."""
    if given("EXAMPLES"):
        return given("EXAMPLES")
    run = Runner("build-debug")
    for product in "raftd", "raftctl", "MigratingService", "StockDaemon", "FragileDaemon", "Guestbook":
        run(*swift, "build", *makefile["DEBUG"], "--traits", f"default,{makefile['HEAVY_TRAITS'][0]}", "--product", product)
    return ROOT / ".build-test/debug"


@pytest.fixture(scope="session")
def switched(swift, makefile):
    """A raftd whose rules can be broken one by one, or SWITCHED."""
    if given("SWITCHED"):
        return given("SWITCHED")
    run = Runner("build-switched")
    run("scripts/add-switches.py", ".build/switched-tree")
    run(*swift, "build", *makefile["QUICK"], "--traits", "default,SQLite", "--package-path", ".build/switched-tree",
        "--scratch-path", ROOT / ".build/switched", "--product", "raftd")
    return ROOT / ".build/switched/debug"


@pytest.fixture(scope="session")
def servers(swift, makefile):
    """The examples that need a web framework, their tests, and raftctl."""
    run = Runner("build-servers")
    for selection in ["--build-tests"], ["--product", "raftctl"]:
        run(*swift, "build", *selection, *makefile["QUICK"], "--package-path", "Examples/Servers")
    return ROOT / "Examples/Servers/.build/debug"


@pytest.fixture(scope="session")
def packaged():
    """The programs of the Debian package."""
    Runner("build-deb")("make", "deb")
    return ROOT / ".build/deb/usr/bin"
