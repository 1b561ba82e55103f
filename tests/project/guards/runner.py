"""Runs single tests of a build whose guards can be taken out, and learns which of them depend on which guard."""

import contextlib
import json
import os
import signal
import subprocess
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Test:
    name: str
    command: list[str]
    folder: str
    environment: dict[str, str]
    limit: float  # in seconds

    def passes(self, seconds: float, **variables: str) -> bool:
        """A test that does not end in time has failed. All that it started ends with it."""
        process = subprocess.Popen(self.command, cwd=self.folder, env=os.environ | self.environment | variables,
                                   stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
                                   start_new_session=True)
        try:
            return process.wait(seconds) == 0
        except subprocess.TimeoutExpired:
            return False
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()


@dataclass
class Trace:
    """A test's run with all guards in place."""

    passed: bool
    seconds: float
    guards: list[int]  # Those whose condition was true at least once. Taking out another one changes nothing.


def tests_of(build: Path, ctest_options: list[str]) -> list[Test]:
    listing = subprocess.check_output(["ctest", "--test-dir", str(build), "--show-only=json-v1", *ctest_options])
    tests = []
    for entry in json.loads(listing[listing.index(b"{"):])["tests"]:
        properties = {one["name"]: one["value"] for one in entry["properties"]}
        environment = dict(pair.split("=", 1) for pair in properties.get("ENVIRONMENT", []))
        command = [word for word in entry["command"] if word]
        tests.append(Test(entry["name"], command, properties["WORKING_DIRECTORY"], environment,
                          properties.get("TIMEOUT", 600)))
    return tests


def trace(test: Test) -> Trace:
    with tempfile.NamedTemporaryFile("r", prefix="waybill-guards.") as file:
        begun = time.monotonic()
        passed = test.passes(test.limit, WAYBILL_GUARD_TRACE=file.name)
        return Trace(passed, time.monotonic() - begun, sorted({int(line) for line in file}))


def verdict(guard: int, traced: list[tuple[Test, Trace]], seconds: float) -> tuple[bool, str]:
    """Whether a test fails without the guard, and the same in words. Tests begin for `seconds`.

    A test that makes few guards apply is the likeliest to be about this one, and a short one is cheap to try.
    """
    reaching = sorted((pair for pair in traced if pair[1].passed and guard in pair[1].guards),
                      key=lambda pair: (pair[1].seconds + 0.02) * len(pair[1].guards))
    end = time.monotonic() + seconds
    for tried, (test, usual) in enumerate(reaching):
        if time.monotonic() > end:
            return False, f"{tried} of {len(reaching)} tests were tried"
        if not test.passes(15 + 4 * usual.seconds, WAYBILL_GUARD=str(guard)):
            return True, test.name
    return False, f"{len(reaching)} tests pass without it" if reaching else "no test makes it apply"
