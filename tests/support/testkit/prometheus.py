"""Reads a page of metrics, and has Prometheus's own promtool run the packaged alerts on it."""

import json
import re
import subprocess
import tempfile
import urllib.error
import urllib.request

from .commands import TOOLS
from .waiting import PATIENCE

MONITORING = TOOLS / "packaging" / "monitoring"
OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def get(port, path):
    """Status and text; 0 while nobody answers."""
    try:
        with OPENER.open(f"http://127.0.0.1:{port}{path}", timeout=PATIENCE) as response:
            return response.status, response.read().decode()
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode()
    except OSError:
        return 0, ""


def samples(page):
    """Each series of a page as (name, labels) with its value."""
    for line in page.splitlines():
        if not line.startswith("#"):
            name, labels, value = re.fullmatch(r"(\w+)(?:\{(.*)\})? (\S+)", line).groups()
            yield name, dict(re.findall(r'(\w+)="((?:\\.|[^"\\])*)"', labels or "")), float(value)


def series_of(page, course, job="a", instance=0, aging=()):
    """promtool's input for a page that stays as it is, a sample a minute. `course` is their number, as in "x70".

    The metrics in `aging` are ages, and go on growing unless they are 0.
    """
    for name, labels, value in samples(page):
        listed = "".join(f',{label}="{text}"' for label, text in labels.items())
        yield {"series": f'{name}{{job="{job}",instance="{instance}"{listed}}}',
               "values": f"{value:f}+{60 if name in aging and value else 0}{course}"}


def promtool(*words, text=None):
    done = subprocess.run(["promtool", *map(str, words)], input=text, capture_output=True, text=True, timeout=PATIENCE,
                          check=False)
    if done.returncode != 0:
        raise AssertionError(f"promtool {words}: {done.stdout}{done.stderr}")


def test_alerts(cases, interval="2m"):
    """Raises AssertionError unless each of promtool's cases holds for the packaged alerts."""
    with tempfile.NamedTemporaryFile("w", suffix=".yml") as file:
        json.dump({"rule_files": [str(MONITORING / "alerts.yml")], "evaluation_interval": interval, "tests": cases},
                  file)
        file.flush()
        promtool("test", "rules", file.name)
