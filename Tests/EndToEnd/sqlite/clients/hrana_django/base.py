"""Django's SQLite back end over Hrana, with the driver turso-serverless from PyPI.

    DATABASES = {"default": {"ENGINE": "hrana_django", "NAME": "http://127.0.0.1:8081",
                             "OPTIONS": {"transaction_mode": "IMMEDIATE", "auth_token": "..."}}}

A server does not have Django's functions in Python (regexp, django_date_extract, ...), so lookups that need them fail.
Tests run in the database at that URL, and not in one of their own.
"""
import datetime, decimal, re

import turso_serverless as driver
from django.db.backends.sqlite3 import base, creation, features, operations

driver.Binary = bytes


def adapt(value):
    """Converts a value as Django's adapters for the module sqlite3 do."""
    if isinstance(value, datetime.datetime):
        return value.isoformat(" ")
    if isinstance(value, (decimal.Decimal, datetime.date, datetime.time)):
        return str(value)
    return bytes(value) if isinstance(value, memoryview) else value


def translate(sql, values):
    """Replaces Django's placeholders with SQLite's."""
    if hasattr(values, "keys"):
        return sql % {name: f":{name}" for name in values}, {name: adapt(value) for name, value in values.items()}
    return re.sub(r"%(%|s)", lambda match: "%" if match[1] == "%" else "?", sql), [adapt(value) for value in values]


class Cursor(driver.Cursor):
    def execute(self, sql, values=None):
        return super().execute(sql) if values is None else super().execute(*translate(sql, values))

    def executemany(self, sql, rows):
        rows = [translate(sql, values) for values in rows]
        return super().executemany(rows[0][0], [values for _, values in rows]) if rows else self


class Features(features.DatabaseFeatures):
    can_clone_databases = False


class Operations(operations.DatabaseOperations):
    def _references_graph(self, table):
        # Django's own query needs REGEXP.
        with self.connection.cursor() as cursor:
            cursor.execute("""
                WITH found(name) AS (
                    SELECT %s UNION
                    SELECT m.name FROM found, sqlite_master m, pragma_foreign_key_list(m.name) k
                    WHERE m.type = 'table' AND k."table" = found.name)
                SELECT name FROM found""", [table])
            return [name for name, in cursor.fetchall()]


class Creation(creation.DatabaseCreation):
    def _get_test_db_name(self):
        return self.connection.settings_dict["NAME"]

    def _create_test_db(self, *_, **__):
        return self._get_test_db_name()

    def _destroy_test_db(self, *_, **__):
        pass


class DatabaseWrapper(base.DatabaseWrapper):
    Database = driver
    features_class = Features
    creation_class = Creation
    ops_class = Operations

    def get_database_version(self):
        return tuple(map(int, self.cursor().execute("SELECT sqlite_version()").fetchone()[0].split(".")))

    def create_cursor(self, name=None):
        return self.connection.cursor(Cursor)

    def get_new_connection(self, params):
        connection = driver.connect(params["database"], auth_token=params.get("auth_token"), isolation_level=None)
        connection.execute("PRAGMA foreign_keys = ON")
        return connection
