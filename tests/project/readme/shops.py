"""Empty databases on the servers that all tests share."""

import os
import subprocess
from typing import Self
from urllib.parse import urlsplit

from tests.support.testkit import changed, postgres_program


def psql(url: str) -> list[str]:
    """Reads statements from its standard input."""
    return [str(postgres_program("psql")), "--no-psqlrc", "--set=ON_ERROR_STOP=1", url]


class Shop:
    """A database on a MySQL or MariaDB server, gone at the end."""

    def __init__(self, url: str, purpose: str = "readme") -> None:
        self.server = urlsplit(url)
        self.name = f"waybill_{purpose}_{os.getpid()}"
        self.url = changed(url, database=self.name)

    def login(self) -> list[str]:
        server = self.server
        return ["mariadb", f"--host={server.hostname}", f"--port={server.port or 3306}", f"--user={server.username}",
                f"--password={server.password}", "--default-character-set=utf8mb4"]

    def client(self, sql: str, database: str = "") -> list[str]:
        return [*self.login(), f"--execute={sql}", *([database] if database else [])]

    def __enter__(self) -> Self:
        subprocess.run(self.client(f"CREATE DATABASE {self.name} CHARACTER SET utf8mb4"), check=True)
        return self

    def __exit__(self, *_: object) -> None:
        subprocess.run(self.client(f"DROP DATABASE {self.name}"), check=True)

    def environment(self) -> dict[str, str]:
        return {"SHOP": self.url, "SHOP_PORT": str(self.server.port or 3306), "SHOP_DATABASE": self.name}


class PostgresShop:
    """A database on a PostgreSQL server, gone at the end."""

    def __init__(self, url: str) -> None:
        self.server, self.name = url, f"waybill_readme_{os.getpid()}"
        self.url = changed(url, database=self.name)

    def _run(self, sql: str) -> None:
        subprocess.run([*psql(self.server), "--quiet"], input=sql, text=True, check=True)

    def __enter__(self) -> Self:
        self._run(f"CREATE DATABASE {self.name}")
        return self

    def __exit__(self, *_: object) -> None:
        self._run(f"DROP DATABASE {self.name} WITH (FORCE)")
