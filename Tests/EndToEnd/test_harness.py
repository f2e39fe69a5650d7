"""Tests the harness itself: resuming, interrupts, the assertions, and that no script is forgotten."""
import os, shutil, signal, subprocess, sys

import pytest

from lib.checks import check, expect, require
from lib.cluster import wait_until
from lib.parts import FOLDER

pytestmark = pytest.mark.brief


class Repository:
    """A copy of the harness, with a test for each shell script. Each test appends its name to .build/ran."""

    def __init__(self, root, **scripts):
        self.root = root
        self.folder = root / "Tests/EndToEnd"
        shutil.copytree(FOLDER / "lib", self.folder / "lib")
        for name in "conftest.py", "pytest.ini":
            shutil.copy(FOLDER / name, self.folder)
        (root / ".gitignore").write_text(".build\n__pycache__\n")
        (self.folder / "test_scripts.py").write_text("".join(
            f"def test_{name}(run): run('bash', '-c', {f'echo {name} >>.build/ran; {script}'!r})\n" for name, script in scripts.items()))
        self.environment = {name: os.environ[name] for name in ("PATH", "HOME", "PYTHONPATH") if name in os.environ}
        self.environment |= {"PYTEST_DISABLE_PLUGIN_AUTOLOAD": "1", "GIT_CONFIG_GLOBAL": os.devnull}
        self.commit()

    def commit(self):
        subprocess.run("git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test",
                       shell=True, check=True, cwd=self.root, env=self.environment)

    def start(self, *options, **variables):
        return subprocess.Popen([sys.executable, "-m", "pytest", *options], cwd=self.folder, env=self.environment | variables)

    def run(self, *options, **variables):
        """Returns the exit status, and the tests that have run."""
        ran = self.root / ".build/ran"
        ran.unlink(missing_ok=True)
        return self.start(*options, **variables).wait(), ran.read_text().split() if ran.exists() else []


def test_only_passes_are_not_repeated(tmp_path):
    repository = Repository(tmp_path, passes="true", fails="false", skips="exit 77", omits="echo skipped: half")
    assert repository.run() == (1, ["passes", "fails", "skips", "omits"])
    assert repository.run() == (1, ["fails", "skips", "omits"])
    assert repository.run("-k", "passes") == (0, [])
    assert repository.run("-k", "passes", "--afresh") == (0, ["passes"])


def test_a_pass_counts_only_for_its_commit_programs_and_sizes(tmp_path):
    repository = Repository(tmp_path, sized="echo ${DURATION:-120}")
    for variables in {"DURATION": "1"}, {"BINARIES": "other"}, {}, {"BINARIES": "other"}:
        assert repository.run(**variables) == (0, ["sized"])
    (tmp_path / "change").touch()
    assert repository.run() == (0, ["sized"])
    repository.commit()
    assert repository.run() == (0, ["sized"])


def test_an_edit_during_the_run_voids_its_passes(tmp_path):
    repository = Repository(tmp_path, edits="touch .gitignore")
    for _ in range(2):
        assert repository.run() == (0, ["edits"])


@pytest.mark.parametrize("name", ["SIGINT", "SIGTERM"])
def test_an_interrupt_leaves_no_process_and_resumes(tmp_path, name):
    repository = Repository(tmp_path, first="true", second="""
        cd .build
        [ ! -e cleaned ] || exit 0
        trap 'kill -0 $(cat ids) && touch cleaned; exit 0' INT
        setsid --fork bash -c 'trap "" INT TERM; echo $$ >>ids; exec sleep 600'
        setsid --fork bash -c 'echo $$ >>ids; kill -STOP $$; exec sleep 600'
        echo $$ >>ids
        while true; do sleep 0.1; done""")
    ids = tmp_path / ".build/ids"
    with repository.start() as harness:
        try:
            wait_until("the processes run", lambda: ids.exists() and len(ids.read_text().split()) == 3)
        finally:
            harness.send_signal(signal.Signals[name])
    assert harness.returncode == pytest.ExitCode.INTERRUPTED
    assert (tmp_path / ".build/cleaned").exists()
    assert [process for process in ids.read_text().split() if os.path.exists(f"/proc/{process}")] == []
    assert repository.run() == (0, ["second"])


def test_swapped_arguments_are_errors():
    for call in (lambda: check(False, "claim"), lambda: check("", "claim"), lambda: expect(1, 1, "claim"),
                 lambda: require("problem", False), lambda: require("problem", otherwise=False)):
        with pytest.raises(TypeError):
            call()


def test_each_script_has_a_test():
    callers = "".join(file.read_text() for file in [FOLDER / "test_release.py", *FOLDER.glob("*/check.sh")])
    names = [file.name for pattern in ("**/check-*", "system/*.sh") for file in FOLDER.glob(pattern)]
    names += [str(file.relative_to(FOLDER)) for file in FOLDER.glob("*/check.*")]
    assert [name for name in names if name not in callers] == []


@pytest.mark.parametrize("status, outcome", [(0, "done in"), (3, "failed")])
def test_a_silent_build_shows_progress_without_a_terminal(status, outcome):
    # The build waits for the end of its input. The timeout only keeps a failing test from hanging.
    build = f"read -t 60; exit {status}"
    with subprocess.Popen([FOLDER.parents[1] / "scripts/show-progress.sh", "Building", "bash", "-c", build], text=True,
                          stdin=subprocess.PIPE, stdout=subprocess.PIPE, env=os.environ | {"PROGRESS_SECONDS": "1"}) as script:
        assert any(line.startswith("Building: running (") for line in script.stdout)
        script.stdin.close()
        assert f"Building: {outcome}" in script.stdout.read()
    assert script.returncode == status


def test_the_makefile_builds_where_the_tests_look(makefile):
    assert str(FOLDER.parents[1] / ".build-test") in makefile["DEBUG"]
