"""preset_test.py LANGUAGE WORK: a package's tables with a preset are those of `waybill init --preset`."""

import json
import sys
from datetime import UTC, datetime, timedelta

from agent import Agent
from stores import DIALECTS, empty_database, run_sql, servers, waybill


def rules_of(url):
    rules = json.loads(run_sql(url, "SELECT value FROM waybill_note WHERE name = 'rules'"))
    for rule in rules.values():
        assert abs(datetime.fromisoformat(rule.pop("since")) - datetime.now(UTC)) < timedelta(hours=1)
    return rules


for kind, server in servers().items():
    with empty_database(server) as url, empty_database(server) as model:
        with Agent(*sys.argv[1:]) as agent:
            agent.do("connect", driver=agent.do("drivers")[DIALECTS[kind]][0], url=url)
            agent.do("create_schema", preset="production")
        waybill("init", model, "--preset", "production")
        assert rules_of(url) == rules_of(model), kind
        assert json.loads(waybill("init", url, "--preset", "production", "--dry-run", "--json"))["changes"] == [], kind
    print(kind, "passed")
