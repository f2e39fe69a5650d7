"""The connection and the cursor of turso-serverless, on our session."""
import turso_serverless
from turso_serverless import NotSupportedError, ProgrammingError
from turso_serverless.dbapi import _first_keyword, _is_dml

from .errors import OutcomeUnknown
from .session import Session
from .transport import Transport

_MODES = ("DEFERRED", "IMMEDIATE", "EXCLUSIVE")
# The statements that never get an implicit BEGIN. In a transaction, `PRAGMA foreign_keys` would do nothing.
_WITHOUT_BEGIN = ("BEGIN", "COMMIT", "END", "ROLLBACK", "PRAGMA")


def connect(database, *, auth_token=None, ca_file=None, cert_file=None, key_file=None, timeout=30, connect_timeout=5,
            request_timeout=60, transaction_mode=None, foreign_keys=False, isolation_level="", detect_types=0,
            check_same_thread=False):
    """Opens a connection to a cluster.

    database: `http://HOST:PORT` or `https://HOST:PORT`. Further members follow as `,HOST:PORT`, for failover.
    auth_token: The bearer token.
    ca_file: The certificate authorities of the gateway as a PEM file; by default those of the system.
    cert_file, key_file: The client's certificate and its key, as PEM files.
    timeout: The seconds for which a statement is retried if it has changed nothing and no transaction was open.
    connect_timeout: The seconds in which a member must accept a connection.
    request_timeout: The seconds in which a member must answer a statement, including its wait for the write lock.
    transaction_mode: With `IMMEDIATE` or `DEFERRED`, a transaction begins in that mode at any statement. By default it
        begins only at INSERT, UPDATE, DELETE or REPLACE, as in the module sqlite3.
    foreign_keys: The first value of `PRAGMA foreign_keys`.
    isolation_level: As in the module sqlite3. None is autocommit, also with a `transaction_mode`.
    detect_types: As in the module sqlite3, with the converters that are registered there.
    check_same_thread: Ignored. Any thread may use a connection.
    """
    transport = Transport(database, auth_token=auth_token, ca_file=ca_file, cert_file=cert_file, key_file=key_file,
                          connect_timeout=connect_timeout)
    session = Session(transport, foreign_keys=foreign_keys, timeout=timeout, request_timeout=request_timeout,
                      detect_types=detect_types)
    connection = Connection(session, isolation_level=isolation_level, transaction_mode=transaction_mode)
    session.open()
    return connection


class Connection(turso_serverless.Connection):
    """A connection to a cluster. After its transaction has failed, it rejects every statement until `rollback`."""

    OutcomeUnknown = OutcomeUnknown
    # The base class accepts other values and ignores them, which would lose writes.
    autocommit = property(lambda self: "LEGACY")

    def __init__(self, session, *, isolation_level, transaction_mode):
        self._transaction_mode = _check_mode("transaction_mode", transaction_mode)
        super().__init__(session, isolation_level=isolation_level)

    @property
    def isolation_level(self):
        return self._isolation_level

    @isolation_level.setter
    def isolation_level(self, level):
        # As in the module sqlite3. Otherwise later writes would join a transaction that nobody commits.
        if level is None and self.in_transaction:
            self.commit()
        self._isolation_level = _check_mode("isolation_level", level)

    @property
    def text_factory(self):
        return str

    @text_factory.setter
    def text_factory(self, factory):
        # The base class accepts any factory and ignores it.
        if factory is not str:
            raise NotSupportedError("text_factory can only be str: to read a text as bytes, select CAST(… AS BLOB)")

    @property
    def needs_rollback(self):
        """Whether the transaction has failed."""
        return self._session.has_failed

    def cursor(self, factory=None):
        return super().cursor(factory or Cursor)

    def server_version(self):
        """Returns the version of the member's SQLite, such as (3, 46, 1)."""
        self._ensure_open()
        (version,), = self._session.execute_stmt("SELECT sqlite_version()").rows
        return tuple(map(int, version.split(".")))

    def __exit__(self, *error):
        try:
            return super().__exit__(*error)
        except BaseException:
            self.rollback()
            raise

    def _maybe_implicit_begin(self, sql):
        """Does nothing, because BEGIN goes with the first statement: both can then be retried together."""

    def _execute_stmt(self, sql, params=None, named_params=None, want_rows=True):
        self._ensure_open()
        return self._session.execute_stmt(sql, params, named_params, want_rows, begin=self._implicit_begin(sql))

    def _implicit_begin(self, sql):
        if self.isolation_level is None:
            return None
        if self._transaction_mode:
            return None if _first_keyword(sql) in _WITHOUT_BEGIN else f"BEGIN {self._transaction_mode}"
        return f"BEGIN {self.isolation_level}" if _is_dml(sql) else None


class Cursor(turso_serverless.Cursor):
    """A cursor, which decodes the rows of a query as they are fetched. Later statements do not affect them."""

    def execute(self, sql, parameters=()):
        super().execute(sql, parameters)
        if not _is_dml(sql):
            self._rowcount = -1
        elif self.description:
            self._rowcount = len(self._rows)  # RETURNING gives a row for each changed one.
        self._rows = iter(self._rows)
        return self

    def fetchone(self):
        self._ensure_open()
        # The base class leaves an empty list where there are no rows.
        row = next(iter(self._rows), None)
        return None if row is None else self._apply_row_factory(row)

    def executemany(self, sql, seq_of_parameters):
        self._ensure_open()
        self.connection._ensure_open()
        self._clear()
        if not _is_dml(sql):
            raise ProgrammingError("executemany() takes only INSERT, UPDATE, DELETE or REPLACE")
        rows = map(self._convert_params, seq_of_parameters)
        self._rowcount = self.connection._session.execute_many(sql, rows, self.connection._implicit_begin(sql))
        return self

    def executescript(self, sql_script):
        self._ensure_open()
        self.connection.commit()
        self._clear()
        self.connection._session.execute_script(sql_script)
        return self

    def _clear(self):
        self._rows = []
        self._description = None
        self._rowcount = -1


def _check_mode(name, mode):
    if mode and mode.upper() not in _MODES:
        raise ProgrammingError(f"{name} is {mode!r}, but must be one of {', '.join(_MODES)}")
    return mode
