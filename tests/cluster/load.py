"""The producers and relays of a trial."""

import contextlib
import itertools
import json
import os
import subprocess
import threading
import time

import pymysql
from servers import ENVIRONMENT, PATIENCE, run

LANES = 3
AGGREGATES = 1000  # of a lane
INSERT = ("INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
          "publish_channel, event_payload) VALUES {} ON DUPLICATE KEY UPDATE event_no = biz_outbox_event.event_no")


def waybill(verb, address, *words, **how):
    return run(os.environ["WAYBILL_COMMAND"], verb, "--store", address.url(), *words, **how)


def aggregate_of(number):
    """Lane `number % LANES` writes it. Four events in a row share one, so that batches end within aggregates."""
    return number % LANES + LANES * (number // (4 * LANES) % AGGREGATES)


def as_lines(numbers, aggregate=aggregate_of):
    return "".join(json.dumps({"event_no": f"E{number}", "aggregate_type": "ORDER", "event_type": "CHANGED",
                               "aggregate_id": str(aggregate(number)), "event_payload": {"n": number}}) + "\n"
                   for number in numbers)


class Producers:
    """Write the events 0 to `allowed`, each lane its own aggregates in order, each batch to the next address.

    A batch that fails, or whose outcome is unknown, is written again elsewhere. One lane uses `waybill put`, the others
    plain SQL as docs/mysql.md says.
    """

    def __init__(self, stack, addresses):
        self.addresses, self.allowed, self.ended, self.failure = addresses, 0, False, None
        self.next = list(range(LANES))
        self.repeated = [0] * LANES
        for lane in range(LANES):
            thread = threading.Thread(target=self.work, args=(lane,))
            thread.start()
            stack.callback(thread.join)
        stack.callback(setattr, self, "ended", True)

    def written(self):
        if self.failure:
            raise self.failure
        return sum(number // LANES for number in self.next)

    def work(self, lane):
        write, size = (self.put, 502) if lane == 0 else (self.insert, 102)
        sessions = {}
        try:
            for address in itertools.cycle(self.addresses[lane:] + self.addresses[:lane]):
                while self.next[lane] >= self.allowed and not self.ended:
                    time.sleep(0.02)
                if self.ended:
                    return
                numbers = range(self.next[lane], self.allowed, LANES)[:size]
                if write(address, numbers, sessions):
                    self.next[lane] = numbers[-1] + LANES
                else:
                    self.repeated[lane] += 1
                    time.sleep(0.05)
        except Exception as error:
            self.failure = error
        finally:
            for session in sessions.values():
                session.close()

    @staticmethod
    def put(address, numbers, _sessions):
        done = waybill("put", address, input=as_lines(numbers), check=False)
        if done.returncode not in (0, 1):
            raise RuntimeError(f"put: exit status {done.returncode}\n{done.stderr}")
        return done.returncode == 0

    @staticmethod
    def insert(address, numbers, sessions):
        rows = ",".join(f"""('E{number}','ORDER','{aggregate_of(number)}','CHANGED','shop','MQ','{{"n":{number}}}')"""
                        for number in numbers)
        try:
            if address not in sessions:
                sessions[address] = address.connect()
                if "MariaDB" in sessions[address].get_server_info():
                    sessions[address].query("SET wsrep_sync_wait = 7")
            for statement in ("BEGIN", INSERT.format(rows), "COMMIT"):
                sessions[address].query(statement)
            return True
        except pymysql.Error:
            with contextlib.suppress(KeyError):
                sessions.pop(address).close()
            return False


class Relays:
    """One for each address, named after it. All append to one file, which so has the order of their deliveries."""

    def __init__(self, stack, folder, addresses, flags):
        self.deliveries, self.processes = folder / "deliveries", {}
        for address in addresses:
            with self.deliveries.open("ab") as output, (folder / f"relay-{address.name}.log").open("ab") as log:
                process = subprocess.Popen(
                    [os.environ["WAYBILL_COMMAND"], "relay", "--store", address.url(), "--to", "stdout:?format=event",
                     "--order", "aggregate", "--owner", address.name, *flags],
                    stdout=output, stderr=log, env=ENVIRONMENT)
            stack.callback(process.wait)
            stack.callback(process.kill)
            self.processes[address.name] = process
        self.reader = stack.enter_context(self.deliveries.open("rb"))
        self.lines = 0

    def delivered(self):
        """Repetitions included."""
        for name, process in self.processes.items():
            if process.poll() is not None:
                raise RuntimeError(f"the relay of {name} has ended by itself, with status {process.returncode}")
        while chunk := self.reader.read(1 << 20):
            self.lines += chunk.count(b"\n")
        return self.lines

    def stop(self):
        """Their exit statuses."""
        for process in self.processes.values():
            process.terminate()
        return [process.wait(2 * PATIENCE) for process in self.processes.values()]
