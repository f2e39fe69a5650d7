"""The response of /v3/cursor, which has one JSON entry on each line."""
import io
import itertools
import json
import tempfile
import weakref
from collections.abc import Callable, Iterator
from typing import IO, Any

from .errors import make_error

# The size up to which a response stays in memory. It is the default limit of a pipeline, which needs no disk either.
_MEMORY_BYTES = 32 << 20
# The bytes that are received, or parsed, at a time.
_PART_BYTES = 256 << 10

Entry = dict[str, Any]


def receive(read: Callable[[int], bytes]) -> tuple[Iterator[Entry], Entry]:
    """Reads a whole response, and returns its lines, which are parsed on demand, and the last of them.

    A large one goes to a temporary file. Leaving it in the socket would save that. But the gateway cuts off a reader
    that stalls, as a loop with slow work for each row would, and an error could come when it is too late to retry.
    """
    first = read(_PART_BYTES)
    if len(first) < _PART_BYTES:
        small = _parse(first.splitlines())
        return iter(small), small[-1]
    file = tempfile.SpooledTemporaryFile(_MEMORY_BYTES)  # noqa: SIM115 (the iterator owns it)
    entries = _read_entries(file)
    weakref.finalize(entries, file.close)
    for part in itertools.chain([first], iter(lambda: read(_PART_BYTES), b"")):
        try:
            file.write(part)
            file.flush()
        except OSError as error:
            # As an error of the network it would be retried.
            message = f"the rows cannot be stored in a temporary file: {error}; free disk space, or set TMPDIR"
            raise make_error("SQLITE_FULL", message) from error
    # A complete response ends with a short entry, and not with a row.
    file.seek(-_PART_BYTES, io.SEEK_END)
    return entries, json.loads(file.readlines()[-1])


def _read_entries(file: IO[bytes]) -> Iterator[Entry]:
    with file:
        file.seek(0)
        while lines := file.readlines(_PART_BYTES):
            yield from _parse(lines)


def _parse(lines: list[bytes]) -> list[Entry]:
    # One call of the parser costs far less than one for each line.
    entries: list[Entry] = json.loads(b"[%s]" % b",".join(lines))
    return entries
