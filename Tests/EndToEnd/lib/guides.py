"""Reads the examples of a guide, so that a test runs what its readers see."""
import re

from .cluster import ROOT


def blocks(guide, heading, language="sh"):
    """Returns the code blocks between a heading and the next one. `guide` is a path in the repository."""
    section = re.search(rf"(?ms)^##+ {re.escape(heading)}\n(.*?)(?=^##+ |\Z)", (ROOT / guide).read_text())
    if not section:
        raise ValueError(f"{guide} has no section '{heading}'")
    return re.findall(rf"(?s)```{language}\n(.*?)```", section[1])
