"""The division of the rows of `executemany` into requests."""
from collections.abc import Iterable, Iterator
from time import monotonic
from typing import Any

# Far below the limits of a request, also of one that a follower relays, and if JSON escapes each byte with six.
# Larger requests would save little.
_BYTES = 256 << 10
# Far below the timeouts of a request and of an idle transaction, which a slow statement or iterator could exceed.
_SECONDS = 1
# One quick batch says little about the next rows, so it raises their number by at most this factor.
_GROWTH = 32
# The JSON around the SQL of a step, and around each of its values.
_STEP_BYTES = 72
_VALUE_BYTES = 32

Step = dict[str, Any]


class _Batch:
    def __init__(self, limit: int) -> None:
        self.steps: list[Step] = []
        self.bytes = 0
        self._limit = limit
        self._start = monotonic()

    @property
    def is_due(self) -> bool:
        return len(self.steps) >= self._limit or monotonic() - self._start >= _SECONDS

    def make_next(self) -> "_Batch":
        """Returns an empty batch for the steps that take `_SECONDS`, at the rate at which these were made and run."""
        seconds = max(monotonic() - self._start, _SECONDS / _GROWTH)
        return _Batch(limit=int(len(self.steps) * _SECONDS / seconds))


def _estimate_bytes(statement: dict[str, Any]) -> int:
    """Returns the size of a step without JSON's escapes, or raises if a text has no UTF-8.

    To encode each step for this would take a fifth of the time of `executemany`.
    """
    texts = [statement["sql"], *(named["name"] for named in statement["named_args"])]
    values = [*statement["args"], *(named["value"] for named in statement["named_args"])]
    texts += [str(value.get("value") or value.get("base64")) for value in values]
    return _STEP_BYTES + _VALUE_BYTES * len(values) + len("".join(texts).encode())


def split(steps: Iterable[Step]) -> Iterator[list[Step]]:
    """Yields batches of steps, of which the first has one. The caller runs each before it asks for the next.

    If a step cannot be made or encoded, its error follows the steps before it, because the module sqlite3 runs those.
    """
    batch = _Batch(limit=1)
    try:
        for step in steps:
            size = _estimate_bytes(step["stmt"])
            if batch.steps and batch.bytes + size > _BYTES:
                yield batch.steps
                batch = batch.make_next()
            batch.steps.append(step)
            batch.bytes += size
            if batch.is_due:
                yield batch.steps
                batch = batch.make_next()
    except Exception:
        if batch.steps:
            yield batch.steps
        raise
    if batch.steps:
        yield batch.steps
