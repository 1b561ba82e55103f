"""bench_test.py WAYBILL: the measures `views`, `steady`, `calls` and `trouble` print their lines, and leave no file."""

import json
import os
import subprocess
import sys
import tempfile

BASELINES = [("GET /api/v1/stats", "4,000 events"), ("GET /metrics", "4,000 events"), ("waybill who", "4,000 events"),
             ("waybill show", "4,000 events"), ("waybill check", "COUNT(*) of the table"),
             ("waybill check", "COUNT(*) of the backlog")]


def lines_of(command, measure):
    with tempfile.TemporaryDirectory() as folder:
        report = subprocess.run([command, "bench", "--store", f"sqlite:{folder}/a.db", "--only", measure, "--quick",
                                 "--rounds", "1", "--json"], check=True, stdout=subprocess.PIPE).stdout
        assert not os.listdir(folder)
    return json.loads(report)["measures"]


def main(command):
    lines = lines_of(command, "views")
    assert [(line["title"].split(",")[0], line["other"]["is"]) for line in lines] == BASELINES, lines
    lines = lines_of(command, "steady")
    assert [line["unit"] for line in lines] == ["events/s", "events/s", "times", "events/s"], lines
    titles = [line["title"] for line in lines_of(command, "calls")]
    assert len(set(titles)) == 4 * 19 and "retry, API, one aggregate" in titles, titles
    counts = [line["details"]["events"] for line in lines_of(command, "trouble")]
    assert counts == [200, 198, 199, 200, 100], "it measures no stalled event, and of an outage only its own"


if __name__ == "__main__":
    main(*sys.argv[1:])
