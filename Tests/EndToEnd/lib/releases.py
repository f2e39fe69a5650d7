"""The published releases, which scripts/releases.txt lists."""
import pathlib
import subprocess
import sys
import tempfile

from .cluster import ROOT


def commits() -> dict[str, str]:
    """Returns the commit of each released version, oldest first."""
    lines = (ROOT / "scripts/releases.txt").read_text().splitlines()
    return {version: commit for version, commit, _ in (line.split() for line in lines if not line.startswith("#"))}


def last_release() -> pathlib.Path:
    """Returns a folder with the files of the last release. It stays, so that what is built there is built once."""
    version, commit = list(commits().items())[-1]
    folder = ROOT / ".build/releases" / version
    if not folder.exists():
        archive = subprocess.run(["git", "-C", ROOT, "archive", commit], stdout=subprocess.PIPE, check=False)
        if archive.returncode:
            sys.exit(f"FAILED: this clone lacks commit {commit}, which is release {version}: run git fetch --unshallow")
        folder.parent.mkdir(parents=True, exist_ok=True)
        partial = pathlib.Path(tempfile.mkdtemp(dir=folder.parent))
        subprocess.run(["tar", "-x", "-C", partial], input=archive.stdout, check=True)
        partial.rename(folder)
    return folder
