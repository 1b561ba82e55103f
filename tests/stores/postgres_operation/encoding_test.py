"""A database with the encoding SQL_ASCII keeps any bytes, as SQLite does."""

import json
import os
import unittest

from tests.stores.postgres_operation.case import Case
from tests.support.testkit import WAYBILL, changed, run, sql, unique_name, waybill


class Encoding(Case):
    def test_an_event_that_is_not_utf8_becomes_dead_and_the_other_events_are_delivered(self):
        server, name = os.environ["WAYBILL_TEST_POSTGRES"], unique_name()
        # The test server sorts with ICU from version 15, and ICU does not take this encoding.
        provider = "LOCALE_PROVIDER libc" if int(sql(server, "SHOW server_version_num")[0][0]) >= 150000 else ""
        sql(server, f"CREATE DATABASE {name} ENCODING 'SQL_ASCII' LOCALE 'C' {provider} TEMPLATE template0")
        self.stack.callback(sql, server, f"DROP DATABASE {name} WITH (FORCE)")
        url = changed(server, database=name)
        waybill("init", url)
        for number, text in ("latin1", "Jos\u00e9".encode("latin-1")), ("utf8", "Jos\u00e9".encode()):
            payload = f"convert_from(decode('22{text.hex()}22', 'hex'), 'SQL_ASCII')::json"
            sql(url, f"SELECT waybill_append('{number}', 'ORDER', '{number}', 'PAID', {payload})")
        sent = run(WAYBILL, "relay", "--store", url, "--to", "stdout:", "--drain", status=3).stdout.splitlines()
        self.assertEqual([json.loads(line)["data"] for line in sent], ["Jos\u00e9"])
        self.assertIn("latin1", run(WAYBILL, "list", "--store", url, "--status", "dead").stdout)


if __name__ == "__main__":
    unittest.main()
