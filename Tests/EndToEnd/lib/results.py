"""The tests that have passed on a commit, so that a release check can resume."""
import hashlib, os, re, subprocess

from lib.cluster import ROOT

# These name programs or libraries that need not come from the commit.
OTHER_PROGRAMS = "BINARIES EXAMPLES OLD_BINARIES SWITCHED PLUGIN_DAEMON NEW_SQLITE SQLITE PACKAGE".split()
# Scripts read these too, but they differ between shells and do not change what is tested.
HARMLESS = {"PATH", "TMPDIR", "NO_PROXY", "XDG_CACHE_HOME", "TERM", "COLUMNS"}


def git(*arguments):
    return subprocess.run(["git", "-C", ROOT, *arguments], capture_output=True, text=True, check=True).stdout


def clean_state():
    """Returns the commit and the time of the last edit, which reveals one that was undone. None unless the tree is clean."""
    try:
        if git("status", "--porcelain", "--untracked-files=normal"):
            return None
        files = git("ls-files", "-z").split("\0")[:-1]
        return git("rev-parse", "HEAD").strip(), max((ROOT / file).lstat().st_mtime_ns for file in files)
    except (OSError, subprocess.CalledProcessError):
        return None


def overrides():
    """Returns the variables that are set and that a script, the Makefile or a program reads, such as DURATION=4."""
    text = git("grep", "-hI", "", "--", "Makefile", "scripts", "Tests/EndToEnd")
    uses = re.findall(r'(?m)environ(?:\.get\(|\[)["\'](\w+)|\$\{(\w+):?[-+=]|^(\w+) \?=', text)
    names = {name for use in uses for name in use if name.isupper()} - HARMLESS
    return sorted(f"{name}={value}" for name, value in os.environ.items() if name in names or re.match("(SWIFT_)?RAFT", name))


class Results:
    """A folder with a log for each test, and a file NAME.passed for each pass. Each commit and set of overrides has its own."""

    def __init__(self):
        self.state = clean_state()
        self.folder = ROOT / ".build/end-to-end/unrecorded"
        self.obstacle = None  # The reason why passes are neither recorded nor reused.
        if names := [name for name in OTHER_PROGRAMS if os.environ.get(name)]:
            self.obstacle = f"{names[0]} is set"
        elif not self.state:
            self.obstacle = "the tree is not a clean checkout"
        else:
            variables = overrides()
            suffix = "-" + hashlib.sha256(repr(variables).encode()).hexdigest()[:8] if variables else ""
            self.folder = self.folder.with_name(self.state[0][:12] + suffix)
        self.folder.mkdir(parents=True, exist_ok=True)

    def file(self, test, extension):
        return self.folder / (re.sub(r"\W+", "-", test).strip("-") + extension)

    def has_passed(self, test):
        return not self.obstacle and self.file(test, ".passed").exists()

    def record_pass(self, test):
        if not self.obstacle and clean_state() != self.state:
            self.obstacle = "the tree has changed during the run"
        if not self.obstacle:
            self.file(test, ".passed").touch()

    def forget(self, test):
        self.file(test, ".passed").unlink(missing_ok=True)
