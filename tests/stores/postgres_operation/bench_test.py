"""`waybill bench` measures beside a store, never on it."""

import json
import unittest

from tests.stores.postgres_operation.case import Case
from tests.support.testkit import sql, waybill


class Bench(Case):
    def test_bench_leaves_the_database_as_it_was(self):
        url = self.new_store()
        sql(url, self.events.insert(range(3)))
        state = """SELECT (SELECT array_agg(nspname ORDER BY nspname) FROM pg_namespace)::text,
                          (SELECT array_agg(publish_status) FROM biz_outbox_event)"""
        before = sql(url, state)
        done = waybill("bench", url, "--quick", "--rounds", "1", "--only", "cycle-100", "--json")
        lines = json.loads(done.stdout)["measures"]
        self.assertEqual([line["measure"] for line in lines], ["cycle-100"])
        self.assertEqual(lines[0]["other"]["is"], "naive")
        self.assertEqual(sql(url, state), before)


if __name__ == "__main__":
    unittest.main()
