"""Tests of the package swift_raft_sql against real nodes, whose URLs are in GATEWAYS. check-clients.py runs them."""
import contextlib, copy, datetime, io, itertools, os, socket, sqlite3, threading, tracemalloc
from concurrent.futures import ThreadPoolExecutor

import django.conf, django.db, pytest, sqlalchemy as sa
from django.core.exceptions import ImproperlyConfigured

import swift_raft_sql as driver
from lossy import LossyProxy

URLS = os.environ["GATEWAYS"].split()
INSERT = "INSERT INTO t VALUES (?)"


@pytest.fixture(autouse=True)
def stored():
    """Creates the empty table t, and returns a function that reads its committed values."""
    connection = driver.connect(URLS[1], isolation_level=None)
    connection.executescript("DROP TABLE IF EXISTS child; DROP TABLE IF EXISTS t; CREATE TABLE t (a UNIQUE)")
    return lambda: [a for a, in connection.execute("SELECT a FROM t ORDER BY a")]


@pytest.fixture
def proxy():
    with LossyProxy(URLS[0]) as proxy:
        yield proxy


def fail_once(proxy, text, fault):
    """Injects a fault into the next request that has the text."""
    def choose(body):
        if text in body:
            proxy.choose_fault = lambda _: None
            return fault
    proxy.choose_fault = choose


def make_engine(url, query="", **options):
    return sa.create_engine(url.replace("http", "sqlite+raft") + query, **options)


# MARK: As the module sqlite3

def test_statements_give_the_results_and_errors_of_sqlite3():
    class Name(str):
        pass
    values = [2**63 - 1, 2**63, 0.1, float("nan"), "ä\u2028\x85\U0001f600", "\ud800", Name("n"), b"\0\xff", memoryview(b"m"), True,
              None, datetime.date(2020, 1, 2), datetime.datetime(2020, 1, 2, 3, 4, 5), object(), 0.1]
    script = [(INSERT, [value]) for value in values] + [
        ("SELECT a FROM t ORDER BY rowid", []), ("SELECT :a", {"a": 1}), ("SELECT ?", []), ("SELECT 1; SELECT 2", []),
        ("SELECT * FROM missing", []), ("-- nothing", []), ("UPDATE t SET a = 7 WHERE a = 1 RETURNING a", []),
        ("DELETE FROM t WHERE a IS NULL", []), ("COMMIT", []), ("COMMIT", []), ("ROLLBACK", []), ("PRAGMA foreign_keys", []),
        ("CREATE TABLE child (id INTEGER PRIMARY KEY, day date)", []), ("SAVEPOINT s", []), ("INSERT INTO child VALUES ('x', 1)", []),
        ("INSERT INTO child VALUES (5, '2020-01-02')", []), ("SELECT day FROM child", []), ("ROLLBACK TO s", []), ("RELEASE s", [])]

    def run(connection, sql, parameters):
        try:
            cursor = connection.execute(sql, parameters)
            outcome = cursor.fetchall(), cursor.rowcount, sql.startswith("INSERT") and cursor.lastrowid
        except Exception as error:
            outcome = type(error).__name__
        return outcome, connection.in_transaction

    local = sqlite3.connect(":memory:", detect_types=sqlite3.PARSE_DECLTYPES)
    local.execute("CREATE TABLE t (a UNIQUE)")
    remote = driver.connect(URLS[0], detect_types=sqlite3.PARSE_DECLTYPES)
    for step in script:
        assert run(remote, *step) == run(local, *step), step


@pytest.mark.parametrize("detect_types", [0, sqlite3.PARSE_DECLTYPES, sqlite3.PARSE_COLNAMES, sqlite3.PARSE_DECLTYPES | sqlite3.PARSE_COLNAMES])
def test_values_and_converters_are_those_of_sqlite3(detect_types):
    sqlite3.register_converter("raw", lambda data: ("raw", data))

    def read(connection):
        connection.executescript("CREATE TABLE child (a raw(1)); INSERT INTO child VALUES (9e999), (-9e999), (0.1 + 0.2), (1e20), (''), ('x'), (1)")
        cursor = connection.execute('SELECT a, +a AS "b [raw]", a AS "c[unknown]", +a FROM child ORDER BY rowid')
        return [column[0] for column in cursor.description], cursor.fetchall()

    assert read(driver.connect(URLS[0], detect_types=detect_types)) == read(sqlite3.connect(":memory:", detect_types=detect_types))


def test_a_text_is_never_read_as_another():
    connection = driver.connect(URLS[0])
    with pytest.raises(driver.OperationalError, match="not valid UTF-8"):
        connection.execute("SELECT CAST(x'ff' AS TEXT)")
    with pytest.raises(driver.NotSupportedError, match="AS BLOB"):
        connection.text_factory = bytes


def test_a_transaction_continues_after_a_violated_constraint(stored):
    with driver.connect(URLS[0]) as connection:
        connection.execute(INSERT, [1])
        with pytest.raises(driver.IntegrityError) as raised:
            connection.execute(INSERT, [1])
        connection.execute(INSERT, [2])
    assert raised.value.code == "SQLITE_CONSTRAINT"
    assert stored() == [1, 2]


def test_switching_to_autocommit_commits(stored):
    connection = driver.connect(URLS[0])
    connection.execute(INSERT, [1])
    connection.isolation_level = None
    assert stored() == [1]


@pytest.mark.parametrize("url, options", [
    ("127.0.0.1:1", {}), ("http://h:port", {}), ("http://:secret@h", {}), ("http://h/path", {}), ("http://h,", {}),
    ("http://h", {"ca_file": "a.pem"}), ("https://h", {"ca_file": "missing.pem"}), ("http://h", {"auth_token": "secret\n"}),
    ("http://h", {"transaction_mode": "soon"})])
def test_wrong_options_are_rejected_without_showing_the_token(url, options):
    with pytest.raises(driver.ProgrammingError) as raised:
        driver.connect(url, **options)
    assert "secret" not in str(raised.value)


# MARK: Large results

def series(count, values="i, hex(zeroblob(5000))"):
    return f"WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {count}) SELECT {values} FROM n"


def test_a_result_beyond_the_limit_of_a_response_takes_bounded_memory(monkeypatch):
    monkeypatch.setattr("swift_raft_sql.entries._MEMORY_BYTES", 1 << 20)
    connection = driver.connect(URLS[0])
    tracemalloc.start()
    try:
        assert [row[0] for row in connection.execute(series(4000))] == list(range(1, 4001))
        assert tracemalloc.get_traced_memory()[1] < 8 << 20
    finally:
        tracemalloc.stop()


@pytest.mark.parametrize("mode", [None, "deferred", "immediate"])
def test_a_connection_works_while_a_cursor_is_half_read(stored, mode):
    connection = driver.connect(URLS[0], transaction_mode=mode)
    cursor = connection.execute(series(300))
    assert connection.in_transaction == bool(mode)
    rows = cursor.fetchmany(150)
    connection.execute(INSERT, [1])
    assert len(connection.execute(series(200)).fetchall()) == 200
    connection.commit()
    rows.append(cursor.fetchone())
    connection.close()
    assert [row[0] for row in rows + cursor.fetchall()] == list(range(1, 301))
    assert stored() == [1]


def test_the_rows_after_a_failed_conversion_can_be_fetched():
    sqlite3.register_converter("inverse", lambda data: 1 / (int(data) - 2))
    connection = driver.connect(URLS[0], detect_types=sqlite3.PARSE_COLNAMES)
    cursor = connection.execute(series(300, 'i AS "i [inverse]", hex(zeroblob(5000))'))
    assert cursor.fetchone()[0] == -1
    with pytest.raises(ZeroDivisionError):
        cursor.fetchone()
    assert len(cursor.fetchall()) == 298


def test_an_error_after_many_rows_is_raised_and_the_transaction_continues(stored):
    with driver.connect(URLS[0]) as connection:
        connection.execute(INSERT, [1])
        with pytest.raises(driver.OperationalError, match="integer overflow"):
            connection.execute(series(300, "abs(-9223372036854775807 - i / 250), hex(zeroblob(5000))"))
    assert stored() == [1]


@pytest.mark.parametrize("count", [3, 300])
@pytest.mark.parametrize("lost_lines", [1, 1.5, 2])
def test_a_truncated_result_is_retried(monkeypatch, count, lost_lines):
    receive = driver.entries.receive

    def truncate(read):
        monkeypatch.undo()
        lines = read(1 << 30).splitlines(keepends=True)
        return receive(io.BytesIO(b"".join(lines[:-2]) + lines[-2][:int(len(lines[-2]) * (2 - lost_lines))]).read)
    connection = driver.connect(URLS[0])
    monkeypatch.setattr(driver.entries, "receive", truncate)
    assert len(connection.execute(series(count)).fetchall()) == count


def test_a_result_without_a_temporary_file_names_the_cause(monkeypatch):
    monkeypatch.setattr("swift_raft_sql.entries._MEMORY_BYTES", 1)
    monkeypatch.setattr("tempfile.tempdir", "/missing")
    connection = driver.connect(URLS[0])
    with pytest.raises(driver.OperationalError, match="TMPDIR"):
        connection.execute(series(300))
    assert connection.execute("SELECT 1").fetchall() == [(1,)]


# MARK: executemany

@pytest.fixture
def clock(monkeypatch):
    """Stops the clock by which batches are sized. Returns a list with its seconds."""
    seconds = [0]
    monkeypatch.setattr("swift_raft_sql.batches.monotonic", lambda: seconds[0])
    return seconds


def record_inserts(proxy):
    """Returns a list that gets the body of each request with an INSERT."""
    bodies = []
    proxy.choose_fault = lambda body: bodies.append(body) if "INSERT" in body else None
    return bodies


def numbers(count):
    return ([number] for number in range(count))


def reusing_a_list():
    row = []
    for row[:] in numbers(40):
        yield row


@pytest.mark.parametrize("isolation_level", ["", None])
@pytest.mark.parametrize("sql, make_rows", [
    (INSERT, lambda: numbers(40)), (INSERT, list), (INSERT, reusing_a_list),
    ("INSERT INTO t VALUES (:a)", lambda: [{"a": 1}, {"a": 2}, {"a": 3}]),
    ("INSERT OR IGNORE INTO t VALUES (? / 2), (-1)", lambda: numbers(9)),
    ("INSERT INTO t VALUES (last_insert_rowid() * 100 + changes() + ?)", lambda: numbers(5)),
    ("UPDATE t SET a = a - ?", lambda: numbers(5)), ("INSERT INTO missing VALUES (?)", lambda: numbers(5)),
    (INSERT, lambda: ([1 / (5 - number)] for number in range(9))),
    *[(INSERT, lambda wrong=wrong: [*numbers(5), wrong, [6]]) for wrong in ([0], [], [8, 9], [object()], [2**63], ["\ud800"])]])
def test_executemany_gives_the_results_and_errors_of_sqlite3(clock, isolation_level, sql, make_rows):
    def run(connection):
        with contextlib.closing(connection):
            cursor = connection.execute(INSERT, [-7])
            connection.commit()
            try:
                outcome = cursor.executemany(sql, make_rows()).fetchall(), cursor.rowcount
            except Exception as error:
                outcome = type(error).__name__
            # A statement that does not compile begins no transaction in the module sqlite3.
            state = outcome, cursor.lastrowid, "missing" in sql or connection.in_transaction
            rows = connection.execute("SELECT a FROM t ORDER BY rowid").fetchall()
            connection.rollback()
            return state, rows, connection.execute("SELECT a FROM t ORDER BY rowid").fetchall()

    local = sqlite3.connect(":memory:", isolation_level=isolation_level)
    local.execute("CREATE TABLE t (a UNIQUE)")
    assert run(driver.connect(URLS[0], isolation_level=isolation_level)) == run(local)


def test_executemany_with_returning_counts_its_rows_and_returns_none():
    with driver.connect(URLS[0]) as connection:
        cursor = connection.executemany(INSERT + " RETURNING a", numbers(3))
    assert (cursor.rowcount, cursor.description, cursor.fetchall()) == (3, None, [])


@pytest.mark.parametrize("count, value_bytes, requests", [(2500, 10, 4), (20, 100_000, 11), (3, 300_000, 3)])
def test_executemany_sends_batches_of_a_bounded_size(proxy, stored, clock, count, value_bytes, requests):
    bodies = record_inserts(proxy)
    values = [f"{number:0{value_bytes}}" for number in range(count)]
    with driver.connect(proxy.url) as connection:
        assert connection.executemany(INSERT, zip(values)).rowcount == count
    assert len(bodies) == requests
    assert max(map(len, bodies)) < 400_000
    assert stored() == values


def test_a_batch_of_executemany_stays_small_if_json_escapes_every_byte(proxy, stored, clock):
    bodies = record_inserts(proxy)
    values = [f"{number:02}" + "\x01" * 50_000 for number in range(30)]
    with driver.connect(proxy.url) as connection:
        connection.executemany(INSERT, zip(values))
    assert max(map(len, bodies)) < 2 << 20
    assert stored() == values


@pytest.mark.parametrize("slow_part", ["statement", "iterator"])
def test_a_batch_of_executemany_takes_about_a_second(clock, slow_part):
    def steps():
        while True:
            clock[0] += 0.25 * (slow_part == "iterator")
            yield {"stmt": {"sql": INSERT, "args": [], "named_args": []}}
    sizes = []
    for batch in itertools.islice(driver.batches.split(steps()), 4):
        clock[0] += 0.25 * len(batch) * (slow_part == "statement")
        sizes.append(len(batch))
    assert sizes == [1, 4, 4, 4]


def test_executemany_sends_its_rows_when_the_iterator_slows_down(clock):
    def steps():
        for number in range(6):
            clock[0] += 2 * (number >= 3)
            yield {"stmt": {"sql": INSERT, "args": [], "named_args": []}}
    assert [len(batch) for batch in driver.batches.split(steps())] == [1, 3, 1, 1]


@pytest.mark.parametrize("isolation_level, error, rows", [("", driver.OperationalError, 0), (None, driver.OutcomeUnknown, 5)])
def test_executemany_does_not_repeat_a_batch_whose_response_is_lost(proxy, stored, clock, isolation_level, error, rows):
    connection = driver.connect(proxy.url, isolation_level=isolation_level)
    fail_once(proxy, '"value": "3"', "response")
    with pytest.raises(error):
        connection.executemany("INSERT INTO t VALUES (random() / 2 + ?)", numbers(5))
    assert connection.needs_rollback == (isolation_level is not None)
    connection.rollback()
    assert len(stored()) == rows


def test_executemany_in_autocommit_continues_at_a_rejected_row(stored, clock, monkeypatch):
    connection = driver.connect(URLS[0], isolation_level=None)
    post = connection._session._transport.post

    def reject_third_row(body, timeout):
        if b'"value": "2"' not in body:
            return post(body, timeout)
        monkeypatch.undo()
        response = post(body.replace(b'"value": "2"', b'"value": "0"'), timeout)
        response["results"][0]["response"]["result"]["step_errors"][1]["code"] = "SQLITE_BUSY"
        return response
    monkeypatch.setattr(connection._session._transport, "post", reject_third_row)
    assert connection.executemany(INSERT, numbers(5)).rowcount == 5
    assert stored() == [0, 1, 2, 3, 4]


# MARK: Lost connections

@pytest.mark.parametrize("fault", ["request", "response", "502"])
def test_a_lost_transaction_fails_everything_until_the_rollback(proxy, stored, fault):
    connection = driver.connect(proxy.url)
    connection.execute(INSERT, [1])
    fail_once(proxy, "INSERT", fault)
    for work in (lambda: connection.execute(INSERT, [2]), lambda: connection.execute(INSERT, [3]), connection.commit,
                 lambda: connection.execute("SELECT 1"), lambda: connection.execute("ROLLBACK TO s"),
                 lambda: connection.executescript("INSERT INTO t VALUES (4)")):
        with pytest.raises(driver.OperationalError):
            work()
    connection.rollback()
    with connection:
        connection.execute(INSERT, [5])
    assert stored() == [5]


@pytest.mark.parametrize("begin, commit", [("BEGIN", "COMMIT"), ("BEGIN", "/* */ end"), ("SAVEPOINT s", "RELEASE s")])
@pytest.mark.parametrize("fault, rows", [("request", []), ("response", [1]), ("502", [1]), ("repeat", [1])])
def test_a_lost_commit_has_an_unknown_outcome(proxy, stored, begin, commit, fault, rows):
    connection = driver.connect(proxy.url)
    connection.execute(begin)
    connection.execute(INSERT, [1])
    fail_once(proxy, commit, fault)
    for work in lambda: connection.execute(commit), connection.commit:
        with pytest.raises(driver.OutcomeUnknown) as raised:
            work()
        assert not isinstance(raised.value, driver.OperationalError)
    assert stored() == rows


@pytest.mark.parametrize("sql", ["INSERT INTO t VALUES (random())", "WITH r(a) AS (SELECT random()) INSERT INTO t SELECT a FROM r"])
def test_a_single_write_is_not_repeated_after_an_unknown_outcome(proxy, stored, sql):
    connection = driver.connect(proxy.url, isolation_level=None)
    fail_once(proxy, "INSERT", "response")
    with pytest.raises(driver.OutcomeUnknown):
        connection.execute(sql)
    assert connection.execute("SELECT count(*) FROM t").fetchall() == [(1,)]


@pytest.mark.parametrize("fault", ["request", "response"])
def test_reads_and_the_first_statement_of_a_transaction_are_retried(proxy, stored, fault):
    with driver.connect(proxy.url) as connection:
        fail_once(proxy, "SELECT", fault)
        assert connection.execute("SELECT 1").fetchall() == [(1,)]
        fail_once(proxy, "INSERT", fault)
        connection.execute("INSERT INTO t VALUES (random())")
        assert stored() == []
    assert len(stored()) == 1


@pytest.mark.parametrize("first, script, expected", [
    (False, "SELECT 1", 0), (True, "SELECT 1", 1), (False, "PRAGMA foreign_keys = ON", 1), (True, "SELECT 1; pragma FOREIGN_KEYS(0)", 0),
    (False, "BEGIN; PRAGMA foreign_keys = ON; COMMIT", 0)])
def test_a_new_stream_gets_the_foreign_keys_of_the_lost_one(proxy, first, script, expected):
    connection = driver.connect(proxy.url, foreign_keys=first)
    connection.executescript(script)
    fail_once(proxy, "SELECT", "response")
    connection.execute("SELECT 1")
    assert connection.execute("PRAGMA foreign_keys").fetchall() == [(expected,)]


def test_a_new_stream_gets_the_counters_of_the_lost_one(proxy):
    connection = driver.connect(proxy.url, isolation_level=None)
    connection.execute("INSERT INTO t (rowid, a) VALUES (41, 1), (42, 2)")
    fail_once(proxy, "SELECT", "response")
    assert connection.execute("SELECT last_insert_rowid(), changes()").fetchall() == [(42, 2)]


@pytest.mark.parametrize("first", ["rollback", "commit"])
def test_a_stream_that_the_leader_does_not_know_keeps_its_foreign_keys(stored, first):
    connection = driver.connect(URLS[0])
    connection.execute(INSERT, [1])
    # A copy of the session closes the stream, as a failover does.
    copy.copy(connection._session).close()
    with pytest.raises(driver.OutcomeUnknown) if first == "commit" else contextlib.nullcontext():
        getattr(connection, first)()
    connection.rollback()
    assert connection.execute("PRAGMA foreign_keys").fetchall() == [(0,)]
    assert stored() == []


def test_a_rollback_succeeds_without_the_cluster(proxy):
    connection = driver.connect(proxy.url)
    connection.execute(INSERT, [1])
    fail_once(proxy, "ROLLBACK", "request")
    connection.rollback()
    assert not connection.in_transaction


def test_a_transaction_that_the_server_has_ended_needs_a_rollback_too(stored):
    connection = driver.connect(URLS[0], isolation_level=None)
    connection.execute("BEGIN")
    connection.execute(INSERT, [1])
    for sql in "INSERT OR ROLLBACK INTO t VALUES (1)", "INSERT INTO t VALUES (2)":
        with pytest.raises(driver.IntegrityError):
            connection.execute(sql)
    connection.execute("ROLLBACK")
    assert stored() == []


def test_a_conflict_is_not_retried(stored):
    connection = driver.connect(URLS[0], transaction_mode="deferred")
    connection.execute("SELECT count(*) FROM t")
    with driver.connect(URLS[1]) as other:
        other.execute(INSERT, [1])
    for work in lambda: connection.execute(INSERT, [2]), connection.commit:
        with pytest.raises(driver.OperationalError, match="database is locked"):
            work()
    assert stored() == [1]


def test_an_interrupt_fails_the_transaction(stored, monkeypatch):
    def interrupt(_):
        raise KeyboardInterrupt
    connection = driver.connect(URLS[0])
    connection.execute(INSERT, [1])
    with monkeypatch.context() as patch, pytest.raises(KeyboardInterrupt):
        patch.setattr("http.client.HTTPConnection.getresponse", interrupt)
        connection.execute(INSERT, [2])
    with pytest.raises(driver.OperationalError):
        connection.commit()
    assert stored() == []


# MARK: Connections and timeouts

def test_one_http_connection_is_reused_and_replaced_when_it_was_closed(proxy, stored):
    with driver.connect(proxy.url) as connection:
        connection.executemany(INSERT, [[1], [2], [3]])
        assert len(proxy.connections) == 1
        proxy.close_connections()
    assert stored() == [1, 2, 3]


def test_a_request_times_out(proxy):
    connection = driver.connect(proxy.url, isolation_level=None, request_timeout=1)
    fail_once(proxy, "INSERT", "silence")
    with pytest.raises(driver.OutcomeUnknown, match="timed out"):
        connection.execute(INSERT, [1])


def test_members_that_are_down_or_frozen_are_skipped():
    with socket.socket() as down, socket.create_server(("127.0.0.1", 0)) as frozen:
        down.bind(("127.0.0.1", 0))
        dead = ",".join(f"127.0.0.1:{member.getsockname()[1]}" for member in (down, frozen))
        with pytest.raises(driver.OperationalError) as raised:
            driver.connect(f"http://{dead}", timeout=0.1, connect_timeout=0.2)
        assert raised.value.code == "CONNECTION_FAILED"
        engine = sa.create_engine(f"sqlite+raft://{dead.replace(',', '?fallback=')},{URLS[0][7:]}&connect_timeout=1")
        with engine.connect() as connection:
            assert connection.scalar(sa.select(1)) == 1


# MARK: SQLAlchemy

@pytest.mark.parametrize("url", ["sqlite+raft://", "sqlite+raft://h/name", "sqlite+raft://h?tsl=true", "sqlite+raft://h?timeout=long"])
def test_a_wrong_url_of_an_engine_is_rejected(url):
    with pytest.raises(sa.exc.ArgumentError):
        sa.create_engine(url)


def test_immediate_transactions_of_threads_lose_no_update(stored):
    engine = make_engine(URLS[0], "?transaction_mode=immediate", pool_pre_ping=True)
    barrier = threading.Barrier(4)

    def append(_):
        barrier.wait()
        with engine.begin() as connection:
            connection.exec_driver_sql(INSERT, (connection.exec_driver_sql("SELECT count(*) FROM t").scalar(),))
    with ThreadPoolExecutor(4) as threads:
        list(threads.map(append, range(12)))
    assert stored() == list(range(12))


def test_an_engine_has_foreign_keys_off_until_a_listener_turns_them_on():
    off, on = (make_engine(URLS[0], "?transaction_mode=immediate") for _ in range(2))
    sa.event.listen(on, "connect", lambda connection, _: connection.execute("PRAGMA foreign_keys = ON"))
    with off.begin() as connection:
        connection.exec_driver_sql("CREATE TABLE child (a REFERENCES t (a))")
        connection.exec_driver_sql("INSERT INTO child VALUES (1)")
    with pytest.raises(sa.exc.IntegrityError), on.begin() as connection:
        connection.exec_driver_sql("INSERT INTO child VALUES (2)")


def test_a_pool_works_after_an_unknown_outcome(proxy, stored):
    engine = make_engine(proxy.url, pool_size=1)
    with pytest.raises(sa.exc.DatabaseError) as raised, engine.connect() as connection:
        connection.exec_driver_sql(INSERT, (1,))
        fail_once(proxy, "COMMIT", "response")
        connection.commit()
    assert isinstance(raised.value.orig, driver.OutcomeUnknown)
    with engine.begin() as connection:
        connection.exec_driver_sql(INSERT, (2,))
    assert stored() == [1, 2]


# MARK: Django

@pytest.fixture
def database(proxy):
    if not django.conf.settings.configured:
        django.conf.settings.configure(DEBUG=True, DATABASES={"default": {"ENGINE": "swift_raft_sql.django"}})
        django.setup()
    django.db.connection.settings_dict["NAME"] = proxy.url
    with contextlib.closing(django.db.connection):
        yield django.db.connection


def test_django_commits_nothing_of_a_block_that_hides_a_lost_connection(database, proxy, stored):
    with pytest.raises(django.db.OperationalError), django.db.transaction.atomic():
        database.cursor().execute("INSERT INTO t VALUES (%s)", [1])
        fail_once(proxy, "INSERT", "response")
        for value in 2, 3:
            with contextlib.suppress(django.db.OperationalError):
                database.cursor().execute("INSERT INTO t VALUES (%s)", [value])
    database.cursor().execute("INSERT INTO t VALUES (%s)", [4])
    assert stored() == [4]


def test_django_names_an_unknown_outcome_as_the_cause(database, proxy):
    with pytest.raises(django.db.DatabaseError) as raised, django.db.transaction.atomic():
        database.cursor().execute("INSERT INTO t VALUES (1)")
        fail_once(proxy, "COMMIT", "response")
    assert isinstance(raised.value.__cause__, driver.OutcomeUnknown)


def test_django_runs_no_tests_in_the_real_database(database):
    with pytest.raises(ImproperlyConfigured, match="TEST"):
        database.creation.create_test_db(verbosity=0)
