"""between_languages_test.py CPP-AGENT WORK: what one language has written, each other one knows again or waits for."""

import contextlib
import itertools
import sys

from tests.integration.clients.agent import LANGUAGES, Agent
from tests.integration.clients.stores import DIALECTS, drain, empty_database, servers, waybill
from tests.integration.clients.turns import check_turns

# Each language's serialiser has its own spelling for some of these.
DATA = {"text": "订单 😀 <&> \u2028 / \"\\\n\x7f", "numbers": [1, 2.5, 1e21, 1e-7, -0.1, 2**53 - 1], "none": None}


def event_by(language, **changes):
    return {"event_no": f"by-{language}", "aggregate_type": "ORDER", "aggregate_number": "17",
            "event_type": "ORDER_PAID", "topic": "order.paid", "event_headers": '{"tenant":"acme"}', "data": DATA,
            **changes}


def check_repetitions(agents, when):
    for writer, repeater in itertools.product(agents, repeat=2):
        where = f"{when}, written in {writer.language} and again in {repeater.language}"
        answer = repeater.append_alone(event_by(writer.language))
        assert answer.get("result") == "duplicate", f"{where}: {answer}"
        answer = repeater.append_alone(event_by(writer.language, data={**DATA, "none": 0}))
        assert answer.get("conflict") == "event_payload", f"{where}: {answer}"


def check_inbox(agents):
    results = []
    for agent in agents:
        agent.do("begin")
        results.append(agent.do("consume_once", consumer="billing", event_no="订单 😀")["result"])
        agent.do("commit")
    assert results == [True, False, False, False, False], results


def main():
    with contextlib.ExitStack() as ends:
        agents = [ends.enter_context(Agent(name, sys.argv[1] if name == "cpp" else f"{sys.argv[2]}/{name}"))
                  for name in LANGUAGES]
        for kind, server in servers().items():
            with empty_database(server) as url:
                waybill("init", url)
                for agent in agents:
                    agent.do("connect", driver=agent.do("drivers")[DIALECTS[kind]][0], url=url)
                    assert agent.append_alone(event_by(agent.language))["result"] == "inserted"
                check_repetitions(agents, kind)
                check_inbox(agents)
                assert [(one["id"], one["data"]) for one in drain(url)] == [(f"by-{name}", DATA) for name in LANGUAGES]
                waybill("archive", url, "--older-than", "0s")
                check_repetitions(agents, f"{kind} after archive")
                assert drain(url) == []
                for first, second in itertools.permutations(agents, 2) if server else ():
                    check_turns(first, second, url)
            print(f"{kind}: all {len(agents) ** 2} pairs agree")


if __name__ == "__main__":
    main()
