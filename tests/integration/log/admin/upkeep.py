"""Everyday work on partitions and shards. Each is done once beside the relays and once while they are stopped.

On PostgreSQL, the relay with a file reads a publication of all tables, as one that has replaced a connector does. The
other has its own."""

import os
from urllib.parse import urlsplit

from tests.integration.log.admin.shards import assert_no_repetition, create_table, follow_pattern
from tests.integration.log.admin.steps import step
from tests.support.testkit import postgres_program, run

HAS_EXTENSIONS = "WAYBILL_POSTGRES_BINDIR" not in os.environ  # They are fetched for Debian's server.
COLUMNS = "n integer, customer integer, body text"


def publish_all_tables(shop):
    """With deletes too, PostgreSQL would refuse those that pg_repack makes in its copy."""
    if shop.kind != "postgres":
        return
    shop.sql("CREATE TABLE waybill_log_position (slot text PRIMARY KEY, position text NOT NULL, "
             "written_in text NOT NULL)",
             "CREATE PUBLICATION everything FOR ALL TABLES WITH (publish = 'insert, truncate')")
    shop.file.options["publication"] = "everything"


def as_shards(shop):
    publish_all_tables(shop)
    follow_pattern(shop)


def make_partitioned(shop, *statements):
    """The statements make the partitions."""
    shop.sql("ALTER TABLE outbox RENAME TO plain",
             f"CREATE TABLE outbox (id bigserial PRIMARY KEY, {COLUMNS}) PARTITION BY RANGE (id)", *statements,
             "INSERT INTO outbox (n, customer, body) SELECT n, customer, body FROM plain ORDER BY id",
             "DROP TABLE plain")


def in_ranges(shop):
    bounds = [(0, 1000), (1000, 2000), (2000, 9000)]
    if shop.kind == "postgres":
        make_partitioned(shop, *(f"CREATE TABLE outbox_p{number} PARTITION OF outbox "
                                 f"FOR VALUES FROM ({low}) TO ({high})"
                                 for number, (low, high) in enumerate(bounds)))
    else:
        shop.sql("ALTER TABLE outbox PARTITION BY RANGE (id) (" + ", ".join(
            f"PARTITION p{number} VALUES LESS THAN ({high})" for number, (_, high) in enumerate(bounds)) + ")")
    publish_all_tables(shop)


def beside_and_without_relays(shop, work):
    """`work` takes 0 and then 1."""
    shop.begin_writing()
    work(0)
    with shop.relays_away():
        shop.begin_writing()
        work(1)
    assert_no_repetition(shop)


def assert_nothing_asked(shop):
    for way in shop.ways:
        assert "own_tables=" not in way.relays.logged(), f"{way.name} has asked:\n{way.relays.logged()[-2000:]}"


def leave_out(shop, pattern, names):
    """The source has asked about each table, and has gone on meanwhile."""
    for way in shop.ways:
        for name in names:
            way.await_log(rf"other_tables=\w+\.{name}")
    shop.file.await_stop("other_tables=")
    with shop.relays_away():
        for way in shop.ways:
            way.options["other_tables"] = pattern
    assert_no_repetition(shop)


def under_partman(shop):
    manage = ("SELECT partman.create_parent('public.{}', 'id', 'native', '100', p_premake => 40)",
              "UPDATE partman.part_config SET premake = 10")
    shop.sql("CREATE SCHEMA partman", "CREATE EXTENSION pg_partman SCHEMA partman",
             f"CREATE TABLE history (id bigint PRIMARY KEY, {COLUMNS}) PARTITION BY RANGE (id)",
             "SELECT partman.create_parent('public.history', 'id', 'native', '100', p_premake => 1)")
    make_partitioned(shop, *(one.format("outbox") for one in manage))
    as_shards(shop)


@step("postgres", before=under_partman, when=HAS_EXTENSIONS)
def partman_maintenance(shop):
    """It adds partitions to the outbox and its history, and first detaches old ones, then drops them."""
    def maintain(turn):
        shop.sql(f"WITH old AS (DELETE FROM outbox WHERE id < {500 * (turn + 1)} RETURNING *) "
                 "INSERT INTO history SELECT * FROM old",
                 "SELECT partman.partition_data_id('public.history', p_batch_count => 20)",
                 f"UPDATE partman.part_config SET premake = {15 + 5 * turn}, retention = '{2500 - 1000 * turn}', "
                 f"retention_keep_table = {turn == 0} WHERE parent_table = 'public.outbox'")
        before = shop.sql("SELECT relid::text FROM pg_partition_tree('outbox')")
        shop.sql("SELECT partman.run_maintenance()")
        after = shop.sql("SELECT relid::text FROM pg_partition_tree('outbox')")
        assert set(before) - set(after) and set(after) - set(before), "no partition has come or gone"
    beside_and_without_relays(shop, maintain)
    assert_nothing_asked(shop)


def repack(shop, *tables):
    shop.sql("CREATE EXTENSION pg_repack")
    files = "SELECT sum(relfilenode::bigint) FROM pg_class WHERE relname LIKE 'outbox%%' AND relkind = 'r'"

    def work(_turn):
        before = shop.sql(files)
        run(postgres_program("pg_repack"), "--host=127.0.0.1", f"--port={urlsplit(shop.primary.url).port}",
            "--username=postgres", "--dbname=postgres", "--no-kill-backend", *tables)
        assert shop.sql(files) != before, "no table was written anew"
    beside_and_without_relays(shop, work)
    assert_nothing_asked(shop)


@step("postgres", before=publish_all_tables, when=HAS_EXTENSIONS)
def repack_table(shop):
    repack(shop, "--table", "outbox")


@step("postgres", before=in_ranges, when=HAS_EXTENSIONS)
def repack_partitions(shop):
    repack(shop, "--parent-table", "outbox")


@step(before=as_shards)
def backup_of_a_shard(shop):
    def copy(turn):
        create_table(shop, f"outbox_backup_{turn}")
        shop.sql(f"INSERT INTO outbox_backup_{turn} SELECT * FROM outbox WHERE id > {1000 * turn}")
    beside_and_without_relays(shop, copy)
    leave_out(shop, "outbox_backup_*", ["outbox_backup_0", "outbox_backup_1"])


@step(before=as_shards)
def rows_moved_to_history(shop):
    def move(turn):
        create_table(shop, f"outbox_history_{turn}")
        old = f"FROM outbox WHERE id <= {1000 * (turn + 1)}"
        shop.sql("BEGIN", f"INSERT INTO outbox_history_{turn} SELECT * {old}", f"DELETE {old}", "COMMIT")
    beside_and_without_relays(shop, move)
    leave_out(shop, "outbox_history_*", ["outbox_history_0", "outbox_history_1"])


def shards_in_ranges(shop):
    in_ranges(shop)
    follow_pattern(shop)


@step(before=shards_in_ranges)
def scratch_tables(shop):
    """One has the outbox's columns and rows of its own, and the other a name that fits the pattern."""
    def scribble(_turn):
        create_table(shop, "scratch")
        shop.sql("INSERT INTO scratch VALUES (2500, -1, 1, '[-1]')", "DROP TABLE scratch",
                 "CREATE TABLE outbox_counts (customer integer PRIMARY KEY, events bigint)",
                 "INSERT INTO outbox_counts SELECT customer, count(*) FROM outbox GROUP BY customer",
                 "DROP TABLE outbox_counts")
    beside_and_without_relays(shop, scribble)


@step(before=in_ranges)
def partitions_attached_and_dropped(shop):
    """On PostgreSQL, old rows go to a table that is then attached to a history, and a new one to the outbox."""
    if shop.kind == "postgres":
        shop.sql("CREATE TABLE history (LIKE outbox) PARTITION BY RANGE (id)")

    def rotate(turn):
        low = 9000 + 1000 * turn
        if shop.kind != "postgres":
            shop.sql(f"ALTER TABLE outbox ADD PARTITION (PARTITION n{turn} VALUES LESS THAN ({low + 1000}))",
                     f"ALTER TABLE outbox DROP PARTITION p{turn}")
            return
        shop.sql(f"CREATE TABLE history_{turn} (LIKE outbox)", f"INSERT INTO history_{turn} TABLE outbox_p{turn}",
                 f"ALTER TABLE history ATTACH PARTITION history_{turn} "
                 f"FOR VALUES FROM ({1000 * turn}) TO ({1000 * turn + 1000})", f"DROP TABLE outbox_p{turn}",
                 f"CREATE TABLE outbox_n{turn} (LIKE outbox INCLUDING ALL)",
                 f"ALTER TABLE outbox ATTACH PARTITION outbox_n{turn} FOR VALUES FROM ({low}) TO ({low + 1000})")
    beside_and_without_relays(shop, rotate)
    shop.sql("SELECT setval(pg_get_serial_sequence('outbox', 'id'), 9950)" if shop.kind == "postgres"
             else "ALTER TABLE outbox AUTO_INCREMENT = 9950")
    assert_no_repetition(shop)
    assert_nothing_asked(shop)
