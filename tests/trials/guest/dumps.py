"""Dumps and restores with the vendors' own programs."""

from urllib.parse import urlsplit

from tests.trials.guest.hosts import TOOLS, changed, name_of, postgres_program, sql, tool


def mysql_tool(kind, which, url, *words, stdin=""):
    parts = urlsplit(url)
    return tool(TOOLS / "mysql-server", "run", kind, which, f"--host={parts.hostname}", f"--port={parts.port}",
                f"--user={parts.username}", f"--password={parts.password}", *words, stdin=stdin)


def dump(life, *options, table=None, by=None):
    """The database or one table as a script. `by` is the kind of server whose program makes it."""
    if life.dialect == "sqlite":
        return tool("sqlite3", urlsplit(life.url).path, f".dump {table or ''}")
    if life.dialect == "postgres":
        return tool(postgres_program("pg_dump"), *options, *([f"--table={table}"] if table else []), life.url)
    kind = by or life.case.store
    usual = ["--single-transaction", "--no-tablespaces", *(["--set-gtid-purged=OFF"] if kind == "mysql9" else [])]
    script = mysql_tool(kind, "dump", life.url, *usual, *options, name_of(life.url), *([table] if table else []))
    # Oracle's client does not know the first line of MariaDB's dumps, with or without Waybill.
    return "".join(line for line in script.splitlines(keepends=True) if "enable the sandbox mode" not in line)


def load(life, url, script):
    """Stops at the first error."""
    if life.dialect == "sqlite":
        tool("sqlite3", "-bail", urlsplit(url).path, stdin=script)
    elif life.dialect == "postgres":
        tool(postgres_program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", url, stdin=script)
    else:
        mysql_tool(life.case.store, "client", url, name_of(url), stdin=script)


def moved(copy):
    """Events wait while `copy(life, url)` fills a new database, and the application and the relay go on there."""
    def move(life):
        life.relay.stop()
        life.write()
        orders, url = life.admin("SELECT id FROM work_orders ORDER BY id"), life.new_database()
        copy(life, url)
        life.use(url)
        assert life.admin("SELECT id FROM work_orders ORDER BY id") == orders, "the copy lacks orders"
        life.restart_relay()
    return move


def by_script(life, url):
    load(life, url, dump(life))


def by_mariadb_dump(life, url):
    load(life, url, dump(life, by="mariadb"))


def by_archive(life, url):
    file = life.folder / "archive"
    dump(life, "--format=custom", f"--file={file}")
    for again in ([], ["--clean"]):
        tool(postgres_program("pg_restore"), "--exit-on-error", "--no-owner", *again, f"--dbname={url}", file)


def by_vacuum(life, url):
    life.admin(f"VACUUM INTO '{urlsplit(url).path}'")


def schema_of(life):
    if life.dialect == "sqlite":
        return tool("sqlite3", urlsplit(life.url).path, ".schema --nosys")
    return dump(life, "--schema-only" if life.dialect == "postgres" else "--no-data")


def by_schema_then_rows(*options):
    def copy(life, url):
        load(life, url, schema_of(life))
        rows = ["--data-only"] if life.dialect == "postgres" else ["--no-create-info", "--skip-triggers"]
        load(life, url, dump(life, *rows, *options))
    return copy


def by_owner(edit=lambda script: script):
    """The user who restores has all rights on the new database and no others, as on a hosted server."""
    def copy(life, url):
        user = changed(life.new_user(), database=name_of(url))
        grant = "GRANT ALL ON {0}.* TO {1}" if life.dialect == "mysql" else "ALTER DATABASE {0} OWNER TO {1}"
        sql(url, grant.format(name_of(url), life.names["user"]))
        load(life, user, edit(dump(life, *(["--no-owner", "--no-acl"] if life.dialect == "postgres" else []))))
    return copy


def start_from_schema(life):
    """Frameworks make the databases of tests and of new tenants so."""
    life.await_events()
    url = life.new_database()
    load(life, url, schema_of(life))
    life.use(url)
    life.restart_relay()


def copy_one_table(*options, edit=lambda script: script):
    """The table goes to a database that has no Waybill, and is written to there."""
    def copy(life):
        url = life.new_database()
        load(life, url, edit(dump(life, *options, table=life.names["table"])))
        life.insert(life.session(url), life.new_event())
    return copy
