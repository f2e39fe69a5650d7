"""The division of the rows of `executemany` into requests."""
import json
from collections.abc import Iterable, Iterator
from time import monotonic

# Far below the limits of a request, also of one that a follower relays. Larger requests would save little.
_BYTES = 256 << 10
# Far below the timeouts of a request and of an idle transaction, which a slow statement or iterator could exceed.
_SECONDS = 1
# One quick batch says little about the next rows, so it raises their number by at most this factor.
_GROWTH = 32

_ENCODER = json.JSONEncoder(ensure_ascii=False)

Step = dict[str, object]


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


def split(steps: Iterable[Step]) -> Iterator[list[Step]]:
    """Yields batches of steps, of which the first has one. The caller runs each before it asks for the next.

    If a step cannot be made or encoded, its error follows the steps before it, because the module sqlite3 runs those.
    """
    batch = _Batch(limit=1)
    try:
        for step in steps:
            size = len(_ENCODER.encode(step).encode())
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
