"""The small functions that steps are made of: what the application writes, how, and as whom."""

import io

from tests.trials.guest.hosts import Refused


def writing(**values):
    return lambda life: life.values.update(values)


def naming(**names):
    """The application uses these names from now on. Waybill is not told."""
    return lambda life: life.names.update(names)


def on_writer(*statements):
    return lambda life: [life.writer(statement.format(**life.names)) for statement in statements]


def retyped(column, mysql, postgres=None, null="NOT NULL"):
    name, postgres = f"{{{column}}}", postgres or mysql
    return {"mysql": f"ALTER TABLE {{table}} MODIFY {name} {mysql} {null}",
            "postgres": f"ALTER TABLE {{table}} ALTER {name} TYPE {postgres} USING {name}::text::{postgres}"}


def new_table_like_it(life):
    """Creates `fresh` with the table's columns, indexes and rows, as a tool for online migrations does."""
    table = life.names["table"]
    if life.dialect == "sqlite":
        [(definition,)] = life.admin("SELECT sql FROM sqlite_schema WHERE name = ?", table)
        life.admin(definition.replace(table, "fresh", 1))
    life.do({"mysql": "CREATE TABLE fresh LIKE {table}", "postgres": "CREATE TABLE fresh (LIKE {table} INCLUDING ALL)"})
    life.do("INSERT INTO fresh SELECT * FROM {table}")
    life.do({"sqlite": "UPDATE sqlite_sequence SET seq = 1000 WHERE name = 'fresh'",
             "mysql": "ALTER TABLE fresh AUTO_INCREMENT = 1000", "postgres": "ALTER TABLE fresh ALTER id RESTART 1000"})


def create_again(life):
    life.create_table(life.names["table"])


def init_after(advice, statement):
    """The cure is `init`, which may refuse with this advice until the statement has run."""
    def cure(life):
        status, said = life.waybill("init")
        if status != 0:
            assert advice in said, f"init ended with {status}: {said}"
            life.admin(statement)
            life.init()
    return cure


def writer_with(*grants):
    def connect(life):
        url = life.new_user()
        life.do(grants)
        life.writer = life.session(url)
    return connect


def waybill_with(*grants):
    """`init` and the next relay connect as a new user."""
    def connect(life):
        life.store = life.new_user()
        life.do(grants)
    return connect


def as_administrator(life):
    life.store = life.url
    life.restart_relay()


def overlapping(level):
    """Two transactions that concern different orders are open while the relay delivers a third one's events."""
    def write(life):
        sessions = [life.writer, life.session(life.url)]
        events = []
        for order, session in enumerate(sessions, 1):
            session(f"SET SESSION {'CHARACTERISTICS AS ' * (life.dialect == 'postgres')}"
                    f"TRANSACTION ISOLATION LEVEL {level}")
            life.begin(session)
            events.append([life.insert(session, life.new_event())])
            session("UPDATE work_orders SET state = 'PAID' WHERE id = ?", order)
        life.expect(life.insert(life.admin, life.new_event()))
        life.await_events(" beside open transactions")
        for session, own in zip(sessions, events, strict=True):
            own.append(life.insert(session, life.new_event()))
        for session, own in reversed(list(zip(sessions, events, strict=True))):
            life.commit(session, *own)
    return write


def write_twice(life):
    verb, end = ("INSERT IGNORE", "") if life.dialect == "mysql" else ("INSERT", "ON CONFLICT DO NOTHING")
    event = life.new_event()
    life.expect(event)
    for changed_rows in (1, 0):
        life.insert(life.writer, event, verb, end)
        assert life.writer.cursor.rowcount == changed_rows, f"the INSERT counts {life.writer.cursor.rowcount} rows"


def write_and_take_back(life):
    life.begin(life.writer)
    kept = life.insert(life.writer, life.new_event())
    life.writer("SAVEPOINT before_second")
    life.insert(life.writer, life.new_event())
    life.writer("ROLLBACK TO SAVEPOINT before_second")
    life.commit(life.writer, kept)


def write_and_ask_for_the_id(life):
    """ORMs ask the session, which must not answer with the id of a row that a trigger has inserted."""
    life.do({"sqlite": "UPDATE sqlite_sequence SET seq = 500 WHERE name = '{table}'",
             "mysql": "ALTER TABLE {table} AUTO_INCREMENT = 501",
             "postgres": "ALTER TABLE {table} ALTER id RESTART 501"})
    life.expect(life.insert(life.writer, life.new_event()))
    function = {"sqlite": "last_insert_rowid", "mysql": "LAST_INSERT_ID", "postgres": "lastval"}[life.dialect]
    if (answer := life.writer(f"SELECT {function}()")[0][0]) != 501:
        raise Refused(f"{function}() is {answer}, and the row has the id 501")


def write_by_copy(life):
    events = [life.new_event() for _ in range(3)]
    rows = [life.row_of(event) for event in events]
    life.writer.cursor.copy_from(io.StringIO("".join("\t".join(row.values()) + "\n" for row in rows)),
                                 life.names["table"], columns=list(rows[0]))
    life.expect(*events)


def write_one(life):
    life.expect(life.insert(life.writer, life.new_event()))


def keep_rows(life):
    life.deletes = False
