"""A language's test service as a process (handlers.md), and the events for it."""

import contextlib
import json
import os
import signal
import subprocess
import threading
from pathlib import Path

from tests.integration.clients.stores import PATIENCE, eventually

VARIANTS = {"java": ["plain"], "python": ["plain", "async"], "node": ["async", "plain"], "go": ["plain"]}


def event(no, aggregate=None, payload=None, **columns):
    return {"event_no": no, "aggregate_type": "ORDER", "aggregate_id": str(no if aggregate is None else aggregate),
            "event_type": "PAID", "event_source": "shop", "event_payload": payload or {}} | columns


def put(url, events):
    lines = "".join((one if isinstance(one, str) else json.dumps(one)) + "\n" for one in events)
    subprocess.run([os.environ["WAYBILL_COMMAND"], "put", "--quiet", "--store", url], input=lines.encode(),
                   stdout=subprocess.DEVNULL, timeout=PATIENCE, check=True)


class Service(contextlib.AbstractContextManager):
    """Starts at once. `heard` has the values of its lines by their first member."""

    def __init__(self, language, work, **settings):
        settings = {"variant": VARIANTS.get(language, ["plain"])[0], "types": ["PAID"], "mode": "report",
                    "program": os.environ["WAYBILL_COMMAND"]} | settings
        # Children inherit the mark, so that they can be found after their parent's death.
        self.mark = os.urandom(8).hex()
        runner = [] if language == "cpp" else [Path(__file__).parent / language / "run", "service"]
        command = [*runner, work, json.dumps(settings)]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                        env=os.environ | {"SERVICE_MARK": self.mark})
        self.heard = {"ready": [], "error": [], "log": [], "event": [], "status": [], "second": [], "drained": []}
        self.reports = threading.Semaphore(0)
        self.reader = threading.Thread(target=self.read, daemon=True)
        self.reader.start()

    def read(self):
        for line in self.process.stdout:
            if line.startswith(b"{") and line.endswith(b"\n"):
                message = json.loads(line)
                kind = next(kind for kind in self.heard if kind in message)
                self.heard[kind].append(f"{message['level']} {message['log']}" if kind == "log" else message[kind])
                if kind == "event":
                    self.reports.release()

    def expect(self, condition, what):
        """Waits for the condition, which the service must live to see."""
        def holds():
            has_ended = not self.reader.is_alive()
            value = condition()
            assert value or not has_ended, f"the service ended before {what}: {self.heard['error']}"
            return value
        return eventually(holds, what)

    def ready(self):
        self.expect(lambda: self.heard["ready"], "its start")
        return self

    def attempts(self, no):
        return [one["attempt"] for one in self.heard["event"] if one["no"] == no]

    def status(self):
        known = len(self.heard["status"])
        self.process.stdin.write(b"status\n")
        self.process.stdin.flush()
        return self.expect(lambda: self.heard["status"][known:], "its status")[0]

    def children(self):
        """The ids of the living processes that the service has started."""
        found = []
        for path in Path("/proc").glob("[0-9]*/environ"):
            with contextlib.suppress(OSError):
                if self.mark.encode() in path.read_bytes() and int(path.parent.name) != self.process.pid:
                    found.append(int(path.parent.name))
        return found

    def kill_relay(self):
        for child in self.expect(self.children, "a relay"):
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)

    def stop(self):
        self.process.terminate()
        self.process.wait(PATIENCE)
        assert not self.children(), "the relay has outlived a service that stopped in the usual way"
        self.reader.join(PATIENCE)

    def kill(self):
        self.process.kill()
        self.process.wait()
        eventually(lambda: not self.children(), "the end of a killed service's relay")

    def __exit__(self, failure, *_):
        if failure:
            print(*(line[:400] for line in self.heard["log"][-15:]), sep="\n")
        self.kill()
        self.reader.join(PATIENCE)
        self.process.stdout.close()
        with contextlib.suppress(BrokenPipeError):
            self.process.stdin.close()
