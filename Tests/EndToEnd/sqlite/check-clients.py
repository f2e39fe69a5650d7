#!/usr/bin/env python3
"""Runs our package for Python, other drivers, applications, and the suites of SQLAlchemy and Django against three real nodes.

usage: check-clients.py [PART[=ARGUMENT]...]    by default, all parts

  guide             `make run SQL=1 KEEP=1`, and the program of the guide
  package=FILTER    the tests of our package, or those that pytest's -k selects
  drivers           our driver, libsql, turso-serverless, SQLAlchemy and Alembic through each member; a restart, and a failover
  tokens            the guide's tokens, through a follower
  tls               our driver, SQLAlchemy and Django with TLS, and with a token or a certificate
  haproxy           with the guide's configuration, writers reach only the leader, also after it is killed
  modules           transactions with FTS5 and R-Tree leave equal states
  bank=300          that many transfers by eight interactive clients, beside whole transactions and a native writer, without an error
  faults=12         such transfers during that many faults: killed and paused leaders, partitions and restarts
  package_faults=6  the same through pools of our package, with lost connections
  libsql_faults=6   the same through connections and pools of libsql
  applications=A,B  optuna, apscheduler and jupyterhub continue after their leader is killed, and after it is frozen
  unlocked=200      with writes that bypass the write lock, the sums stay right; without the check in `apply`, they do not
  sqlalchemy=FILTER SQLAlchemy's suite for dialects, or the tests that pytest's -k selects
  django=A,B        modules of Django's own tests

BINARIES is the directory of raftd and raftctl. The clients are installed from PyPI into CLIENTS, by default .build/sql-clients.
ELECTION is the setting raft.election, which a busy host may need to raise.
SWITCHED is the directory of a raftd with the switches of the mutations, which `Tests/EndToEnd/run -k unlocked` builds.
"""
import collections, contextlib, csv, hashlib, os, pathlib, platform, random, re, shutil, signal, socket, subprocess, sys, time

sys.dont_write_bytecode = True
from cluster import ADDRESSES, BINARIES, ROOT, GatewayCluster
from lib.checks import check
from lib.cluster import wait_until

HERE = pathlib.Path(__file__).resolve().parent / "clients"
CLIENTS = pathlib.Path(os.environ.get("CLIENTS") or ROOT / ".build/sql-clients").resolve()
PYTHON = CLIENTS / "venv/bin/python"
PACKAGE = ROOT / "Plugins/SQLite/Python"
GUIDE = ROOT / "Plugins/SQLite/SQL/Documentation.docc/SQLClients.md"
DJANGO_MODULES = ("transactions,transaction_hooks,get_or_create,basic,bulk_create,delete,update,many_to_many,many_to_one,"
                  "one_to_one,model_inheritance,constraints,introspection,schema")


def install():
    """Installs the clients, and Django's source, which has its tests."""
    requirements, installed = HERE / "requirements.txt", CLIENTS / "installed.txt"
    wanted = f"{requirements.read_text()}{PACKAGE}\n{(PACKAGE / 'pyproject.toml').read_text()}"
    if installed.exists() and installed.read_text() == wanted:
        return
    if platform.machine() != "x86_64" and not shutil.which("cargo"):
        print(f"skipped: PyPI has no wheels of libsql for {platform.machine()}: install Rust, so that pip can build them")
        sys.exit(77)
    print(f"installing the clients into {CLIENTS} (only needed once)", flush=True)
    if subprocess.run([sys.executable, "-c", "import ensurepip"], capture_output=True).returncode:
        subprocess.run([ROOT / "scripts/install-packages.sh", "python3-venv"], check=True)
    subprocess.run([sys.executable, "-m", "venv", "--clear", CLIENTS / "venv"], check=True)
    pip = [PYTHON, "-m", "pip", "--quiet", "--disable-pip-version-check"]
    subprocess.run([*pip, "install", "--requirement", requirements, "--editable", PACKAGE], check=True)
    shutil.rmtree(CLIENTS / "django", ignore_errors=True)
    subprocess.run([*pip, "download", "--no-deps", "--no-binary=django", "--dest", CLIENTS / "django", "--constraint", requirements,
                    "django"], check=True)
    subprocess.run(["tar", "--extract", "--strip-components=1", "--file", *CLIENTS.glob("django/*.tar.gz")],
                   cwd=CLIENTS / "django", check=True)
    installed.write_text(wanted)


if pathlib.Path(sys.prefix) != CLIENTS / "venv":
    install()
    os.execve(PYTHON, [PYTHON, *sys.argv], {**os.environ, "no_proxy": "127.0.0.1", "NO_PROXY": "127.0.0.1",
                                            "PYTHONDONTWRITEBYTECODE": "1"})

import libsql, swift_raft_sql, turso_serverless
from clients import applications as applying, bank as banking, drivers as driving
from clients.lossy import LossyProxy


def guide():
    port = int(next(ADDRESSES).split(":")[1]) + 200
    variables = {**os.environ, "SQL": "1", "KEEP": "1", "WRITES": "5", "PORT": str(port), "BINARIES": str(BINARIES)}
    demo = subprocess.run([ROOT / "scripts/run-demo.sh"], env=variables, stdout=subprocess.PIPE, text=True)
    check("make run SQL=1 KEEP=1 works", demo.returncode == 0, demo.stdout)
    processes, directory = re.search(r"To stop it: kill (.*); rm -rf (.*)", demo.stdout).groups()
    try:
        program, settings = re.findall(r"```python\n(.*?)```", GUIDE.read_text().replace(":8081", f":{port + 1}"), re.DOTALL)
        ran = subprocess.run([PYTHON, "-c", program], capture_output=True, text=True)
        check("the guide's program moves the money", ran.stdout == "90 10\n", ran.stdout + ran.stderr)
        settings += ("import django.conf, django.db\ndjango.conf.settings.configure(DATABASES=DATABASES)\n"
                     "print(*django.db.connection.cursor().execute('SELECT sum(balance) FROM account').fetchone())")
        ran = subprocess.run([PYTHON, "-c", settings], capture_output=True, text=True)
        check("Django connects with the guide's settings", ran.stdout == "100\n", ran.stdout + ran.stderr)
    finally:
        for process in processes.split():
            os.kill(int(process), signal.SIGKILL)
        shutil.rmtree(directory, ignore_errors=True)


def package(selection=""):
    with GatewayCluster() as cluster:
        leader = cluster.leader()
        output = run_suite(cluster, ["-m", "pytest", "-q", "--timeout=120", "--tb=short", "-p", "no:cacheprovider", "-k", selection,
                                     "test_package.py"], HERE,
                           {"GATEWAYS": f"{cluster.urls[leader % 3 + 1]} {cluster.urls[leader]}", "PYTHONPATH": str(HERE.parents[1])})
        summary = output.splitlines()[-1]
        check(f"the package's tests pass: {summary}", " passed" in summary and not re.search("failed|error", summary), output)


def drivers():
    with GatewayCluster() as cluster:
        for node in cluster.nodes:
            print(f"through node {node}; node {cluster.leader()} leads")
            driving.check_all(cluster.urls[node], cluster.urls[node % 3 + 1])
        idle = [driver.connect(url) for driver in (swift_raft_sql, libsql, turso_serverless) for url in cluster.urls.values()]
        cluster.must("sql", "CREATE TABLE t (a)")
        for connection in idle:
            connection.execute("INSERT INTO t VALUES (1)")
            connection.commit()
        for node in cluster.nodes:
            cluster.kill(node)
        cluster.form()
        counts = [connection.execute("SELECT count(*) FROM t").fetchall() for connection in idle]
        check("idle connections survive a restart of all nodes", counts == [[(9,)]] * 9, counts)

        def fail_over():
            cluster.kill(leader)
            cluster.leader()
            cluster.start(leader)
            cluster.wait_for_gateways()
        for dialect in driving.DIALECTS:
            leader = cluster.leader()
            driving.check_failover(cluster.urls[leader % 3 + 1], dialect, fail_over)
        cluster.verify()


def tokens():
    with GatewayCluster() as cluster:
        script = re.search(r"```sh\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
        writer, reader = (subprocess.check_output(["sh", "-c", script.replace("write", role) + "echo $TOKEN"], cwd=cluster.directory,
                                                  text=True).strip() for role in ("write", "read"))
        cluster.token = writer
        cluster.gateway_settings = {"defaultRole": "none", "tokens": f"{cluster.directory}/tokens"}
        for node in cluster.nodes:
            cluster.stop(node)
        cluster.form()
        cluster.must("sql", "CREATE TABLE t (a)")

        def insert(driver, token):
            connection = driver.connect(cluster.urls[cluster.leader() % 3 + 1], auth_token=token)
            connection.execute("INSERT INTO t VALUES (1)")
            connection.commit()
        for driver in swift_raft_sql, libsql, turso_serverless:
            errors = [driving.error_of(lambda: insert(driver, token)) for token in (writer, reader, "wrong", "")]
            check(f"{driver.__name__}: a relayed transaction has the role of its token",
                  errors[0] == "" and "role write" in errors[1] and "401" in errors[2] and "401" in errors[3], errors)


def tls():
    import django.conf, django.db, sqlalchemy
    with GatewayCluster() as cluster:
        files = cluster.directory / "certificates"
        subprocess.run([ROOT / "scripts/make-certificates.sh", "--cluster", "check", "--hosts", "127.0.0.1", "--directory", files],
                       check=True, capture_output=True)
        (files / "tokens").write_text(f"write {hashlib.sha256(b'secret').hexdigest()}")
        authorities = f"{files}/authorities.pem"
        cluster.gateway_settings = {
            "defaultRole": "none", "tokens": f"{files}/tokens", "roles": {"client that may read": "read"},
            "tls": {"certificate": f"{files}/member-1.pem", "key": f"{files}/member-1.key", "authorities": authorities,
                    "clientCertificates": "optional"}}
        cluster.stop(1)
        cluster.start(1)
        address = cluster.gateways[1]
        with sqlalchemy.create_engine(f"sqlite+raft://:secret@{address}?tls=true&ca_file={authorities}").begin() as connection:
            connection.exec_driver_sql("CREATE TABLE t (a)")
            connection.exec_driver_sql("INSERT INTO t VALUES (1)")
        django.conf.settings.configure(DATABASES={"default": {
            "ENGINE": "swift_raft_sql.django", "NAME": f"https://{address}", "PASSWORD": "secret", "OPTIONS": {"ca_file": authorities}}})
        django.setup()
        django.db.connection.cursor().execute("INSERT INTO t VALUES (2)")
        reader = swift_raft_sql.connect(f"https://{address}", ca_file=authorities, cert_file=files / "client-read.pem",
                                        key_file=files / "client-read.key")
        check("tokens write, and a certificate reads", reader.execute("SELECT sum(a) FROM t").fetchall() == [(3,)])
        for what, url, options in (("an unknown authority", address, {}),
                                   ("another host's certificate", address.replace("127.0.0.1", "localhost"), {"ca_file": authorities})):
            error = driving.error_of(lambda: swift_raft_sql.connect(f"https://{url}", auth_token="secret", **options))
            check(f"{what} is rejected", "CERTIFICATE_VERIFY_FAILED" in error, error)


def haproxy():
    program = pathlib.Path(shutil.which("haproxy") or "/usr/sbin/haproxy")
    if not program.exists():
        subprocess.run([ROOT / "scripts/install-packages.sh", "haproxy"], check=True)
    with GatewayCluster() as cluster, contextlib.ExitStack() as stack:
        addresses = {0: next(ADDRESSES), **cluster.gateways}
        settings = re.search(r"```haproxy\n(.*?)```", GUIDE.read_text(), re.DOTALL)[1]
        settings = re.sub(r"127.0.0.1:808(\d)", lambda found: addresses[int(found[1])], settings)
        file, statistics = cluster.directory / "haproxy.cfg", cluster.directory / "haproxy.sock"
        file.write_text(f"global\n    stats socket {statistics}\n{settings}")
        log = stack.enter_context(open(cluster.directory / "haproxy.log", "w"))
        stack.callback(subprocess.Popen([program, "-f", file], stderr=log).kill)
        wait_until("HAProxy has started", statistics.exists)

        def servers():
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(statistics))
                connection.sendall(b"show stat\n")
                return [row for row in csv.DictReader(connection.makefile()) if row["svname"].startswith("node")]

        def responses():
            return collections.Counter({(row["# pxname"], row["svname"]): int(row["hrsp_2xx"]) for row in servers()})

        def check_routing():
            leader = f"node{cluster.leader()}"
            wait_until(f"only {leader} passes the health check", lambda: [leader] == [
                row["svname"] for row in servers() if row["# pxname"] == "leader" and row["status"].startswith("UP")])
            # Requests that were routed earlier complete first.
            progress = accounts.progress.copy()
            wait_until("each thread of the pool commits", lambda: len(accounts.progress - progress) == 2)
            accounts.wait_for_transfers()
            before = responses()
            accounts.wait_for_transfers()
            served = responses() - before
            check(f"writers commit, and reach only the leader {leader}", set(served) == {("leader", leader)}, served)

        accounts = banking.Bank([f"http://{addresses[0]}"])
        with accounts.running(cluster, ["IMMEDIATE"] * 2), accounts.tellers(["package-immediate"], accounts.urls):
            check_routing()
            print("kill the leader", flush=True)
            cluster.kill(killed := cluster.leader())
            check_routing()
            cluster.start(killed)
            cluster.wait_for_gateways()
            check_routing()
        accounts.verify()
        cluster.verify()


def modules():
    with GatewayCluster() as cluster:
        cluster.must("sql", "CREATE VIRTUAL TABLE search USING fts5(body); CREATE VIRTUAL TABLE box USING rtree(id, low, high)")
        connections = [turso_serverless.connect(url, isolation_level=None) for url in cluster.urls.values()]
        rows = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 40)"
        writes = [f"{rows} INSERT INTO search SELECT 'word ' || hex(randomblob(3)) FROM n",
                  f"{rows} INSERT INTO box SELECT NULL, random() % 99, 100 + i FROM n",
                  "DELETE FROM search WHERE rowid % 7 = abs(random() % 7)", "DELETE FROM box WHERE id % 7 = abs(random() % 7)"]
        summary = "SELECT (SELECT count(*) || ' ' || max(body) FROM search('word')), (SELECT total(low) FROM box WHERE high > 0)"
        committed = connections[0].execute(summary).fetchall()
        for number in range(30):
            connection = connections[number % 3]
            connection.execute("BEGIN IMMEDIATE")
            for _ in range(3):
                connection.execute("SAVEPOINT step")
                connection.execute(random.choice(writes))
                connection.execute(random.choice([summary, "RELEASE step", "ROLLBACK TO step"]))
            if number % 4 == 3:
                connection.rollback()
            else:
                committed = connection.execute(summary).fetchall()
                connection.commit()
            if (stored := connection.execute(summary).fetchall()) != committed:
                check("a transaction stores what it has shown", False, f"{stored} instead of {committed}")
        cluster.must("sql", "INSERT INTO search (search) VALUES ('integrity-check')")
        check("the R-Tree is intact", cluster.rows("SELECT rtreecheck('box')") == [["ok"]])
        cluster.verify()


def bank(transfers=300):
    with GatewayCluster() as cluster:
        accounts = banking.Bank(list(cluster.urls.values()))
        with accounts.running(cluster, ["IMMEDIATE"] * 8):
            wait_until("the transfers are done", lambda: accounts.count_interactive() >= int(transfers) or accounts.errors, 300)
        accounts.verify()
        check("no client has seen a conflict or another error", not accounts.errors)
        cluster.verify()


class MutatedCluster(GatewayCluster):
    def __init__(self, **mutations):
        super().__init__()
        self.mutations = mutations
        self.programs = self.directory / "programs"
        self.programs.mkdir()
        (self.programs / "raftd").symlink_to(pathlib.Path(os.environ.get("SWITCHED") or ROOT / ".build/switched/debug").resolve() / "raftd")
        (self.programs / "raftctl").symlink_to(BINARIES / "raftctl")


def unlocked(transfers=200):
    def run(**mutations):
        with MutatedCluster(ENGINE_MUTATION="admitWhileLocked", **mutations) as cluster:
            accounts = banking.Bank(list(cluster.urls.values()), accounts=3)
            with accounts.running(cluster, ["IMMEDIATE"] * 8, native_node=cluster.leader(), whole_clients=0):
                wait_until("the transfers are done", lambda: len(accounts.acknowledged) >= int(transfers), 300)
            try:
                accounts.verify()
            except SystemExit as failure:
                return accounts, str(failure)
            return accounts, None

    accounts, failure = run()
    check("without the lock, the sums stay right", not failure, failure)
    check("commits have conflicted", any(error.startswith("COMMIT: ") for error in accounts.errors))
    _, failure = run(SKIP_BASE_CHECK="1")
    check("without the check in apply too, updates are lost", "each balance follows" in (failure or ""), failure)


def inject_faults(cluster, count, wait_for_progress):
    def restart(nodes, how):
        for node in nodes:
            cluster.stop(node, how)
        if len(nodes) == 1:
            wait_for_progress(everywhere=False)
        for node in nodes:
            cluster.start(node)

    def isolate(node):
        cluster.cut = {link for other in cluster.nodes for link in ((node, other), (other, node))}
        time.sleep(random.uniform(3, 6))
        cluster.cut = set()

    def pause(node):
        cluster.processes[node].send_signal(signal.SIGSTOP)
        time.sleep(random.uniform(3, 6))
        cluster.processes[node].send_signal(signal.SIGCONT)

    kinds = [("kill the leader", lambda leader: restart([leader], signal.SIGKILL)),
             ("isolate the leader", isolate),
             ("restart the leader", lambda leader: restart([leader], signal.SIGTERM)),
             ("pause the leader", pause),
             ("isolate a follower", lambda leader: isolate(leader % 3 + 1)),
             ("kill all nodes", lambda _: restart([1, 2, 3], signal.SIGKILL))]
    for number in range(int(count)):
        wait_for_progress(everywhere=True)
        name, inject = kinds[number % len(kinds)]
        print(name, flush=True)
        inject(cluster.leader())
        cluster.wait_for_gateways()
    wait_for_progress(everywhere=True)


def faults(count=12):
    with GatewayCluster(partitions=True) as cluster:
        accounts = banking.Bank(list(cluster.urls.values()))
        with accounts.running(cluster, ["IMMEDIATE"] * 6 + ["DEFERRED"] * 2, whole_clients=6):
            inject_faults(cluster, count, lambda everywhere: accounts.wait_for_transfers())
        accounts.verify()
        cluster.verify()


def check_tellers(kinds, threads, count):
    """Runs each kind of teller at each member, through proxies that lose connections, during faults."""
    with GatewayCluster(partitions=True) as cluster, contextlib.ExitStack() as stack:
        accounts = banking.Bank(list(cluster.urls.values()))
        lost = []

        def choose_fault(body):
            # A lost commit is the hardest case. Most other losses leave the write lock to its timeout, which is slow.
            if random.random() < (0.06 if "COMMIT" in body else 0.004):
                lost.append(body)
                return random.choice(["request", "response", "response", "502"])

        def wait_for_progress(everywhere):
            before = accounts.progress.copy()
            accounts.wait_for_transfers()
            if everywhere:
                wait_until("each connection or pool commits again", lambda: len(accounts.progress - before) == threads, 180)

        urls = [stack.enter_context(LossyProxy(url, choose_fault)).url for url in cluster.urls.values()]
        with accounts.running(cluster, []), accounts.tellers(kinds, urls):
            inject_faults(cluster, count, wait_for_progress)
            wait_until("ten connections are lost", lambda: len(lost) >= 10, 300)
        print(f"the proxies have lost {len(lost)} connections")
        accounts.verify()
        cluster.verify()


def package_faults(count=6):
    check_tellers(["package", "package-immediate"], threads=12, count=count)


def libsql_faults(count=6):
    check_tellers(["libsql", "libsql-pool"], threads=6, count=count)


def applications(names="optuna,apscheduler,jupyterhub"):
    for name in names.split(","):
        with GatewayCluster() as cluster:
            @contextlib.contextmanager
            def killed():
                print(f"{name}: kill the leader", flush=True)
                cluster.kill(leader := cluster.leader())
                yield
                cluster.start(leader)
                cluster.wait_for_gateways()

            @contextlib.contextmanager
            def frozen():
                print(f"{name}: freeze the leader", flush=True)
                process = cluster.processes[cluster.leader()]
                process.send_signal(signal.SIGSTOP)
                yield
                process.send_signal(signal.SIGCONT)

            # The application begins at the leader, so it loses its own member too.
            leader = cluster.leader()
            others = ",".join(address for node, address in cluster.gateways.items() if node != leader)
            url = f"sqlite+raft://{cluster.gateways[leader]}?fallback={others}&request_timeout=20"
            getattr(applying, name)(url, [killed, frozen], cluster=cluster, address=next(ADDRESSES))
            cluster.verify()


def run_suite(cluster, command, directory, variables={}):
    """Runs a test suite, and returns its output, which is also kept beside the logs of the nodes."""
    with open(cluster.directory / "suite.log", "w") as log:
        subprocess.run([PYTHON, *command], cwd=directory, env={**os.environ, **variables}, stdout=log, stderr=log)
    return (cluster.directory / "suite.log").read_text()


def sqlalchemy(selection=""):
    with GatewayCluster() as cluster:
        suite = shutil.copytree(HERE / "dialect_suite", cluster.directory / "suite")
        url = cluster.urls[cluster.leader()].replace("http", "sqlite+raft")
        output = run_suite(cluster, ["-m", "pytest", "-q", "--timeout=120", "--assert=plain", "--tb=line", "-rfE", f"--dburi={url}",
                                     "-k", selection, "test_suite.py"], suite, {"COLUMNS": "400"})
        check(f"SQLAlchemy's suite has run: {output.splitlines()[-1]}", " passed" in output.splitlines()[-1])
        # The name of each class ends with the dialect and the version of SQLite.
        failed = re.findall(r"(?m)^(?:FAILED|ERROR) test_suite.py::([^_]+)_[^:]*(::.*?)(?: - (.*))?$", output)
        expected = (suite / "expected-failures.txt").read_text().splitlines()
        unexpected = [f"{group}{test}: {reason}" for group, test, reason in failed if group + test not in expected]
        total = len(re.findall(r"(?m)^(?:FAILED|ERROR) ", output))
        check("only tests fail that fail on libSQL's server too", not unexpected and len(failed) == total, "\n".join(unexpected))
        cluster.verify()


def django(names=DJANGO_MODULES):
    with GatewayCluster() as cluster:
        url = cluster.urls[cluster.leader() % 3 + 1]
        databases = {"default": {"ENGINE": "swift_raft_sql.django", "NAME": url, "TEST": {"NAME": url}},
                     "other": {"ENGINE": "django.db.backends.sqlite3"}}
        (cluster.directory / "remote.py").write_text(
            f"DATABASES = {databases}\nSECRET_KEY = 'unused'\nUSE_TZ = False\nDEFAULT_AUTO_FIELD = 'django.db.models.AutoField'\n"
            "PASSWORD_HASHERS = ['django.contrib.auth.hashers.MD5PasswordHasher']\n")
        output = run_suite(cluster, ["runtests.py", "--settings=remote", "--parallel=1", "--noinput", *names.split(",")],
                           CLIENTS / "django/tests", {"PYTHONPATH": str(cluster.directory)})
        summary = re.search(r"(?m)^(Ran [1-9]\d* tests?).*\n\n(.*)", output)
        check("Django's tests have run", summary, output[-2000:])
        print(*summary.groups())
        failures = output[:summary.start()].split("=" * 70 + "\n")[1:]
        expected = r"no such function: (django_\w+|(?i:regexp))"
        unexpected = [failure.splitlines()[0] for failure in failures if not re.search(expected, failure)]
        check("only tests fail that need a function in Python", not unexpected, "\n".join(unexpected))
        cluster.verify()


PARTS = {part.__name__: part for part in (guide, package, drivers, tokens, tls, haproxy, modules, bank, unlocked, faults,
                                          package_faults, libsql_faults, applications, sqlalchemy, django)}
for name, *argument in [part.split("=", 1) for part in sys.argv[1:] or PARTS]:
    if name not in PARTS:
        sys.exit(__doc__)
    print(f"== {name}", flush=True)
    start = time.monotonic()
    PARTS[name](*argument)
    print(f"{name} took {time.monotonic() - start:.0f} s")
