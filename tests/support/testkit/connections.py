"""Connections to SQLite, MySQL, MariaDB and PostgreSQL, by the URLs that waybill takes."""

import contextlib
import importlib
import uuid
from urllib.parse import parse_qs, unquote, urlsplit

from .waiting import PATIENCE

DRIVERS = {"sqlite": "sqlite3", "mysql": "pymysql", "postgres": "psycopg2", "postgresql": "psycopg2"}


def driver_of(url):
    return importlib.import_module(DRIVERS[urlsplit(url).scheme])


def errors_of(url):
    """What a statement or a connection raises when the database refuses it or is gone."""
    return driver_of(url).Error, OSError


def connect(url, *, autocommit=True, tls=True, **options):
    """Returns the driver's connection. The options are the driver's, and go before what the URL says.

    `tls` concerns MySQL over TCP, which takes a user's first login in no other way that PyMySQL always has.
    """
    driver, parts = driver_of(url), urlsplit(url)
    if parts.scheme == "sqlite":
        return driver.connect(parts.path, timeout=PATIENCE, isolation_level=None if autocommit else "", **options)
    if parts.scheme == "mysql":
        return driver.connect(autocommit=autocommit, **(_mysql_options(parts, tls) | options))
    connection = driver.connect(url, **options)
    connection.autocommit = autocommit
    return connection


def _mysql_options(parts, tls):
    options = {"user": unquote(parts.username), "password": unquote(parts.password or ""), "charset": "utf8mb4",
               "database": parts.path[1:] or None, "read_timeout": 5 * PATIENCE}
    if sockets := parse_qs(parts.query).get("socket"):
        return options | {"unix_socket": sockets[0]}
    return options | {"host": parts.hostname, "port": parts.port, "ssl": {"check_hostname": False} if tls else None}


class Session(contextlib.AbstractContextManager):
    """One connection, without the driver's own BEGIN. Thread-confined."""

    def __init__(self, url, **options):
        self.errors, self.connection = errors_of(url), connect(url, **options)
        self.cursor = self.connection.cursor()

    def __call__(self, statement, *values):
        """Returns the list of the rows, which is empty for a statement that has none."""
        if values:
            self.cursor.execute(statement, values)
        else:
            self.cursor.execute(statement)
        return list(self.cursor.fetchall()) if self.cursor.description else []

    def each(self, *statements):
        """Returns the rows of the last."""
        return [self(statement) for statement in statements][-1]

    def close(self):
        with contextlib.suppress(*self.errors):
            self.connection.close()

    def __exit__(self, *_):
        self.close()


def sql(url, statement, *values):
    """Runs one statement on a connection of its own."""
    with Session(url) as session:
        return session(statement, *values)


def kind_of(url):
    """Tells "mariadb" from "mysql9". After this login, MySQL takes the user's password without TLS too."""
    with contextlib.closing(connect(url, database=None)) as connection:
        return "mariadb" if "MariaDB" in connection.get_server_info() else "mysql9"


def changed(url, *, user=None, hosts=None, database=None, **options):
    """The URL with these parts replaced, and these options added."""
    parts = urlsplit(url)
    login, _, old_hosts = parts.netloc.rpartition("@")
    query = "&".join(filter(None, [parts.query, *(f"{name}={value}" for name, value in options.items())]))
    return parts._replace(netloc=f"{user or login}@{','.join(hosts or [old_hosts])}", query=query,
                          path=f"/{database}" if database else parts.path).geturl()


def unique_name():
    """A name for a database, a role or a slot on a server that other tests use too."""
    return f"trial_{uuid.uuid4().hex[:12]}"
