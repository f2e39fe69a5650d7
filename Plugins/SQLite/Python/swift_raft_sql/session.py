"""The stream of a connection, and what becomes of its transaction when a request fails."""
import contextlib
import json
import random
import re
import sqlite3
import threading
import time
from collections.abc import Callable

from turso_serverless import DataError, Error, ProgrammingError
from turso_serverless.dbapi import _first_keyword
from turso_serverless.protocol import ProtocolError, build_batch_step, decode_value
from turso_serverless.session import StmtResult

from . import batches
from .errors import TRANSIENT, OutcomeUnknown, make_error


class Session:
    """The replacement for the session of turso-serverless, which assumes autocommit after any failed request.

    A transaction ends only with a successful COMMIT or with ROLLBACK. If it is lost in any other way, every statement
    fails until the rollback, so that the rest of the transaction cannot commit alone.
    """

    def __init__(self, transport, *, foreign_keys, timeout, request_timeout, detect_types):
        self._transport = transport
        self._timeout = timeout
        self._request_timeout = request_timeout
        self._detect_types = detect_types
        self._lock = threading.RLock()
        # None while there is no stream. The next statement then opens one, and restores `_foreign_keys`.
        self._baton = None
        self._foreign_keys = foreign_keys
        # A baton with only last_insert_rowid() and changes(), from which a new stream continues on any member.
        self._counters = None
        # The first keyword of the statement that has begun the stream's transaction; None without one.
        self._begun_by = None
        # The code and the message with which the caller's transaction has failed. `_begun_by` is None while it is set.
        self._failure = None

    @property
    def autocommit(self):
        return not self._begun_by and not self._failure

    @property
    def has_failed(self):
        return self._failure is not None

    def open(self):
        """Opens the stream, so that a wrong address or token is an error of `connect`."""
        with self._lock:
            self._retry(self._open_stream)

    def execute_stmt(self, sql, args=None, named_args=None, want_rows=True, begin=None):
        """Runs a statement. If no transaction is open, the statement `begin` opens one in the same request.

        The rows of the result are an iterator for a query, and otherwise a list.
        """
        results = self._execute(sql, [_make_step(sql, args, named_args, want_rows)], begin)
        return self._decode(results[-1] if results else None)

    def execute_many(self, sql, rows, begin):
        """Runs a write for each pair of positional and named values, until one fails. Returns the changed rows."""
        counts = [sum(result["affected_row_count"] for result in self._execute(sql, steps, begin))
                  for steps in batches.split(_make_step(sql, *row, want_rows=False) for row in rows)]
        if not counts and begin and self.autocommit:
            self.execute_stmt(begin)  # The module sqlite3 begins a transaction even without rows.
        return sum(counts)

    def execute_script(self, sql):
        """Runs statements in order. It is never retried, because the first ones may have committed."""
        with self._lock:
            self._check_has_not_failed()
            self.open()
            self._run({"type": "sequence", "sql": sql}, sql, keyword="SCRIPT", commits=True)

    def close(self):
        with self._lock:
            self._close_stream()
            self._transport.close()

    def _execute(self, sql, steps, begin):
        """Runs steps of one statement in one request, until one fails. Returns the results, with that of `begin`."""
        keyword = _first_keyword(sql)
        # A write after WITH works through a cursor too, but the rows of `executemany` need a result each.
        is_query = steps[-1]["stmt"]["want_rows"] and keyword in ("SELECT", "VALUES", "WITH")
        with self._lock:
            if keyword == "ROLLBACK" and not re.search(r"(?i)\bTO\b", sql) and not self.autocommit:
                self._roll_back()
                return []
            self._check_has_not_failed()
            if self._begun_by:
                # A text without a first keyword may be anything, such as ";COMMIT".
                commits = keyword in ("COMMIT", "END", "") or keyword == "RELEASE" and self._begun_by != "BEGIN"
            elif begin:
                steps = [build_batch_step(begin), *steps]
                keyword = "BEGIN"
                commits = False
            else:
                commits = _may_write(keyword, sql)
            results = []

            def attempt():
                # Steps that have committed alone must not run again. Any others are lost with their stream.
                if not commits:
                    results.clear()
                self._run(_make_batch(steps[len(results):]), sql, keyword=keyword, commits=commits, results=results,
                          is_query=is_query)
                return results
            # Without an open transaction, the caller has seen nothing that a retry could contradict.
            return attempt() if self._begun_by else self._retry(attempt)

    # MARK: Failures

    def _check_has_not_failed(self):
        if self._failure:
            code, message = self._failure
            raise make_error(code, f"the transaction has failed, so call rollback() first: {message}")

    def _retry(self, attempt):
        """Repeats an attempt after transient errors, for `timeout` seconds from the first one."""
        deadline = None
        backoff = 0.02
        while True:
            try:
                return attempt()
            except Error as error:
                deadline = deadline or time.monotonic() + self._timeout
                if error.code not in TRANSIENT or time.monotonic() >= deadline:
                    raise
            time.sleep(random.uniform(backoff / 2, backoff))
            backoff = min(2 * backoff, 1)

    def _roll_back(self):
        if self._begun_by:
            try:
                self._run(_make_batch([build_batch_step("ROLLBACK")]), "", keyword="ROLLBACK", commits=False)
            except Error:
                self._close_stream()  # Without its baton, nobody can commit the transaction.
        self._failure = None

    # MARK: The stream

    def _run(self, request, sql, *, keyword, commits, results=None, is_query=False):
        """Sends a request once. `commits` is whether it can commit, and `is_query` whether its last step is a query.

        The list `results` gets those of a batch's successful steps, also if a later step fails.
        """
        requests = [request, {"type": "get_autocommit"}]
        if "foreign_keys" in sql.lower():
            requests.append({"type": "execute", "stmt": {"sql": "PRAGMA foreign_keys"}})
        self._open_stream()
        body = self._encode(batch=request["batch"]) if is_query else self._encode(requests=requests)
        was_in_transaction = self._begun_by is not None
        try:
            (result, error), (state, state_error), *pragma = (
                self._exchange_cursor(body, len(request["batch"]["steps"])) if is_query
                else self._exchange(body, len(requests), self._request_timeout))
        except BaseException as failure:
            # After an interrupt too, nobody knows how far the request has come.
            is_ours = isinstance(failure, Error)
            error = failure if is_ours else make_error("OUTCOME_UNKNOWN", "the request was interrupted")
            error = _refine(error, commits)
            if was_in_transaction:
                self._failure = (error.code, str(error))
            self._abandon_stream()
            if is_ours:
                raise error from failure.__cause__
            raise

        if results is not None:
            results += result or []
        if state is not None:
            self._begun_by = None if state["is_autocommit"] else self._begun_by or keyword
        for rows, _ in pragma:
            if rows:
                self._foreign_keys = bool(decode_value(rows["rows"][0][0]))
        if state_error and not error:
            error = make_error("OUTCOME_UNKNOWN", f"the state of the transaction is unknown: {state_error}")
        if not error or error.code == "SQL_NO_STATEMENT":
            return
        is_lost = state_error or error.code in TRANSIENT or isinstance(error, OutcomeUnknown)
        error = _refine(error, commits)
        if was_in_transaction and (is_lost or not self._begun_by):
            self._failure = (error.code, str(error))
        if is_lost:
            self._abandon_stream()
        raise error

    @property
    def _pragma(self):
        return f"PRAGMA foreign_keys = {'ON' if self._foreign_keys else 'OFF'}"

    def _open_stream(self):
        if self._baton:
            return
        pragma = {"type": "execute", "stmt": {"sql": self._pragma}}
        try:
            # Any member answers this by itself, so a short timeout finds one that is frozen.
            (_, error), = self._exchange(self._encode(requests=[pragma]), 1, self._transport.connect_timeout)
            if error:
                raise error
        except BaseException as failure:
            self._abandon_stream()
            if isinstance(failure, OutcomeUnknown):
                raise _refine(failure, commits=False) from failure.__cause__
            raise

    def _close_stream(self):
        """Rolls back the stream's transaction. If that fails, the leader's timeouts do it."""
        body = self._encode(requests=[{"type": "close"}]) if self._begun_by else None
        self._baton = None
        self._begun_by = None
        if body:
            with contextlib.suppress(Error):
                self._transport.post(body, self._transport.connect_timeout)

    def _abandon_stream(self):
        self._transport.use_next_member()
        # The stream may be alive and hold the write lock.
        self._close_stream()

    # MARK: The protocol

    def _encode(self, **members):
        return json.dumps({"baton": self._baton or self._counters, **members}, ensure_ascii=False).encode()

    def _continue_with(self, baton):
        self._counters = "state.unset.false.false." + baton.split(".", 4)[-1]
        self._baton = baton

    def _exchange(self, body, count, timeout):
        """Sends `count` requests, and returns a result and an error for each. Only a batch can have both."""
        response = self._transport.post(body, timeout)
        try:
            outcomes = [_parse_outcome(result) for result in response["results"]]
            self._continue_with(response["baton"])
            if len(outcomes) == count:
                return outcomes
        except (AttributeError, LookupError, TypeError):
            pass
        raise make_error("OUTCOME_UNKNOWN", "the response is not Hrana")

    def _exchange_cursor(self, body, count):
        """Sends a batch of `count` steps to a cursor, and returns what `_exchange` does for it and `get_autocommit`.

        The only result is that of the last step, whose rows are an iterator.
        """
        entries, last = self._transport.post_cursor(body, self._request_timeout)
        try:
            self._continue_with(next(entries)["baton"])
            # A cursor has no `get_autocommit`, but the baton says whether a transaction is open.
            state = {"is_autocommit": self._baton.split(".")[3] == "false"}, None
            if last["type"] == "step_end":
                begin = next(entry for entry in entries if entry["type"] == "step_begin" and entry["step"] == count - 1)
                rows = (entry["row"] for entry in entries if entry["type"] == "row")
                return ([{**begin, **last, "rows": rows}], None), state
            return ([], make_error(last["error"]["code"], last["error"]["message"])), state
        except (AttributeError, LookupError, StopIteration, TypeError, ValueError):
            raise make_error("OUTCOME_UNKNOWN", "the response is not Hrana") from None

    def _decode(self, result):
        if result is None:
            return StmtResult(columns=[], rows=[], affected_rows=0, last_insert_rowid=None)
        columns = [_parse_column(column, self._detect_types) for column in result["cols"]]
        converters = [converter for _, converter in columns]
        rows = _decode_rows(result["rows"])
        if any(converters):
            # Unlike a generator, a map continues with the next row after a converter has raised.
            rows = map(lambda row: tuple(map(_convert, row, converters)), rows)
        if isinstance(result["rows"], list):
            rows = list(rows)
        row_id = result.get("last_insert_rowid")
        return StmtResult(columns=[name for name, _ in columns], rows=rows,
                          affected_rows=result["affected_row_count"], last_insert_rowid=row_id and int(row_id))


def _parse_outcome(result):
    if result["type"] == "error":
        return None, make_error(result["error"]["code"], result["error"]["message"])
    response = result["response"]
    if response["type"] != "batch":
        return response.get("result", response), None
    results = list(filter(None, response["result"]["step_results"]))
    for error in filter(None, response["result"]["step_errors"]):
        return results, make_error(error["code"], error["message"])
    return results, None


def _decode_rows(rows):
    try:
        for row in rows:
            yield tuple(map(decode_value, row))
    except (ProtocolError, KeyError, OSError, ValueError) as error:
        raise make_error("OUTCOME_UNKNOWN", f"the statement has run, but its rows are lost: {error}") from None


def _refine(error, commits):
    """Returns the error for the caller. If a request cannot commit, its outcome is known: it has changed nothing."""
    if isinstance(error, OutcomeUnknown) and not commits:
        return make_error("CONNECTION_FAILED", f"the connection was lost, and nothing was committed: {error}")
    return error


def _may_write(keyword, sql):
    """Returns whether a statement outside a transaction may change the database. In doubt, it may."""
    if keyword == "WITH":
        return bool(re.search(r"(?i)\b(INSERT|UPDATE|DELETE|REPLACE)\b", sql))
    if keyword == "PRAGMA":
        return bool(re.search(r"(?i)user_version|application_id", sql))
    return keyword not in ("SELECT", "VALUES", "EXPLAIN", "BEGIN", "SAVEPOINT")


def _make_batch(steps):
    """Returns the request in which each step runs only if the one before it has succeeded."""
    later = [{**step, "condition": {"type": "ok", "step": before}} for before, step in enumerate(steps[1:])]
    return {"type": "batch", "batch": {"steps": [steps[0], *later]}}


def _make_step(sql, args, named_args, want_rows):
    args = [_adapt(value) for value in args or ()]
    named_args = [(name, _adapt(value)) for name, value in named_args or ()]
    try:
        return build_batch_step(sql, args, named_args, want_rows)
    except TypeError as error:
        raise ProgrammingError(f"cannot bind a parameter: {error}") from None
    except ValueError as error:
        raise DataError(f"cannot bind a parameter: {error}") from None


def _adapt(value):
    """Converts a parameter as the module sqlite3 does, with the adapters that are registered there."""
    value = sqlite3.adapt(value, sqlite3.PrepareProtocol, value)
    if isinstance(value, int):
        if not -2**63 <= value < 2**63:
            raise OverflowError("Python int too large to convert to SQLite INTEGER")
        return int(value)
    return bytes(value) if isinstance(value, memoryview) else value


def _parse_column(column: dict, detect_types: int) -> tuple[str, Callable | None]:
    """Returns the name of a column and its converter, as the module sqlite3 finds them."""
    name = column["name"]
    types = []
    if detect_types & sqlite3.PARSE_COLNAMES:
        types += re.findall(r"\[([^][]*)]", name)[:1]
        name = re.split(r" ?\[", name)[0]
    if detect_types & sqlite3.PARSE_DECLTYPES:
        types += re.split(r"[ (]", column.get("decltype") or "")[:1]
    return name, next(filter(None, (sqlite3.converters.get(type.upper()) for type in types)), None)


def _convert(value, converter):
    if converter is None:
        return value
    if value in (None, "", b""):
        return None  # The module sqlite3 cannot tell an empty value from NULL there.
    if isinstance(value, float):
        # A converter gets SQLite's text of the number, which has other digits than Python's.
        with contextlib.closing(sqlite3.connect(":memory:")) as local:
            (value,), = local.execute("SELECT CAST(? AS BLOB)", [value])
    return converter(value if isinstance(value, bytes) else str(value).encode())
