"""The assertions of the end-to-end tests.

A description is always true, so one in the place of a condition would pass. These functions raise TypeError instead.
"""
import sys


def require(holds, *, otherwise, evidence=()):
    """Exits with the problem `otherwise` unless the condition holds. It prints nothing on success, so it suits loops."""
    if isinstance(holds, str) or callable(holds):
        raise TypeError(f"expected a condition, but got {holds!r}")
    if not holds:
        sys.exit("\n  ".join([f"FAILED: {otherwise}", *(str(part)[:1500] for part in evidence)]))


def check(what, holds, details=""):
    """Prints that the claim `what` holds, or exits with it and the details."""
    require_description(what)
    require(holds, otherwise=f"{what}: {details}" if details else what)
    print(f"ok: {what}", flush=True)


def expect(what, found, expected):
    """Checks that two values are equal."""
    check(what, found == expected, f"expected {expected}, but got {found}")


class Failures(list):
    """The descriptions of failed comparisons, for a test that reports all of them before it exits."""

    def expect(self, what, found, expected):
        require_description(what)
        if found != expected:
            self.append(what)
            print(f"  WRONG: {what}: {found}, expected {expected}", flush=True)


def require_description(what):
    if not isinstance(what, str):
        raise TypeError(f"expected a description, but got {what!r}")
