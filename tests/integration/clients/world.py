"""What each case of handlers_test.py runs in: an empty database, and the services that it starts there."""

import contextlib

from tests.integration.clients.service import Service
from tests.integration.clients.stores import DIALECTS, PATIENCE, empty_database, run_sql, waybill

QUICK = ["--retry", "50ms", "--lease", "3s", "--recovery", "200ms"]
SERIAL = {"sqlite": "INTEGER PRIMARY KEY", "mysql": "BIGINT AUTO_INCREMENT PRIMARY KEY", "postgres": "BIGSERIAL"}


class World(contextlib.ExitStack):
    def __init__(self, options, variant, kind, server):
        super().__init__()
        self.options, self.variant, self.kind = options, variant, kind
        self.url = self.enter_context(empty_database(server))

    def init(self):
        waybill("init", self.url)
        self.sql(f"CREATE TABLE handled (seq {SERIAL[DIALECTS[self.kind]]}, event_no TEXT, aggregate_id TEXT)")

    def sql(self, statement):
        return run_sql(self.url, statement)

    def start(self, **settings):
        settings = {"store": self.url, "variant": self.variant, "arguments": QUICK} | settings
        return self.enter_context(Service(self.options.language, self.options.work, **settings))

    def drain(self, **settings):
        """Returns the numbers of the handled events, or else the error."""
        service = self.start(**{"drain_ms": int(PATIENCE * 1000), "arguments": []} | settings)
        [answer] = service.expect(lambda: service.heard["drained"] + service.heard["error"], "the end of the drain")
        assert not service.children(), "the relay has outlived its drain"
        return answer

    def column(self, no, name):
        return self.sql(f"SELECT {name} FROM biz_outbox_event WHERE event_no = '{no}'")

    def is_delivered(self, no):
        return self.column(no, "publish_status") == "2"

    def undelivered(self):
        return int(self.sql("SELECT count(*) FROM biz_outbox_event WHERE publish_status <> 2"))

    def is_dead(self, no):
        return no in waybill("list", self.url, "--status", "dead")

    def handled(self):
        return self.sql("SELECT event_no FROM handled ORDER BY seq").split()
