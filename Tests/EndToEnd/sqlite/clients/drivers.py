"""Checks of what applications do with our driver and the unchanged ones, with SQLAlchemy's ORM and with Alembic."""
import time

import libsql, sqlalchemy as sa, swift_raft_sql, turso_serverless
from alembic.autogenerate import compare_metadata
from alembic.migration import MigrationContext
from alembic.operations import Operations
from sqlalchemy import orm

from lib.checks import check, expect

DIALECTS = ["sqlite+raft", "sqlite+libsql"]


def error_of(work):
    """Returns the text of the error that `work` raises. The drivers have no common class of errors."""
    try:
        work()
    except Exception as error:
        return str(error)
    return ""


def check_driver(driver, url, other_url):
    name = driver.__name__
    writer, reader = driver.connect(url), driver.connect(other_url)

    def count(connection):
        return connection.execute("SELECT count(*) FROM t").fetchall()[0][0]

    writer.execute("CREATE TABLE t (id INTEGER PRIMARY KEY, v UNIQUE)")
    writer.commit()
    expect(f"{name}: an insert has its row id", writer.execute("INSERT INTO t (v) VALUES (?)", ("x",)).lastrowid, 1)
    expect(f"{name}: only the writer sees its row", (count(writer), count(reader)), (1, 0))
    writer.rollback()
    expect(f"{name}: a rollback removes the row", count(writer), 0)

    values = [2**30 if driver is libsql else 2**62 + 1, 0.1, "ä\U0001f600", b"\0\xff", None]  # libsql sends large integers as floats.
    writer.executemany("INSERT INTO t (v) VALUES (?)", [(value,) for value in values])
    writer.commit()
    expect(f"{name}: values are kept", [v for v, in reader.execute("SELECT v FROM t ORDER BY id").fetchall()], values)

    writer.execute("INSERT INTO t (v) VALUES (7)")
    error = error_of(lambda: writer.execute("INSERT INTO t (v) VALUES (8), (7)"))
    writer.commit()
    check(f"{name}: a transaction goes on after an error", "UNIQUE constraint failed" in error and count(reader) == 6, error)

    for value in "random()", "strftime('%s.%f', 'now')":
        shown = writer.execute(f"INSERT INTO t (v) VALUES ({value}) RETURNING v").fetchall()
        time.sleep(0.01)  # The commit has another time.
        writer.commit()
        stored = reader.execute("SELECT v FROM t ORDER BY id DESC LIMIT 1").fetchall()
        expect(f"{name}: {value} is stored as it was shown", stored, shown)
    writer.execute("DROP TABLE t")
    writer.commit()


class Base(orm.DeclarativeBase):
    pass


class Owner(Base):
    __tablename__ = "owner"
    id = sa.Column(sa.Integer, primary_key=True)
    name = sa.Column(sa.String)
    pets = orm.relationship("Pet")


class Pet(Base):
    __tablename__ = "pet"
    id = sa.Column(sa.Integer, primary_key=True)
    owner = sa.Column(sa.ForeignKey("owner.id", ondelete="CASCADE"))


def check_sqlalchemy(url, dialect):
    engine = sa.create_engine(url.replace("http", dialect))
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add(Owner(name="a", pets=[Pet(), Pet()]))
        session.flush()
        inner = session.begin_nested()
        session.add(Owner(name="b"))
        session.flush()
        inner.rollback()
        session.commit()
        session.add(Owner(name="c"))
        session.flush()
        session.rollback()
        expect(f"{dialect}: SQLAlchemy nests and rolls back", [(o.name, len(o.pets)) for o in session.query(Owner)], [("a", 2)])
    with engine.connect() as connection:
        expect("Alembic finds no table to drop", compare_metadata(MigrationContext.configure(connection), Base.metadata), [])

    def rebuild():
        with engine.begin() as connection, Operations(MigrationContext.configure(connection)).batch_alter_table("owner") as table:
            table.alter_column("name", type_=sa.Text, nullable=False)
    # libsql leaves the foreign keys on, so dropping the old parent would delete its children.
    error, is_refused = error_of(rebuild), dialect == "sqlite+libsql"
    check("a rebuild is refused only with foreign keys on", "PRAGMA foreign_keys" in error if is_refused else not error, error)
    with engine.begin() as connection:
        connection.exec_driver_sql("DROP TABLE IF EXISTS _alembic_tmp_owner")
        pets = connection.exec_driver_sql("SELECT count(*) FROM pet").scalar()
        expect("a rebuild keeps the children", (pets, sa.inspect(connection).get_columns("owner")[1]["nullable"]), (2, is_refused))
    Base.metadata.drop_all(engine)


def check_failover(url, dialect, fail_over):
    """Calls `fail_over` in the middle of a transaction, and then does what the guide advises."""
    engine = sa.create_engine(url.replace("http", dialect))
    Base.metadata.create_all(engine)
    with orm.Session(engine) as session:
        session.add(Owner(name="lost"))
        session.flush()
        fail_over()
        session.add(Owner(name="second half"))
        error = error_of(session.commit)
        check(f"{dialect}: a transaction fails with its leader", bool(error))
        print(error, "; at the rollback:", error_of(session.rollback))
    with orm.Session(engine) as session:
        session.add(Owner(name="retry"))
        session.commit()
        expect("a retry with the same pool succeeds, and no half is stored", [o.name for o in session.query(Owner)], ["retry"])
    Base.metadata.drop_all(engine)


def check_all(url, other_url):
    """Writes through the member at `url`, and reads through another one. The database must be empty, and is left so."""
    for driver in swift_raft_sql, libsql, turso_serverless:
        check_driver(driver, url, other_url)
    for dialect in DIALECTS:
        check_sqlalchemy(url, dialect)
