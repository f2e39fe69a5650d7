"""The features of the server that differ from the defaults of SQLAlchemy's suite."""
from sqlalchemy.testing import exclusions, requirements


class Features(requirements.SuiteRequirements):
    views = ctes = window_functions = property(lambda _: exclusions.open())
    schemas = property(lambda _: exclusions.closed())
    temporary_tables = temp_table_reflection = temp_table_names = has_temp_table = property(lambda _: exclusions.closed())
