"""What an administrator does to a database. Each step begins beside a writer and two relays that keep up."""

import shutil
import signal
from dataclasses import dataclass
from urllib.parse import urlsplit

from tests.support.testkit import TOOLS, WAYBILL, Server, eventually, postgres_program, run, sql

ALL, MYSQL = "postgres mariadb mysql9", "mariadb mysql9"
STEPS = {}


@dataclass(frozen=True)
class Step:
    change: object
    kinds: str
    keeps_rows: str  # On these servers the step leaves a gap in the log, which only rows that are kept can fill.
    set_up: object  # It starts the servers.
    before: object  # It comes between the table's history and the relays' first start.


def one_server(shop, *options):
    shop.use(shop.new_server(*options).start())


def with_replica(shop):
    one_server(shop)
    shop.add_replica()


def step(kinds=ALL, keeps_rows="", set_up=one_server, before=lambda shop: None, when=True):
    def register(change):
        if when:
            STEPS[change.__name__.replace("_", "-")] = Step(change, kinds, keeps_rows, set_up, before)
        return change
    return register


@step()
def restart(shop):
    for end in shop.primary.stop, shop.primary.kill:
        shop.begin_writing()
        end()
        shop.primary.start()


@step()
def two_relays(shop):
    """Each leads in turn, and the first leads again."""
    for way in shop.ways:
        way.start(log="second.log")
        way.await_log("another relay follows")
    for _ in range(2):
        shop.begin_writing()
        for way in shop.ways:
            way.relays.restart(way.relays.processes[0])
        shop.write()
        shop.await_events()
    shop.begin_writing()
    shop.primary.stop()
    shop.primary.start()
    assert_order_across_relays(shop)


def assert_order_across_relays(shop):
    shop.write()
    shop.await_events()
    for way in shop.ways:
        assert not (stale := way.relays.judge.stale()), f"{way.name}: {stale} came after newer events"


@step()
def former_reader(shop):
    """A relay is frozen with events in memory, and wakes when another has delivered those and newer ones."""
    way = shop.memory
    way.stop()
    shop.write()
    before = way.relays.delivered()
    config = shutil.copy(way.config, way.folder / "slow.toml")
    config.write_text(config.read_text() + '[[route]]\nto = "stdout:?format=payload"\nrate = "1/s"\n')
    way.relays.start(way.store, "--config", config, to=None)
    way.relays.await_count(before + 1)
    way.start(log="second.log")
    way.await_log("another relay follows")
    slow = way.relays.processes[0]
    # It is frozen between two deliveries, since one that has begun can't be called back.
    way.relays.await_count(way.relays.delivered() + 1)
    slow.send_signal(signal.SIGSTOP)
    shop.primary.kill()
    shop.primary.start()
    assert_order_across_relays(shop)
    slow.send_signal(signal.SIGCONT)
    way.await_log("dropped here")
    assert_order_across_relays(shop)


@step()
def second_store(shop):
    """A relay with a file of its own is refused, until it is told to take the first one's place. Then that one is."""
    first, second = shop.file.store, shop.file.store + "2"
    for store in second, first:
        shop.file.stop()
        shop.write()
        shop.file.store = store
        shop.file.start(log=store[-1] + ".log")
        shop.file.adopt()
        shop.await_events()


@step(keeps_rows="postgres")
def lost_store(shop):
    """The file is lost with events that it has not delivered."""
    shop.file.stop()
    shop.write()
    shop.file.waybill("consume", "--drain")
    for file in shop.file.folder.glob("events.db*"):
        file.unlink()
    shop.file.start()
    shop.begin_writing()
    shop.file.adopt()
    shop.expects_loss = shop.kind == "postgres" and "file"


def catch_up_replica(shop):
    if shop.kind == "postgres":
        shop.primary.await_standby()
    else:
        eventually(lambda: set(shop.primary.transactions().split(",")) <= set(shop.replica.transactions().split(",")),
                   "the replica to catch up")


def promote(shop, transactions=None):
    """Returns the former primary."""
    if shop.kind == "postgres":
        shop.replica.promote()
    else:
        shop.replica.promote(transactions)
        shop.replica.sql("SET GLOBAL read_only = OFF")
    former, shop.primary = shop.primary, shop.replica
    shop.expects_loss = shop.kind == "postgres"  # A standby has no slot unless it is set up for that.
    return former


@step(keeps_rows="postgres", set_up=with_replica)
def switchover(shop):
    """The former primary stays up, and is the first host of the URL."""
    shop.begin_writing()
    with shop.closed:
        if shop.kind == "postgres":
            shop.primary.stop()
            promote(shop).follow(shop.primary)
        else:
            shop.sql("SET GLOBAL read_only = ON")
            before = shop.primary.transactions()
            former = promote(shop, before)
    shop.write()
    shop.await_events()
    if shop.kind != "postgres":
        run(WAYBILL, "init", "--store", shop.url)  # A store finds the primary among the hosts too.
        assert shop.sql("SHOW TABLES LIKE 'biz_outbox_event'")
        assert former.transactions() == before, "the former primary was written to"


@step(keeps_rows="postgres", set_up=with_replica)
def failover(shop):
    """The former primary comes back read-only."""
    shop.begin_writing()
    with shop.closed:
        catch_up_replica(shop)
        shop.primary.kill()
        former = promote(shop)
    former.start("--default-transaction-read-only=on" if shop.kind == "postgres" else "--read-only")


@step(keeps_rows="postgres", set_up=with_replica)
def former_primary_that_takes_writes(shop):
    """It is the first host of the URL. A relay that has followed the new one stops until it is gone again."""
    with shop.closed:
        catch_up_replica(shop)
        shop.primary.kill()
        former = promote(shop)
    shop.write()
    shop.await_events()
    former.start()
    shop.primary.stop()
    shop.primary.start()
    shop.begin_writing()
    for way in shop.ways:
        way.await_stop("may be a former primary")
    former.kill()


@step(keeps_rows="postgres", set_up=with_replica)
def failover_that_loses_commits(shop):
    """The new primary gives the keys of events again that were delivered."""
    with shop.relays_away():
        catch_up_replica(shop)
    shop.replica.stop() if shop.kind == "postgres" else shop.replica.sql("STOP REPLICA IO_THREAD")
    shop.write()
    with shop.relays_away():
        shop.primary.kill()
        if shop.kind == "postgres":
            shop.replica.start()
        promote(shop)
        shop.write(2)


@step(MYSQL, set_up=with_replica)
def replica_that_stops(shop):
    """The relay with a file follows the replica."""
    shop.file.stop()
    catch_up_replica(shop)
    shop.url = shop.replica.url
    shop.file.start()
    shop.write()
    shop.await_events()
    shop.replica.sql("STOP REPLICA IO_THREAD")
    shop.begin_writing()
    shop.file.await_stop("does not replicate")
    assert "does not replicate" in shop.file.waybill("doctor", status=2).stdout
    shop.replica.sql("START REPLICA")


def purge(server):
    def has_one_file():
        server.sql(f"PURGE BINARY LOGS TO '{server.sql('SHOW BINARY LOGS')[-1][0]}'")
        return len(server.sql("SHOW BINARY LOGS")) == 1
    server.sql("FLUSH BINARY LOGS")
    eventually(has_one_file, "the purge")


@step("mysql9", set_up=with_replica)
def replica_with_a_purged_transaction_of_its_own(shop):
    shop.replica.sql("CREATE DATABASE monitoring")
    purge(shop.replica)
    shop.write()
    failover(shop)


def move_beginning_of_slots(shop):
    """A slot's beginning follows its reader only from one checkpoint to the next, or else every 15 seconds."""
    [(place,)] = shop.sql("SELECT pg_current_wal_lsn()")

    def has_moved():
        shop.sql("CHECKPOINT")
        shop.write()
        return not shop.sql(f"SELECT 1 FROM pg_replication_slots WHERE restart_lsn <= '{place}'")
    eventually(has_moved, "the slots to move")


@step()
def restore_from_disk(shop):
    """Before the relays are back, the log grows past their position again."""
    data, copy = shop.primary.folder / "data", shop.folder / "copy"
    shop.await_recorded_history()
    if shop.kind == "postgres":
        move_beginning_of_slots(shop)  # They then begin after the events that were last recorded as delivered.
    shop.primary.stop()
    run("cp", "-a", data, copy)
    shop.primary.start()
    shop.write()
    with shop.relays_away():
        shop.primary.stop()
        shutil.rmtree(data)
        copy.rename(data)
        shop.primary.start()
        shop.write(2)


def mysql_tool(server, which, *words, stdin=""):
    return run(TOOLS / "mysql-server", "run", server.kind, which, "--host=127.0.0.1", "--user=waybill",
               f"--port={urlsplit(server.url).port}", "--password=waybill", *words, stdin=stdin).stdout


@step(keeps_rows=ALL)
def restore_from_dump(shop):
    """The new server has the old one's id, and events that were not read are in the dump."""
    with shop.relays_away():
        shop.write()
        new = shop.new_server(*() if shop.kind == "postgres" else ["--server-id=1"]).start()
        if shop.kind == "postgres":
            run(postgres_program("psql"), "--no-psqlrc", "--set=ON_ERROR_STOP=1", new.url,
                stdin=run(postgres_program("pg_dump"), shop.primary.url).stdout)
        else:
            gtids = ["--set-gtid-purged=OFF"] * (shop.kind == "mysql9")
            mysql_tool(new, "client", "waybill", stdin=mysql_tool(shop.primary, "dump", *gtids, "waybill"))
        shop.primary.kill()
        shop.use(new)
        shop.begin_writing()
    shop.expects_loss = True


@step(keeps_rows=ALL)
def expired_log(shop):
    with shop.relays_away():
        shop.write()
        if shop.kind == "postgres":
            shop.primary.set("wal_keep_size", "0")
            shop.primary.set("max_slot_wal_keep_size", "1MB")
            for _ in range(3):
                shop.sql("CREATE TABLE filler ()", "DROP TABLE filler", "SELECT pg_switch_wal()", "CHECKPOINT")
            shop.primary.set("max_slot_wal_keep_size", "-1")
        else:
            purge(shop.primary)
        shop.begin_writing()
    shop.expects_loss = True


def without_gtids(shop):
    one_server(shop, "--gtid-mode=OFF")


@step("mysql9", set_up=without_gtids)
def gtids_turned_on_online(shop):
    for mode in "OFF_PERMISSIVE", "ON_PERMISSIVE", "ON":
        shop.begin_writing()
        shop.await_events()
        shop.sql(f"SET GLOBAL gtid_mode = {mode}")
    shop.write()
    with shop.relays_away():
        assert "-" in shop.file.waybill("consume", "--position").stdout.split("position")[1].split("(")[0]


@step("mysql9", set_up=without_gtids)
def gtids_turned_on_by_a_restart(shop):
    """One source has read all, and the other one has not."""
    shop.file.stop()
    shop.write()
    shop.memory.relays.await_count(shop.writer.allowed)
    shop.memory.stop()
    shop.primary.stop()
    shop.primary.start("--gtid-mode=ON")
    shop.start_relays()
    shop.write()
    shop.memory.relays.await_count(shop.writer.allowed)
    shop.file.await_stop("ON_PERMISSIVE")
    shop.sql("SET GLOBAL gtid_mode = ON_PERMISSIVE")
    shop.await_events()
    shop.sql("SET GLOBAL gtid_mode = ON")


def make_slots(shop):
    for way in shop.ways:
        shop.sql(f"SELECT pg_create_logical_replication_slot('{way.name}', 'pgoutput')")


def make_slots_and_write(shop):
    """Neither has a publication yet, so they can't decode this."""
    make_slots(shop)
    shop.sql("UPDATE written SET n = n")


@step("postgres", before=make_slots_and_write)
def slot_made_beforehand(shop):
    shop.begin_writing()


@step("postgres", keeps_rows=ALL)
def slot_made_anew(shop):
    for way in shop.ways:
        way.relays.kill_all()
    shop.write()
    eventually(lambda: shop.sql("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots") == [],
               despite=shop.primary.errors)
    make_slots(shop)
    shop.begin_writing()
    shop.start_relays()
    shop.expects_loss = True


@step("postgres", keeps_rows=ALL)
def publication_made_anew(shop):
    """First while the relays are away, and then beside them."""
    def make_anew():
        shop.sql("DROP PUBLICATION memory, file")
        shop.write()
        for way in shop.ways:
            eventually(lambda way=way: shop.sql(f"SELECT 1 FROM pg_publication WHERE pubname = '{way.name}'") or
                       shop.sql(f"CREATE PUBLICATION {way.name} FOR TABLE outbox"), despite=shop.primary.errors)
        shop.begin_writing()

    with shop.relays_away():
        shop.keeps_rows = False  # What the log has from before must not be skipped.
        shop.write()
        shop.keeps_rows = True
        make_anew()
    shop.await_events()
    make_anew()
    shop.expects_loss = True


@step("postgres")
def pooled_url(shop):
    pooler = Server.of(shop.stack, "postgres", folder=shop.folder / "pool").pool(shop.primary)
    with shop.relays_away():
        shop.url = pooler.url
    shop.begin_writing()
    for way in shop.ways:
        way.await_stop("the server's own host")
    assert "pooler" in run(WAYBILL, "doctor", "--config", shop.file.config, status=2).stdout
    assert sql(pooler.url, "SELECT count(*), current_setting('idle_session_timeout'), current_setting("
                           "'synchronous_commit') FROM pg_locks WHERE locktype = 'advisory'") == [(0, "0", "on")]
    shop.stop_relays()
    shop.url = shop.primary.url
    shop.start_relays()


def as_group(shop):
    """Two nodes of Group Replication, which both take writes."""
    for number in range(2):
        node = shop.new_server("--plugin-load-add=group_replication.so", "--report-host=127.0.0.1",
                               "--loose-group-replication-group-name=aaaaaaaa-0000-4000-8000-00000000000a",
                               "--loose-group-replication-start-on-boot=OFF",
                               "--loose-group-replication-single-primary-mode=OFF",
                               "--loose-group-replication-communication-stack=MYSQL",
                               "--loose-group-replication-recovery-use-ssl=ON",
                               "--loose-group-replication-ssl-mode=REQUIRED").start()
        node.sql(f"SET GLOBAL group_replication_local_address = '{node.host}'",
                 f"SET GLOBAL group_replication_group_seeds = '{shop.servers[0].host}'",
                 f"SET GLOBAL group_replication_bootstrap_group = {int(number == 0)}",
                 "START GROUP_REPLICATION USER = 'waybill', PASSWORD = 'waybill'")
        eventually(lambda node=node: node.sql("SELECT @@read_only") == [(0,)], "the node to join")
    shop.use(shop.servers[0])


@step("mysql9", set_up=as_group)
def reader_on_each_primary_of_a_group(shop):
    shop.url = shop.servers[1].url
    for way in shop.ways:
        way.start(log="second.log")
        way.await_log("another relay follows")
    shop.begin_writing()
    for way in shop.ways:
        first = way.relays.processes.pop(0)
        first.terminate()
        first.wait()
