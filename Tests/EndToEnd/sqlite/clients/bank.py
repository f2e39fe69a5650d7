"""Clients that move money by reading, computing and writing, and record each transfer in the same transaction."""
import collections, contextlib, itertools, json, pathlib, random, re, subprocess, sys, threading, time

import turso_serverless as driver

from clients import hrana
from lib.checks import check
from lib.cluster import background, wait_until

BALANCE = 1000
# The errors of a COMMIT that promise that nothing has changed.
REJECTED = re.compile("database is locked|rolled back")


class Bank:
    def __init__(self, urls, accounts=100):
        self.urls = urls
        self.accounts = accounts
        self.acknowledged = {}  # The row id of each committed transfer, by its tag.
        self.rejected = set()
        self.errors = []
        self.totals = []  # The sums that read-only transactions have seen.
        self.crashes = []
        self.progress = collections.Counter()  # The number of committed transfers of each thread of a teller.
        self.connect(0).executescript(f"""
            CREATE TABLE account (id INTEGER PRIMARY KEY, balance INT);
            CREATE TABLE transfer (id INTEGER PRIMARY KEY, tag TEXT, payer INT, payee INT, amount INT);
            WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {accounts})
            INSERT INTO account SELECT i, {BALANCE} FROM n;
            INSERT INTO transfer VALUES (0, 'first', 1, 1, 0)""")

    def connect(self, number):
        return driver.connect(self.urls[number % len(self.urls)], isolation_level=None)

    def transfer(self, connection, tag, mode):
        (payer, payee), amount = random.sample(range(1, self.accounts + 1), 2), random.randint(1, 9)
        is_committing = False
        try:
            connection.execute(f"BEGIN {mode}")
            balances = [connection.execute("SELECT balance FROM account WHERE id = ?", [id]).fetchone()[0] for id in (payer, payee)]
            connection.execute("UPDATE account SET balance = ? WHERE id = ?", [balances[0] - amount, payer])
            connection.execute("UPDATE account SET balance = ? WHERE id = ?", [balances[1] + amount, payee])
            row = connection.execute("INSERT INTO transfer VALUES (NULL, ?, ?, ?, ?) RETURNING id", [tag, payer, payee, amount]).fetchone()
            is_committing = True
            connection.execute("COMMIT")
            self.acknowledged[tag] = row[0]
        except driver.Error as error:
            self.errors.append(("COMMIT: " if is_committing else "") + re.sub(r"\d+", "N", str(error))[:100])
            if not is_committing or REJECTED.search(str(error)):
                self.rejected.add(tag)
            self.recover(connection)

    def transfer_whole(self, stream, tag):
        """Makes a transfer in one request. One in ten violates a constraint after its writes, and must leave none of them."""
        (payer, payee), amount = random.sample(range(1, self.accounts + 1), 2), random.randint(1, 9)
        must_fail = random.random() < 0.1
        try:
            (last_row,), _, (total,), _, (row,), *_ = stream.batch(
                "SELECT max(id) FROM transfer",
                f"UPDATE account SET balance = balance - {amount} WHERE id = {payer}",
                "SELECT sum(balance) FROM account",
                f"UPDATE account SET balance = balance + {amount} WHERE id = {payee}",
                f"INSERT INTO transfer VALUES (NULL, '{tag}', {payer}, {payee}, {amount}) RETURNING id",
                *["INSERT INTO transfer (id) VALUES (0)"] * must_fail)
            assert not must_fail, f"{tag} has committed a duplicate key"
            assert int(row) == int(last_row) + 1, f"{tag} has read the last row {last_row}, but inserted {row}"
            assert int(total) == self.accounts * BALANCE - amount, f"{tag} has read the total {total} after it took {amount}"
            self.acknowledged[tag] = int(row)
        except hrana.Failure as error:
            # Only the code counts, not the step: a batch that runs as one command reports an unknown outcome at BEGIN.
            if must_fail or error.code != "OUTCOME_UNKNOWN":
                self.rejected.add(tag)
            if not (must_fail and error.code == "SQLITE_CONSTRAINT"):
                self.errors.append("whole: " + re.sub(r"\d+", "N", str(error))[:100])
        time.sleep(random.uniform(0, 0.1))

    def audit(self, connection):
        try:
            connection.execute("BEGIN")
            halves = [connection.execute("SELECT sum(balance) FROM account WHERE id % 2 = ?", [half]).fetchone()[0] for half in (0, 1)]
            connection.execute("COMMIT")
            self.totals.append(sum(halves))
        except driver.Error as error:
            self.errors.append("audit: " + re.sub(r"\d+", "N", str(error))[:100])
            self.recover(connection)
        time.sleep(0.1)

    def recover(self, connection):
        with contextlib.suppress(driver.Error):
            connection.rollback()
        time.sleep(0.1)

    def transfer_natively(self, cluster, number, node):
        """Makes a transfer as one command of the native protocol.

        Its row id is negative. So it changes no result of a concurrent transaction's writes, whose digest would notice.
        """
        tag = f"native/{number}"
        payer, payee = random.sample(range(1, self.accounts + 1), 2)
        ran = cluster.raftctl("sql", f"""
            UPDATE account SET balance = balance + iif(id = {payer}, -1, 1) WHERE id IN ({payer}, {payee});
            INSERT INTO transfer VALUES ({-1 - number}, '{tag}', {payer}, {payee}, 1) RETURNING id""", on=node)
        if ran.returncode == 0:
            self.acknowledged[tag] = int(ran.stdout.split()[-1])
        else:
            self.errors.append("native: " + re.sub(r"\d+", "N", ran.stderr.strip())[:100])
        time.sleep(0.1)

    @contextlib.contextmanager
    def tellers(self, kinds, urls):
        """Runs teller.py with each kind of client at each URL."""
        def record(teller):
            for outcome in map(json.loads, teller.stdout):
                if "row" in outcome:
                    self.acknowledged[outcome["tag"]] = outcome["row"]
                    self.progress[outcome["tag"].split("/")[0]] += 1
                elif outcome["rejected"]:
                    self.rejected.add(outcome["tag"])
                if "error" in outcome:
                    self.errors.append(re.sub(r"\d+", "N", outcome["error"].splitlines()[0])[:170])

        program = pathlib.Path(__file__).with_name("teller.py")
        tellers = [subprocess.Popen([sys.executable, program, kind, f"{kind}{number}", url, str(self.accounts)],
                                    stdin=subprocess.PIPE, stdout=subprocess.PIPE)
                   for number, (kind, url) in enumerate(itertools.product(kinds, urls))]
        threads = [background(record, teller) for teller in tellers]
        try:
            yield
            for teller in tellers:
                teller.stdin.close()
            for thread in threads:
                thread.join(120)
            check("no teller hangs or crashes", all(teller.wait(10) == 0 for teller in tellers))
        finally:
            for teller in tellers:
                teller.kill()

    @contextlib.contextmanager
    def running(self, cluster, modes, native_node=None, whole_clients=3):
        """Runs an interactive client for each mode of BEGIN, clients with whole transactions, a native writer and an auditor."""
        stop = threading.Event()

        def repeat(work):
            try:
                for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count()):
                    work(number)
            except Exception as error:
                self.crashes.append(repr(error))

        def client(id, mode):
            connection = self.connect(id)
            repeat(lambda number: self.transfer(connection, f"{id}/{number}", mode))

        def whole_client(id):
            stream = hrana.Stream(self.urls[id % len(self.urls)])
            repeat(lambda number: self.transfer_whole(stream, f"whole/{id}/{number}"))

        auditor = self.connect(1)
        threads = [background(client, id, mode) for id, mode in enumerate(modes)]
        threads += [background(whole_client, id) for id in range(whole_clients)]
        threads.append(background(repeat, lambda _: self.audit(auditor)))
        threads.append(background(repeat, lambda number: self.transfer_natively(cluster, number, native_node)))
        yield
        stop.set()
        for thread in threads:
            thread.join(90)
        check("no client hangs or crashes", not self.crashes and not any(t.is_alive() for t in threads), self.crashes)
        if whole_clients:
            check("each client has committed whole transactions", all(self.count(f"whole/{id}/") for id in range(whole_clients)))

    def count(self, prefix):
        return sum(tag.startswith(prefix) for tag in list(self.acknowledged))

    def count_interactive(self):
        return sum(not tag.startswith(("whole", "native")) for tag in list(self.acknowledged))

    def wait_for_transfers(self):
        interactive, whole = self.count_interactive() + 15, self.count("whole") + 3
        wait_until("interactive and whole transactions are committed again",
                   lambda: self.crashes or self.count_interactive() >= interactive and self.count("whole") >= whole)

    def verify(self):
        connection = self.connect(0)
        connection.execute("BEGIN")
        transfers = connection.execute("SELECT tag, id, payer, payee, amount FROM transfer").fetchall()
        balances = dict(connection.execute("SELECT id, balance FROM account").fetchall())
        connection.execute("COMMIT")
        native = self.count("native")
        print(f"{len(self.acknowledged)} transfers were acknowledged, {native} of them native and {self.count('whole')} whole; "
              f"{len(self.totals)} audits")
        for error, count in collections.Counter(self.errors).most_common():
            print(f"{count:6} × {error}")
        stored = {tag: id for tag, id, *_ in transfers}
        expected = dict.fromkeys(range(1, self.accounts + 1), BALANCE)
        for _, _, payer, payee, amount in transfers:
            expected[payer] -= amount
            expected[payee] += amount
        check("each balance follows from the transfers", balances == expected, balances.items() - expected.items())
        check("no transfer is stored twice", len(stored) == len(transfers))
        lost = self.acknowledged.items() - stored.items()
        check("each acknowledged transfer is stored, with the row id that its client saw", not lost, lost)
        check("no rejected transfer is stored", not self.rejected & stored.keys(), self.rejected & stored.keys())
        check("readers saw only whole transactions", set(self.totals) == {self.accounts * BALANCE}, set(self.totals))
        check("native and interactive writers made progress", native and self.count_interactive())
