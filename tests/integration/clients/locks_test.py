"""locks_test.py LANGUAGE WORK: `append` makes the transactions of one aggregate take turns."""

import contextlib
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlsplit

from tests.integration.clients.agent import Agent
from tests.integration.clients.stores import DIALECTS, empty_database, run_sql, servers, waybill
from tests.integration.clients.turns import check_turns, event, start_waiting

WRITERS, ROUNDS, ORDERS = 8, 25, 4


def other_aggregates_and_writers_that_decline_do_not_wait(agents: list[Agent], url: str) -> None:
    holder, other = agents[:2]
    holder.do("begin")
    holder.do("append", event=event("held"))
    holder.do("append_all", events=[event("declined"), event("declined")], declines_lock=True)
    other.do("begin")
    other.do("append_all", events=[event("declined"), event("HELD"), event("held", aggregate_type="USER")])
    other.do("append", event=event("held"), declines_lock=True)
    other.do("commit")
    holder.do("rollback")
    assert other.append_alone(event("held"))["result"] == "inserted", "a rollback ends the lock"


def the_generator_is_asked_after_the_wait(agents: list[Agent], url: str) -> None:
    holder, other = agents[:2]
    holder.do("begin")
    holder.do("append", event=event("generated"))
    start_waiting(other, url, "append", event=event("generated"), first_id="-1")
    holder.do("commit")
    assert other.answer().get("invalid") == "id"
    other.do("rollback")


def a_list_locks_in_the_order_of_utf8(agents: list[Agent], url: str) -> None:
    """UTF-16 has these two the other way round. A list that held the second while it waits would deadlock here."""
    holder, other = agents[:2]
    holder.do("begin")
    holder.do("append", event=event("\uff21"))
    start_waiting(other, url, "append_all", events=[event("😀"), event("\uff21")])
    holder.do("append", event=event("😀"))
    holder.do("commit")
    assert "result" in other.answer()
    other.do("commit")


def writers_that_lock_their_rows_first_meet_no_deadlock(agents: list[Agent], url: str) -> None:
    run_sql(url, "CREATE TABLE orders (id INT PRIMARY KEY, changes INT); INSERT INTO orders VALUES "
            + ", ".join(f"({order}, 0)" for order in range(ORDERS)))

    def write(seed: int) -> None:
        agent, choice = agents[seed], random.Random(seed)
        for round_ in range(ROUNDS):
            orders = choice.sample(range(ORDERS), choice.randint(1, 2))
            agent.do("begin")
            for order in sorted(orders):
                agent.do("sql", sql=f"UPDATE orders SET changes = changes + 1 WHERE id = {order}")
            for order in orders:  # In any order, and to aggregates that are new as well as old.
                agent.do("append", event=event(f"{order}.{round_ // 3}"))
            agent.do(choice.choice(["commit", "commit", "rollback"]))

    with ThreadPoolExecutor(WRITERS) as threads:
        list(threads.map(write, range(WRITERS)))


def a_bulk_transaction_locks_all_of_its_aggregates(agents: list[Agent], url: str) -> None:
    """That is more than PostgreSQL's table of locks has room for."""
    holder, other = agents[:2]
    holder.do("begin")
    for first in (0, 10_000):
        holder.do("append_all", events=[event(f"bulk {first + place}") for place in range(10_000)])
    holder.do("append", event=event("one more"))
    start_waiting(other, url, "append", event=event("one more"))
    holder.do("rollback")
    assert other.answer().get("result") == "inserted"
    other.do("rollback")


def a_consumer_with_an_old_snapshot_keeps_origins_apart(agents: list[Agent], url: str) -> None:
    late, early = agents[:2]
    late.do("begin")
    late.do("sql", sql="SELECT COUNT(*) FROM biz_event_inbox")
    early.do("begin")
    assert early.do("consume_once", consumer="billing", event_no="17", origin="eu") == {"result": True}
    early.do("commit")
    assert late.do("consume_once", consumer="billing", event_no="17", origin="us") == {"result": True}
    early.do("begin")
    assert early.do("consume_once", consumer="billing", event_no="18") == {"result": True}, "no gap is locked"
    early.do("commit")
    late.do("commit")


def check_refusal(agent: Agent) -> None:
    agent.do("begin")
    message = agent.ask("append", event=event("1")).get("error", "")
    assert all(part in message for part in ("waybill init", "GRANT SELECT, INSERT, UPDATE", "ggregates")), message
    agent.do("rollback")
    agent.do("begin")
    agent.do("append", event=event("1"), declines_lock=True)
    agent.do("commit")


def a_missing_privilege_or_table_names_its_remedies(agent: Agent, drivers: list[str], url: str) -> None:
    parts = urlsplit(url)
    user, is_postgres = parts.path[-20:], parts.scheme == "postgres"
    run_sql(url, f"CREATE USER {user} {'PASSWORD' if is_postgres else 'IDENTIFIED BY'} 'x'; "
                 f"GRANT SELECT, INSERT ON biz_outbox_event TO {user}; "
                 f"GRANT SELECT ON biz_outbox_event_archive TO {user}; GRANT INSERT ON waybill_lock TO {user}")
    as_user = parts._replace(netloc=f"{user}:x@{parts.hostname}:{parts.port}").geturl()
    try:
        run_sql(as_user, "SELECT 1")  # Some drivers log in to MySQL without TLS only once it has cached the password.
        agent.do("connect", driver=drivers[0], url=as_user)
        check_refusal(agent)
        run_sql(url, f"GRANT SELECT, UPDATE ON waybill_lock TO {user}")
        assert agent.append_alone(event("1")).get("result") == "inserted"
    finally:
        run_sql(url, (f"DROP OWNED BY {user}; " if is_postgres else "") + f"DROP USER {user}")
    run_sql(url, "DROP TABLE waybill_lock")
    for driver in drivers:
        agent.do("connect", driver=driver, url=url)
        check_refusal(agent)


def check_server(agents: list[Agent], kind: str, url: str) -> None:
    drivers = agents[0].do("drivers")[DIALECTS[kind]]
    for agent in agents:
        agent.do("connect", driver=drivers[0], url=url)
    for case in (other_aggregates_and_writers_that_decline_do_not_wait, the_generator_is_asked_after_the_wait,
                 a_list_locks_in_the_order_of_utf8, writers_that_lock_their_rows_first_meet_no_deadlock,
                 a_bulk_transaction_locks_all_of_its_aggregates, a_consumer_with_an_old_snapshot_keeps_origins_apart):
        print(kind, case.__name__, flush=True)
        case(agents, url)
    for driver in drivers:
        print(kind, driver, "takes its turn", flush=True)
        agents[1].do("connect", driver=driver, url=url)
        for is_list in (False, True):
            check_turns(agents[0], agents[1], url, is_list)
    a_missing_privilege_or_table_names_its_remedies(agents[0], drivers, url)


def main() -> None:
    with contextlib.ExitStack() as ends:
        agents = [ends.enter_context(Agent(sys.argv[1], sys.argv[2])) for _ in range(WRITERS)]
        for kind, server in servers().items():
            if server:  # SQLite has one writer at a time anyway.
                with empty_database(server) as url:
                    waybill("init", url)
                    check_server(agents, kind, url)


if __name__ == "__main__":
    main()
