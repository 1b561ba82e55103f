"""MySQL's and MariaDB's replication by rows, and PostgreSQL's logical replication."""

from tests.trials.guest.dumps import load, schema_of
from tests.trials.guest.hosts import ERRORS, Refused, WaitedInVain, changed, eventually, name_of, sql, unique_name


def replicate(life):
    """All tables are replicated from now on. Returns the URL of the replica."""
    if life.dialect == "mysql":
        return changed(life.replicating.replica, database=name_of(life.url))
    url, slot = life.new_database(), unique_name()
    load(life, url, schema_of(life))
    life.admin("CREATE PUBLICATION everything FOR ALL TABLES")
    # Within one server, CREATE SUBSCRIPTION would wait for its own transaction while it makes the slot.
    life.admin("SELECT pg_create_logical_replication_slot(?, 'pgoutput')", slot)
    sql(url, f"CREATE SUBSCRIPTION everything CONNECTION '{life.url}' PUBLICATION everything "
             f"WITH (create_slot = false, slot_name = '{slot}')")
    life.stack.callback(unsubscribe, url)
    return url


def unsubscribe(url):
    sql(url, "DROP SUBSCRIPTION IF EXISTS everything")


def await_replica(life, url):
    order = life.new_order(life.admin)

    def has_all():
        if life.dialect == "postgres" and sql(url, "SELECT 1 FROM pg_subscription_rel WHERE srsubstate <> 'r'"):
            return False
        return sql(url, "SELECT 1 FROM work_orders WHERE id = ?", order)
    try:
        eventually(has_all, seconds=life.options.patience, despite=(Refused, *ERRORS))
    except WaitedInVain:
        raise Refused(f"the replica does not follow: {life.replicating.last_error()}") from None


def relay_on_replica(life):
    """Waybill is only on the replica, and the application writes to the source."""
    life.store = replicate(life)
    await_replica(life, life.store)


def await_store(life):
    await_replica(life, life.store)


def drop_trigger(life):
    for kind, name, table in life.objects():
        if kind == "trigger" and table == life.names["table"]:
            sql(life.store, f"DROP TRIGGER {name}" + f" ON {table}" * (life.dialect == "postgres"))


def switch_over(life):
    """Waybill is on the source. Events wait while the application and the relay move to the replica."""
    url = replicate(life)
    await_replica(life, url)
    life.write()
    life.await_events()
    life.relay.stop()
    life.write()
    await_replica(life, url)
    if life.dialect == "postgres":  # Logical replication leaves out sequences, so whoever switches sets them all.
        unsubscribe(url)
        for name, value in life.admin("SELECT sequencename, last_value FROM pg_sequences WHERE last_value > 0"):
            sql(url, "SELECT setval(?, ?)", name, value)
    life.use(url)
    life.restart_relay()
