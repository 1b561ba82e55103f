"""What the tests of `waybill reconcile` share: a store, and the command's answer."""

import contextlib
import json
import unittest
from datetime import UTC, datetime, timedelta
from typing import Any

from tests.support.testkit import new_folder, waybill

COUNTS = ("arrived", "missing", "too_recent", "too_old", "undelivered", "elsewhere", "uncertain", "purged",
          "sent_again")
STATUSES = {"complete": 0, "missing": 3, "inconclusive": 4}


def hours_ago(hours: float) -> datetime:
    return datetime.now(UTC) - timedelta(hours=hours)


def drain(store: str, *words: str) -> list[str]:
    """Delivers what is due, and returns the numbers in their order."""
    lines = waybill("relay", store, "--to", "stdout:", "--drain", *words).stdout.splitlines()
    return [json.loads(line)["id"] for line in lines]


class WithOutbox(unittest.TestCase):
    other_side: list[str]  # These are the flags that name it.

    def setUp(self) -> None:
        self.folder = new_folder(self.enterContext(contextlib.ExitStack()))
        self.store = f"sqlite:{self.folder}/shop.db"

    def put(self, *numbers: str, age: float = 0, **fields: Any) -> None:
        """`age` is in hours."""
        common = {"aggregate_type": "ORDER", "aggregate_id": "1", "event_type": "PAID", "event_payload": {"id": 1},
                  "create_time": hours_ago(age).isoformat()}
        waybill("put", self.store, stdin="\n".join(json.dumps(common | fields | {"event_no": one}) for one in numbers))

    def expect(self, verdict: str, names: list[str], *words: str, grace: str = "0s", **counts: int) -> str:
        """Checks the whole answer, in which the counts that are not given must be 0. Returns its notes."""
        done = waybill("reconcile", self.store, *self.other_side, "--json", "--grace", grace, *words,
                       status=STATUSES[verdict])
        *events, summary = map(json.loads, done.stdout.splitlines())
        notes = summary.pop("notes")
        self.assertEqual(summary, dict.fromkeys(COUNTS, 0) | {"verdict": verdict, "missing": len(names)} | counts)
        self.assertEqual([event["event_no"] for event in events], names)
        return "\n".join(notes)

    def refusal(self, *words: str, status: int = 2, **how: Any) -> str:
        done = waybill("reconcile", self.store, *words, status=status, **how)
        self.assertEqual(done.stdout, "")
        return done.stderr
