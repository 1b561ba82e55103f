"""bench_test.py WAYBILL: the measures `steady`, `calls` and `trouble` print their lines, and leave no file."""

import json
import os
import subprocess
import sys
import tempfile


def lines_of(command, measure):
    with tempfile.TemporaryDirectory() as folder:
        report = subprocess.run([command, "bench", "--store", f"sqlite:{folder}/a.db", "--only", measure, "--quick",
                                 "--rounds", "1", "--json"], check=True, stdout=subprocess.PIPE).stdout
        assert not os.listdir(folder)
    return json.loads(report)["measures"]


def main(command):
    lines = lines_of(command, "steady")
    assert [line["unit"] for line in lines] == ["events/s", "events/s", "times", "events/s"], lines
    titles = [line["title"] for line in lines_of(command, "calls")]
    assert len(set(titles)) == 4 * 19 and "retry, API, one aggregate" in titles, titles
    counts = [line["details"]["events"] for line in lines_of(command, "trouble")]
    assert counts == [200, 198, 199, 200, 100], "it measures no stalled event, and of an outage only its own"


if __name__ == "__main__":
    main(*sys.argv[1:])
