"""Steps that change which tables and rows a source is to follow, or that have keys come again."""

from tests.integration.log.admin.steps import ALL, expired_log, step


def follow_pattern(shop):
    for way in shop.ways:
        way.options["tables"] = "outbox*"


def number_by_id(shop):
    shop.mapping = shop.mapping.replace("{", '{event_no = "id", ')


def follow_pattern_by_id(shop):
    follow_pattern(shop)
    number_by_id(shop)


def create_table(shop, name):
    shop.sql(f"CREATE TABLE {name} (id {shop.primary.serial} PRIMARY KEY, n integer, customer integer, body text)")


def assert_no_repetition(shop):
    shop.write()
    shop.await_events()
    repeated = [way.relays.judge.repeated for way in shop.ways]
    assert repeated == [0, 0], f"{repeated} events were repeated"


@step(keeps_rows="postgres", before=follow_pattern_by_id)
def shard_added(shop):
    """The writer moves on to a new table, whose ids begin at 1 again, while an unrelated transaction is open."""
    with shop.primary.session() as unrelated:
        unrelated.each("CREATE TABLE other (n integer PRIMARY KEY)", "BEGIN", "INSERT INTO other VALUES (1)")
        shop.begin_writing()
        create_table(shop, "outbox_2")
        with shop.closed:
            shop.table = "outbox_2"
        shop.write(2)
        assert_no_repetition(shop)
    shop.may_report_loss = shop.kind == "postgres"  # Unless the table was published before its first row.


@step()
def table_widened_to_pattern(shop):
    with shop.relays_away():
        create_table(shop, "outbox_2")
        follow_pattern(shop)
        shop.begin_writing()
    assert_no_repetition(shop)
    shop.table = "outbox_2"
    assert_no_repetition(shop)


@step(keeps_rows=ALL)
def first_gap_after_seek(shop):
    """New sources begin behind what others have sent."""
    with shop.relays_away():
        for way in shop.ways:
            way.waybill("consume", "--remove")
            way.waybill("consume", "--seek", "end")
    shop.write()
    expired_log(shop)


@step(before=number_by_id)
def ids_begin_again(shop):
    shop.begin_writing()
    with shop.closed:
        shop.sql("TRUNCATE TABLE outbox" + " RESTART IDENTITY" * (shop.kind == "postgres"))
    assert_no_repetition(shop)


@step(keeps_rows="postgres")
def swap_for_empty_table(shop):
    create_table(shop, "fresh")
    shop.begin_writing()
    with shop.closed:
        shop.sql("ALTER TABLE outbox RENAME TO former; ALTER TABLE fresh RENAME TO outbox" if shop.kind == "postgres"
                 else "RENAME TABLE outbox TO former, fresh TO outbox")
    shop.expects_loss = shop.kind == "postgres"
