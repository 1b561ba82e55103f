"""What the tests of handlers share."""

import logging
import os
import unittest
from typing import Any

from tests.integration.clients import stores
from tests.integration.clients.python.support import servers

SUCCEEDED, DEAD = "2", "3"
# The tests' handlers fail on purpose.
logging.getLogger("waybill").addHandler(logging.NullHandler())


def settings(**others: Any) -> dict[str, Any]:
    return {"program": os.environ["WAYBILL_COMMAND"], **others}


def new_store(test: unittest.TestCase, kind: str = "sqlite") -> str:
    url: str = test.enterContext(stores.empty_database(servers()[kind]))
    stores.waybill("init", url)
    return url


def add(url: str, *numbers: str) -> None:
    """Adds events of the type T, which die at their first failure."""
    rows = ",".join(f"('{number}', 'ORDER', '{number}', 'T', 'shop', 'MQ', '{{}}', 1)" for number in numbers)
    stores.run_sql(url, "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, "
                        f"event_source, publish_channel, event_payload, max_retry_count) VALUES {rows}")


def column(url: str, name: str, table: str = "biz_outbox_event") -> list[str]:
    return str(stores.run_sql(url, f"SELECT {name} FROM {table} ORDER BY event_no")).splitlines()


def outcomes(url: str) -> list[str]:
    """Waits until all events have ended, and returns their states in the order of their numbers."""
    assert stores.eventually(lambda: set(column(url, "publish_status")) <= {SUCCEEDED, DEAD})
    return column(url, "publish_status")
