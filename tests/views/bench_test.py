"""bench_test.py WAYBILL: `waybill bench --only views` times each view against its baseline, and leaves no file."""

import json
import os
import subprocess
import sys
import tempfile

BASELINES = [("GET /api/v1/stats", "4,000 events"), ("GET /metrics", "4,000 events"), ("waybill who", "4,000 events"),
             ("waybill show", "4,000 events"), ("waybill check", "COUNT(*) of the table"),
             ("waybill check", "COUNT(*) of the backlog")]


def main(command):
    with tempfile.TemporaryDirectory() as folder:
        report = subprocess.run([command, "bench", "--store", f"sqlite:{folder}/a.db", "--only", "views", "--quick",
                                 "--rounds", "1", "--json"], check=True, stdout=subprocess.PIPE).stdout
        lines = json.loads(report)["measures"]
        assert [(line["title"].split(",")[0], line["other"]["is"]) for line in lines] == BASELINES, lines
        assert not os.listdir(folder)


if __name__ == "__main__":
    main(*sys.argv[1:])
