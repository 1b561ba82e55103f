"""The steady stream of tests/integration/brokers, through a log source that joins in the middle of it."""

import json
import unittest

from tests.integration.brokers.stream import faults_of_stream
from tests.integration.log.case import FILE, Case


class Stream(Case):
    def test_source_with_a_plain_url_joins_a_steady_stream_in_the_middle(self):
        received = self.folder / "received"

        def join():
            with received.open("w") as file:
                self.start("relay", "--from", self.url(), "--store", FILE, "--to", "stdout:", stdout=file)
            return lambda: [json.loads(line)["data"]["n"] for line in received.read_bytes().split(b"\n")[:-1]]

        self.assertEqual(faults_of_stream(self.insert, join, self.log), [])


if __name__ == "__main__":
    unittest.main()
