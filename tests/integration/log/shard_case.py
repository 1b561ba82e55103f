"""Tables with integer keys, which one source follows by a file and another straight through."""

import json

from tests.integration.log.case import FILE, MEMORY, Case

BOTH = FILE, MEMORY


class ShardCase(Case):
    def create(self, *names):
        for name in names:
            self.sql(f"CREATE TABLE {name} (id bigint PRIMARY KEY, aggregatetype varchar(9), aggregateid varchar(9), "
                     "type varchar(9), payload text)")

    def write(self, name, keys, plus=0, session=None):
        """All events are of one aggregate. The n of each is its key `plus` that."""
        rows = ",".join(f"({key}, 'O', '1', 'P', '{json.dumps({'n': key + plus})}')" for key in keys)
        (session or self.sql)(f"INSERT INTO {name} VALUES {rows}")

    def expect(self, numbers, says=None, **options):
        """Both sources deliver just these, in this order, and the file drops no repetition."""
        for store in BOTH:
            self.assertEqual(self.drained(store, slot=store[:6], **options), list(numbers), (store, self.said))
            self.assertNotRegex(self.said, "seen before [1-9]")
            self.assertRegex(self.said, says) if says else self.assertNotIn("may be lost", self.said)
