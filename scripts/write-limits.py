#!/usr/bin/env python3
"""Writes the values of constants into the page Limits, or checks them.

On the page, a comment after a value names its constant: `4 MiB<!--ClientLimits.pausingUnsentBytes-->`. The value's unit
says whether it is a size, a time or a count. The comment may be arithmetic, and an enclosing type or a folder tells
namesakes apart: `<!--Etcd.Limits.commandBytes/2-->`.

A constant is a property with a value on its own line, or a parameter of an initializer with a default. It is read from
the sources, because most constants are internal, and some are behind traits that take long to build.

usage: scripts/write-limits.py [--check]    with --check, prints each outdated value, and exits 1 if there is one
"""
import re
import sys
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
PAGE = Path("Documentation.docc/Limits.md")
# A time is in nanoseconds, as in the core.
DURATIONS = {"milliseconds": 10**6, "seconds": 10**9, "minutes": 60 * 10**9}
# The units of the page, largest first. A value gets the first one that it reaches, and can be written in exactly.
SIZES = {"GiB": 1 << 30, "MiB": 1 << 20, "KiB": 1 << 10, "bytes": 1}
TIMES = {"h": 3600 * 10**9, "min": 60 * 10**9, "s": 10**9, "ms": 10**6}

VALUE = re.compile(rf"\d[\d,.]*(?: ({'|'.join(SIZES | TIMES)}))?(?=<!--(.*?)-->)")
TYPE = re.compile(r"( *)(?:[@\w]+ )*?(?:struct|class|enum|actor|extension) ([A-Z][\w.]*)")
PROPERTY = re.compile(r" *(?:\w+ )*?(?:let|var) (\w+)(?:: \w+)? (?:= (.+)|\{ (.+) \})$")
INITIALIZER = re.compile(r" *(?:\w+ )*?init\(")
PARAMETER = re.compile(r"(\w+): \w+ = ((?:[^,()]|\([^()]*\))+)")
NAME = re.compile(r"(?!(?:min|max)\()\b[A-Za-z][\w.]*")


class PageError(Exception):
    """A name that is not exactly one constant, or a value that this script cannot compute or write."""


@dataclass(frozen=True)
class Constant:
    file: Path
    # The enclosing types, outermost first.
    types: tuple[str, ...]
    name: str
    expression: str


def declarations(file: Path) -> Iterator[Constant]:
    """Returns the constants of a file. The formatter guarantees the indentation that shows the type of each."""
    types: list[tuple[int, str]] = []
    is_signature = False
    for line in (ROOT / file).read_text().splitlines():
        if not line.strip() or line.lstrip().startswith(("#", "//", "{")):
            continue
        indentation = len(line) - len(line.lstrip())
        types = [(depth, name) for depth, name in types if depth < indentation]
        owner = tuple(part for _, name in types for part in name.split("."))
        if opened := TYPE.match(line):
            types.append((indentation, opened[2]))
        elif is_signature or INITIALIZER.match(line):
            is_signature = "{" not in line
            for name, default in PARAMETER.findall(line):
                # `threads: Int = Pool.threads` is a use of that constant, not a second one.
                if not default.endswith(f".{name}"):
                    yield Constant(file, owner, name, default)
        elif types and indentation == types[-1][0] + 4 and (member := PROPERTY.match(line)):
            yield Constant(file, owner, member[1], member[2] or member[3])


class Sources:
    """The constants of the modules and plugins."""

    def __init__(self) -> None:
        self.constants: dict[str, list[Constant]] = defaultdict(list)
        for folder in ["Sources", "Plugins"]:
            for file in sorted((ROOT / folder).rglob("*.swift")):
                for constant in declarations(file.relative_to(ROOT)):
                    self.constants[constant.name].append(constant)

    def find(self, reference: str, user: Constant | None) -> Constant:
        """Returns the constant that a name means on the page, or in the expression of `user`."""
        *path, name = reference.removeprefix("Self.").split(".")
        if user and not path:
            path = [user.file.parts[1], *user.types]
        found = [constant for constant in self.constants[name]
                 if constant.types[-1:] == tuple(path[-1:]) and {*path} <= {*constant.file.parts, *constant.types}]
        if not found:
            raise PageError(f"{reference} is no constant in Sources or Plugins: write its present type and name")
        if len(found) > 1:
            files = ", ".join(str(constant.file) for constant in found)
            raise PageError(f"{reference} is ambiguous: begin it with a folder or an enclosing type of one of {files}")
        return found[0]

    def evaluate(self, expression: str, user: Constant | None = None) -> int:
        """Returns the value of integers, durations and constants, with Swift's arithmetic, `min` and `max`."""
        def value_of(reference: re.Match[str]) -> str:
            constant = self.find(reference[0], user)
            return str(self.evaluate(constant.expression, constant))

        text = re.sub(r"(?<=\d)_(?=\d)|\(\)", "", expression)
        text = re.sub(rf"\w*\.({'|'.join(DURATIONS)})\(", lambda unit: f"{DURATIONS[unit[1]]} * (", text)
        text = NAME.sub(value_of, text)
        # A shift binds more tightly than a product in Swift, and less tightly than a sum in Python.
        text = re.sub(r"\d+ << \d+", r"(\g<0>)", text)
        try:
            if re.fullmatch(r"(?:[\d +*/,()-]|\(\d+ << \d+\)|min|max)+", text):
                return int(eval(text.replace("/", "//")))
        except (SyntaxError, TypeError):
            pass
        raise PageError(f"cannot compute “{expression}”: use integers, durations, constants and arithmetic")


def written(value: int, unit: str | None) -> str:
    """Returns a value as text: a size or a time if `unit` is one, and otherwise a count."""
    if unit is None:
        return f"{value:,}"
    for name, factor in (SIZES if unit in SIZES else TIMES).items():
        if value >= factor and 2 * value % factor == 0:
            return f"{value // factor:,}{'.5' if value % factor else ''} {name}"
    raise PageError(f"{value} has no unit like {unit}: correct the unit or the constant")


def main(is_checking: bool) -> str | None:
    """Returns the failures, each as FILE:LINE."""
    sources = Sources()
    page = (ROOT / PAGE).read_text()
    failures = []

    def fail(offset: int, problem: str) -> None:
        line = page.count("\n", 0, offset) + 1
        failures.append(f"{PAGE}:{line}: {problem}")

    def current(value: re.Match[str]) -> str:
        try:
            text = written(sources.evaluate(value[2]), value[1])
        except PageError as error:
            fail(value.start(), str(error))
            return value[0]
        if is_checking and text != value[0]:
            fail(value.start(), f"{value[2]} is {text}, not {value[0]}: run make generate")
        return text

    ends = {value.end() for value in VALUE.finditer(page)}
    for comment in re.finditer(r"<!--(?! )", page):
        if comment.start() not in ends:
            fail(comment.start(), f"this constant follows no number with a unit of {', '.join(SIZES | TIMES)} or none")
    updated = VALUE.sub(current, page)
    if not is_checking and updated != page:
        (ROOT / PAGE).write_text(updated)
    return "\n".join(failures) or None


if sys.argv[1:] not in ([], ["--check"]):
    sys.exit(__doc__)
sys.exit(main(is_checking=sys.argv[1:] == ["--check"]))
