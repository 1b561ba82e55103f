"""The statements that rebuild a damaged SQLite file."""

from tests.stores.sql.cases import case, rows

SEQUENCES = "INSERT INTO sqlite_sequence VALUES ('a', 5), ('b', 5)"
LOSSES = ("CREATE TABLE waybill_salvage_loss AS "
          "SELECT version AS salvage_time, topic AS table_name, id AS first_id, id AS last_id FROM biz_outbox_event")
ZEROED = ("CREATE TABLE own AS SELECT column1 AS update_time, column2 AS event_payload, column3 AS headers "
          "FROM (VALUES (0, 'a' || char(0), NULL), (0, 'a', char(0)), (0, 'a', 'b'), (1, char(0), char(0)), "
          "(0, '1' || char(0), '2'), (0, '1', char(0)), (0, char(0), '2'))")
COMPUTED = "CREATE TABLE own (a, b INTEGER PRIMARY KEY, c AS (a), d AS (a) STORED, UNIQUE (a))"
KEYED = "CREATE TABLE own (a, b INTEGER, PRIMARY KEY (b)) WITHOUT ROWID"


def is_lost(e):
    return (e.version, e.topic) == (1, "a")


for name, added in (("a", []), ("c", ["c"])):
    case("add_sequence", lambda w, added=added: added, sqlite=[name, 9], shows="name", after=SEQUENCES)
case("raise_sequence", lambda w: [("a", 9)], sqlite=["a", 9], shows="name, seq", columns=2, after=SEQUENCES)
case("ids_accounted_for", lambda w: [len(w.event) + len(w.archive) + 7], sqlite=[],
     after="INSERT INTO waybill_counter VALUES ('purged', 3), ('dropped', 4)")
case("forget_salvage_loss", rows(is_lost), sqlite=[1, "a"], shows="first_id", after=LOSSES)
case("salvage_losses", rows(is_lost), sqlite=[1, "a"], after=LOSSES)
case("last_salvage_loss", lambda w: [max(rows(is_lost)(w), default=None)], sqlite=[1, "a"], after=LOSSES)
case("zeroed_events", lambda w: [1, 2, 6, 7], sqlite=[], names={"table": "own", "headers": "headers"}, after=ZEROED)
case("forget_old_salvages", lambda w: [1, 2, 2], sqlite=[2], shows="salvage_time",
     after="CREATE TABLE waybill_salvage_loss AS "
           "SELECT column1 AS salvage_time, column2 FROM (VALUES (1, 1), (2, 1), (2, 2), (3, 1), (4, 1), (4, 2))")
case("root_of", lambda w: [], sqlite=["own"], after="CREATE VIEW own AS SELECT 1")
case("definition_of", lambda w: [KEYED], sqlite=["own"], after=KEYED)
case("definition_of", lambda w: [], sqlite=["own"], after="CREATE VIEW own AS SELECT 1")
case("salvage_columns", lambda w: [("a", "", 0, 0, 0, 0), ("b", "INTEGER", 0, 0, 0, 1), ("d", "", 0, 0, 3, 0)],
     sqlite=["own"], columns=6, after=COMPUTED)
case("salvage_key_columns", lambda w: ["b", "a"], sqlite=["own", "own"], after=KEYED)
