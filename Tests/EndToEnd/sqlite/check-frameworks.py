#!/usr/bin/env python3
"""Gives the SQL of Django's and Alembic's migrations to three nodes and to plain SQLite, and compares all rows.

The tables have rows, so each rebuild of a table could lose some. At the end, the dump of the plain database and its file
each become a new cluster. BINARIES is the directory of raftd and raftctl.
"""
import io, json, os, sqlite3, subprocess, sys, tempfile

sys.dont_write_bytecode = True
from cluster import ROOT, SQLCluster
from lib.checks import check

try:
    import alembic, django
except ImportError:
    if os.environ.get("INSTALLED"):
        raise
    subprocess.run([ROOT / "scripts/install-packages.sh", "python3-django", "python3-alembic"], check=True)
    os.execve("/usr/bin/python3", ["/usr/bin/python3", *sys.argv], {**os.environ, "INSTALLED": "1"})


def django_scripts(path):
    """Yields what `manage.py sqlmigrate` prints for Django's own applications."""
    from django.conf import settings
    from django.core.management import call_command
    from django.db import connection
    from django.db.migrations.executor import MigrationExecutor
    names = ["contenttypes", "auth", "admin", "sessions", "sites", "redirects", "flatpages"]
    settings.configure(INSTALLED_APPS=[f"django.contrib.{name}" for name in names], SECRET_KEY="unused",
                       DATABASES={"default": {"ENGINE": "django.db.backends.sqlite3", "NAME": path}})
    django.setup()
    executor = MigrationExecutor(connection)
    plan = [step for step, _ in executor.migration_plan(executor.loader.graph.leaf_nodes())]
    # All first migrations go first, so that the later ones meet tables with children.
    for step in sorted(plan, key=lambda step: not step.name.startswith("0001")):
        text = io.StringIO()
        call_command("sqlmigrate", step.app_label, step.name, stdout=text, stderr=io.StringIO(), skip_checks=True)
        yield f"Django {step}", text.getvalue()


def alembic_scripts():
    """Yields what `alembic upgrade --sql` prints for changes of a table whose children are deleted with their parent."""
    import sqlalchemy as sa
    from alembic.migration import MigrationContext
    from alembic.operations import Operations

    def owner(*columns):
        return [sa.Column("id", sa.Integer, primary_key=True), *columns]

    def create(op):
        op.create_table("owner", *owner(sa.Column("name", sa.String(20)), sa.Column("age", sa.Integer)))
        for name, action in ("pet", "CASCADE"), ("car", "SET NULL"), ("house", "RESTRICT"):
            op.create_table(name, *owner(sa.Column("owner", sa.Integer, sa.ForeignKey("owner.id", ondelete=action))))

    def alter(op):
        old = sa.Table("owner", sa.MetaData(), *owner(sa.Column("name", sa.String(20)), sa.Column("age", sa.Integer)))
        with op.batch_alter_table("owner", copy_from=old) as batch:
            batch.alter_column("name", nullable=False, type_=sa.Text)
            batch.drop_column("age")
            batch.create_unique_constraint("one_name", ["name"])

    def extend(op):
        op.add_column("pet", sa.Column("kind", sa.Text, server_default="cat", nullable=False))
        op.create_index("by_kind", "pet", ["kind"])
        op.rename_table("owner", "person")
        op.drop_table("house")

    for step in create, alter, extend:
        text = io.StringIO()
        context = MigrationContext.configure(dialect_name="sqlite", opts={"as_sql": True, "output_buffer": text})
        step(Operations(context))
        yield f"Alembic {step.__name__}", text.getvalue()


def tables(plain):
    return [name for name, in plain.execute("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name")]


def filling(plain):
    """Returns a script that gives each empty table the rows 1 to 3. So each key refers to a row."""
    lines = []
    for table in tables(plain):
        if table != "sqlite_sequence" and not plain.execute(f'SELECT 1 FROM "{table}"').fetchone():
            count = len(plain.execute(f'PRAGMA table_info("{table}")').fetchall())
            lines += [f'INSERT INTO "{table}" VALUES ({", ".join([str(row)] * count)});' for row in (1, 2, 3)]
    return "PRAGMA foreign_keys = OFF;" + "".join(lines)


def run(cluster, script):
    with tempfile.NamedTemporaryFile("w") as file:
        file.write(script)
        file.flush()
        cluster.must("sql", "--file", file.name)


def compare(what, cluster, plain):
    schema = "SELECT type, name, tbl_name FROM sqlite_master WHERE name <> 'sqlite_raft' ORDER BY name"
    queries = [schema] + [f'SELECT * FROM "{table}" ORDER BY 1' for table in tables(plain)]
    found = [result["rows"] for result in json.loads(cluster.must("sql", "--output=json", ";".join(queries)))["results"]]
    expected = [[list(row) for row in plain.execute(query)] for query in queries]
    check(f"{what}: {sum(map(len, expected[1:]))} equal rows", found == expected, f"{found} instead of {expected}")


with tempfile.TemporaryDirectory() as folder:
    path = f"{folder}/plain.db"
    plain = sqlite3.connect(path, isolation_level=None)
    with SQLCluster() as cluster:
        for scripts in django_scripts(path), alembic_scripts():
            for name, script in scripts:
                plain.executescript(script)
                run(cluster, script)
                compare(name, cluster, plain)
                rows = filling(plain)
                plain.executescript(rows)
                run(cluster, rows)
        cluster.must("verify")
    with SQLCluster() as cluster:
        # Unlike sqlite3's, Python's dump lacks this pragma, although it fills children before it creates their parents.
        run(cluster, "\n".join(["PRAGMA foreign_keys = OFF;", *plain.iterdump()]))
        compare("the dump", cluster, plain)
    with SQLCluster(restoring=path) as cluster:
        compare("the file", cluster, plain)
        cluster.must("verify")
