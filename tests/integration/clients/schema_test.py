"""schema_test.py LANGUAGE WORK: a package makes the store that `waybill init` makes, and leaves an older one alone."""

import json
import sys

from tests.integration.clients.agent import Agent
from tests.integration.clients.stores import (DIALECTS, RULES, drain, empty_database, make_older_store, run_sql,
                                              servers, waybill)


def connect(agent: Agent, kind: str, url: str) -> None:
    agent.do("connect", driver=agent.do("drivers")[DIALECTS[kind]][0], url=url)


def event(number: str, attempts: int | None = None) -> dict[str, object]:
    members = {"event_no": number, "aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "T", "data": {}}
    return members if attempts is None else {**members, "max_retry_count": attempts}


def rules_of(url: str) -> list[dict[str, dict[str, str]]]:
    """Returns the rules of each table of events, without their times, which printed SQL does not know."""
    notes = [json.loads(line) for line in run_sql(url, f"SELECT value FROM {RULES} ORDER BY name").splitlines()]
    for rules in notes:
        for rule in rules.values():
            rule.pop("since", None)
    return notes


def a_new_store_is_that_of_init(kind: str, server: str) -> None:
    with empty_database(server) as model:
        waybill("init", model)
        wanted = rules_of(model)
    assert wanted[0]["preset"]["value"] == "production", wanted
    for members in ({}, {"preset": "production"}):
        with empty_database(server) as url:
            with Agent(*sys.argv[1:]) as agent:
                connect(agent, kind, url)
                agent.do("create_schema", **members)
            assert rules_of(url) == wanted, members
            assert json.loads(waybill("init", url, "--dry-run", "--json"))["changes"] == [], members


def an_older_store_stores_attempts_as_given_and_gets_no_rules(kind: str, server: str) -> None:
    with empty_database(server) as url:
        make_older_store(url)
        with Agent(*sys.argv[1:]) as agent:
            connect(agent, kind, url)
            agent.do("begin")
            for attempts in (5, 40, None):
                agent.do("append", event=event(f"{attempts}", attempts))
                agent.do("append_all", events=[event(f"{attempts}{letter}", attempts) for letter in "ab"])
            agent.do("commit")
            stored = run_sql(url, "SELECT max_retry_count FROM biz_outbox_event ORDER BY id").split()
            assert stored == ["5"] * 3 + ["40"] * 6, stored
            assert len(drain(url)) == 9
            agent.ask("create_schema")  # Most databases refuse it, because the tables exist.
        assert rules_of(url) == []


for name, address in servers().items():
    for case in (a_new_store_is_that_of_init, an_older_store_stores_attempts_as_given_and_gets_no_rules):
        print(name, case.__name__, flush=True)
        case(name, address)
