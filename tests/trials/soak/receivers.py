"""The far ends of the transports. Each passes what it has taken, as CloudEvents, to Trial.arrive()."""

import base64
import contextlib
import gzip
import io
import json
import random
import select
import socket
import threading
import time

from tests.trials.soak.ledger import Cause
from tests.trials.soak.processes import SLOWNESS, Process, Receiver, Reply

# Whether a receiver that fails in this way keeps the events, and its answer. None closes the connection.
FAILURES = {"error": (False, 500), "unavailable": (False, 503), "throttled": (False, 429),
            "error after taking": (True, 500), "silence after taking": (True, None)}
AWAY = ["unavailable", "throttled", "silence after taking"]  # These cost an event no attempt.
# With a long tail, these shares of the requests hang until the timeout, or are answered late, but within half of it.
HANGING, LATE, TIMEOUT = 0.02, 0.08, max(1, SLOWNESS)


def events_of(request):
    headers, media_type = request.headers, request.headers["Content-Type"]
    if media_type.startswith("application/cloudevents-batch+json"):
        return json.loads(gzip.decompress(request.body) if "Content-Encoding" in headers else request.body)
    attributes = {name: headers[f"ce-{name}"] for name in ("id", "type", "subject")}
    return [with_body(attributes, media_type, request.body)]


def with_body(attributes, media_type, body):
    if media_type.startswith("application/json"):
        return attributes | {"data": json.loads(body)}
    return attributes | {"datacontenttype": media_type, "data_base64": base64.b64encode(body).decode()}


def has_hung_up(connection, within=0):
    """Sees the end of a connection also behind commands that are not read yet, and waits so many seconds for it."""
    poll = select.poll()
    poll.register(connection, select.POLLRDHUP)
    return bool(poll.poll(1000 * within))


def forget_answer(arrivals):
    """On a busy machine the relay's timeout may end first, and it never hears the answer."""
    for arrival in arrivals:
        arrival.acknowledged = False


def reply_to(request, arrivals, status, text=""):
    if has_hung_up(request.connection):
        forget_answer(arrivals)
    return Reply(status, text, on_unread=lambda: forget_answer(arrivals))


def allow_unleased_probes(trial, name, start, end):
    """A device's store does not write the claim of a probe, so a second relay may send that event too."""
    if "device" in trial.case and len(trial.relays) > 1:
        trial.ledger.causes.append(Cause("probes without a lease", start, end + 2, 2, name))


class HttpReceiver:
    def __init__(self, trial, name, query=""):
        self.trial, self.name, self.failure = trial, name, None
        self.allowed = trial.stack.enter_context(Receiver(self.take, keeps=False)).url
        self.url = f"{self.allowed}/{name}{query}"
        if "long-tail" in trial.case:
            self.url += f"{'&' if query else '?'}timeout={TIMEOUT * 1000:.0f}ms"
        self.seen = set()  # The numbers of the events that have had their chance of a long tail.
        self.refused = {}  # A request that has an event with one of these numbers is answered with that status.

    def take(self, request):
        keeps, status = FAILURES.get(self.failure, (True, 200))
        events = events_of(request) if keeps else []
        if refusal := next(filter(None, (self.refused.get(event["id"]) for event in events)), None):
            return Reply(refusal, headers={"Retry-After": "3600"} if refusal == 500 else {"Location": "/"})
        luck = self.luck_of(events)
        if luck < HANGING:
            self.trial.note(f"{self.name} lets the request with {events[0]['id']} hang")
            start = time.monotonic()
            has_hung_up(request.connection, within=2 * TIMEOUT)
            allow_unleased_probes(self.trial, self.name, start, time.monotonic())  # A timeout can make it `down`.
            return None
        arrivals = self.trial.arrive(self.name, events, acknowledged=status == 200) if events else []
        if luck < HANGING + LATE:
            time.sleep(luck / (HANGING + LATE) * TIMEOUT / 2)
        return reply_to(request, arrivals, status) if status else None

    def luck_of(self, events):
        """A number up to 1. Only an event's first request can be unlucky, so that none uses up its attempts."""
        numbers = {event["id"] for event in events}
        if "long-tail" not in self.trial.case or not numbers or not numbers.isdisjoint(self.seen):
            return 1
        self.seen |= numbers
        return random.Random(f"{self.trial.seed}/{self.name}/{min(numbers)}").random()

    def collect(self):
        pass

    def fail(self, is_away=False):
        """A receiver that `is_away` fails in a way that counts no attempt."""
        self.failure = self.trial.chance.choice(AWAY if is_away else list(FAILURES))
        self.trial.note(f"{self.name} fails: {self.failure}")

    def recover(self):
        self.failure = None


class GzipReceiver(HttpReceiver):
    """Can also fail as a JSON parser does that is given gzip, which must cost no attempt."""

    def __init__(self, trial, name):
        super().__init__(trial, name, "?mode=batch&compression=gzip")

    def take(self, request):
        refuses = self.failure == "refuses gzip" and "Content-Encoding" in request.headers
        return 400 if refuses else super().take(request)

    def fail(self, is_away=False):
        if self.trial.chance.random() < 0.5:
            super().fail(is_away)
        else:
            self.failure = "refuses gzip"
            self.trial.note(f"{self.name} fails: {self.failure}")


class BrokerReceiver:
    """Stands in for a broker that answers each message by itself. None of its failures may cost an attempt.

    A real server could not have the relay killed between taking a message and confirming it.
    """

    def __init__(self, trial, name):
        self.trial, self.name, self.failure = trial, name, None
        self.refused_once = {}  # The key is an event's number.

    def keep(self, headers, prefix, body, failure):
        """Returns the message's arrival in a list, which is empty if the message is refused."""
        if failure == "refuses all" or self.refused_once.pop(headers[prefix + "id"], False):
            return []
        event = with_body({name: headers[prefix + name] for name in ("id", "type", "subject")},
                          headers["content-type"], body)
        return self.trial.arrive(self.name, [event], acknowledged=failure != "silence after taking")

    def collect(self):
        pass

    def fail(self, is_away=False):
        self.failure = self.trial.chance.choice(["refuses all", "silence after taking"])
        self.trial.note(f"{self.name} fails: {self.failure}")

    def recover(self):
        self.failure = None


class SqsReceiver(BrokerReceiver):
    def __init__(self, trial, name):
        super().__init__(trial, name)
        trial.environment |= {"AWS_ACCESS_KEY_ID": "trial", "AWS_SECRET_ACCESS_KEY": "trial", "AWS_REGION": "eu-west-1"}
        self.allowed = f"sqs://127.0.0.1:{trial.stack.enter_context(Receiver(self.take, keeps=False)).port}"
        self.url = f"{self.allowed}/123456789012/{name}.fifo?tls=no"

    def take(self, request):
        failure, arrivals, answer = self.failure, [], {"Successful": [], "Failed": []}
        for entry in json.loads(request.body)["Entries"]:
            headers = {name: value["StringValue"] for name, value in entry["MessageAttributes"].items()}
            decode = {None: str.encode, "base64": base64.b64decode, "empty": lambda _: b""}
            body = decode[headers.get("waybill-encoding")](entry["MessageBody"])
            if kept := self.keep(headers, "ce-", body, failure):
                answer["Successful"].append({"Id": entry["Id"]})
            else:
                answer["Failed"].append({"Id": entry["Id"], "Code": "RequestThrottled", "SenderFault": True})
            arrivals += kept
        return None if failure == "silence after taking" else reply_to(request, arrivals, 200, json.dumps(answer))


class RedisReceiver(BrokerReceiver):
    def __init__(self, trial, name):
        super().__init__(trial, name)
        listener = socket.create_server(("127.0.0.1", 0))
        self.allowed = f"redis://127.0.0.1:{listener.getsockname()[1]}"
        self.url = f"{self.allowed}/{name}"
        trial.spawn(self.accept, listener)

    def accept(self, listener):
        with listener:
            while not self.trial.over.is_set():
                if select.select([listener], [], [], 0.05)[0]:
                    self.trial.spawn(self.serve, listener.accept()[0])

    def serve(self, connection):
        with contextlib.suppress(OSError, EOFError), connection, connection.makefile("rb") as stream:
            connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while answer := self.answer(connection, *read_redis_command(stream)):
                connection.sendall(answer)
            # Closing with commands unread would reset the connection, and take earlier answers along.
            connection.shutdown(socket.SHUT_WR)
            stream.read()

    def answer(self, connection, command, *words):
        if command != b"XADD":
            return b"-ERR unknown command\r\n"
        failure, fields = self.failure, dict(zip(words[2::2], words[3::2], strict=True))
        body = fields.pop(b"data")
        headers = {name.decode(): value.decode() for name, value in fields.items()}
        if not (arrivals := self.keep(headers, "ce_", body, failure)):
            return b"-OOM command not allowed\r\n"
        if has_hung_up(connection):
            forget_answer(arrivals)
        return None if failure == "silence after taking" else b"$3\r\n1-0\r\n"


def read_redis_command(stream):
    """Raises EOFError at the end, also if a killed relay has left half a command."""
    def read_length():
        if not (line := stream.readline()).endswith(b"\n"):
            raise EOFError
        return int(line[1:])

    def read_word():
        word = stream.read(read_length())
        if stream.read(2) != b"\r\n":
            raise EOFError
        return word

    return [read_word() for _ in range(read_length())]


class FileReceiver:
    """Reads a file as it grows, a line of JSON for each event. This one is the relays' standard output."""

    START = b'{"specversion":'

    def __init__(self, trial, name, file="stdout.ndjson"):
        self.trial, self.name, self.path = trial, name, trial.folder / file
        self.url = self.allowed = "stdout:"
        self.offset, self.lock = 0, threading.Lock()
        self.path.touch()
        trial.spawn(self.follow)

    def follow(self):
        while not self.trial.over.wait(0.02):
            self.collect()

    def collect(self):
        with self.lock, self.path.open("rb") as file:
            end = self.path.stat().st_size  # On a busy machine the file can grow faster than it is read.
            file.seek(self.offset)
            for line in file:
                if self.offset >= end or not line.endswith(b"\n"):
                    break
                self.offset += len(line)
                # A writer that was killed may have left the beginning of a line in front of this one.
                self.trial.arrive(self.name, [json.loads(line[line.rindex(self.START):])])

    def fail(self, is_away=False):
        pass

    def recover(self):
        pass


class ProgramReceiver(FileReceiver):
    def __init__(self, trial, name):
        super().__init__(trial, name, "exec.ndjson")
        self.flag, self.shell = trial.folder / "failing", trial.folder / "shell"
        self.shell.symlink_to("/bin/sh")
        (trial.folder / "receive").write_text("[ ! -e failing ] || exit 75\nexec cat >> exec.ndjson\n")
        self.url = self.allowed = "exec:./shell receive"

    def fail(self, is_away=False):
        self.trial.note(f"{self.name} {'cannot be started' if is_away else 'fails'}")
        if is_away:
            self.shell.unlink()
        else:
            self.flag.touch()

    def recover(self):
        self.flag.unlink(missing_ok=True)
        if not self.shell.exists():
            self.shell.symlink_to("/bin/sh")


class ZeromqReceiver(FileReceiver):
    def __init__(self, trial, name, scheme):
        super().__init__(trial, name, "zeromq.ndjson")
        address = f"{scheme}+ipc://{trial.folder}/events"
        if scheme == "zmq+pub":
            query, words = "heartbeat=300ms", ["--from", "start", "--state", "position"]
        else:
            query, words = f"required=reader&resend={trial.options.lease * 1000:.0f}ms", ["--name", "reader"]
        self.url, self.allowed = f"{address}?{query}", "stdout:"
        self.subscriber = Process(trial, "subscriber", ["subscribe", address, *words], self.path)
        self.subscriber.start()

    def fail(self, is_away=False):
        self.trial.note("the subscriber is killed")
        self.subscriber.kill()
        now, lease = time.monotonic(), self.trial.options.lease
        self.trial.ledger.causes.append(Cause("a killed subscriber", now - lease, now + lease, destination=self.name))

    def recover(self):
        self.subscriber.start()


class HandlersReceiver:
    """Plays the service of each relay, by docs/contributing/handlers.md."""

    def __init__(self, trial, name):
        self.trial, self.name, self.fails = trial, name, False
        self.url = self.allowed = "service:"

    def serve(self, relay):
        def say(**message):
            relay.stdin.write(json.dumps(message).encode() + b"\n")
            relay.stdin.flush()

        # A relay that is killed may leave half a message.
        with contextlib.suppress(BrokenPipeError), relay.stdout, relay.stdin:
            say(kind="start", protocol=1, store=self.trial.stores[0].url, types=["*"])
            while (line := relay.stdout.readline()).endswith(b"\n"):
                call = json.loads(line)
                if call["kind"] == "call" and len(data := relay.stdout.read(call["bytes"])) == call["bytes"]:
                    say(kind="done", call=call["call"], **self.handle(call["events"], io.BytesIO(data)))

    def handle(self, events, data):
        if self.fails:
            return {"handled": 0, "failure": "retry", "reason": "the handler fails"}
        for *_, media_type, _, _, attributes, body in events:
            self.trial.arrive(self.name, [with_body(json.loads(data.read(attributes)), media_type, data.read(body))])
        return {"handled": len(events)}

    def collect(self):
        pass

    def fail(self, is_away=False):
        self.trial.note(f"{self.name} fails")
        self.fails = True

    def recover(self):
        self.fails = False


# These are the values of the factor "transport".
RECEIVERS = {"http": HttpReceiver, "http-batch": lambda trial, name: HttpReceiver(trial, name, "?mode=batch"),
             "http-gzip": GzipReceiver, "exec": ProgramReceiver, "stdout": FileReceiver, "handlers": HandlersReceiver,
             "sqs": SqsReceiver, "redis": RedisReceiver,
             "zmq-ack": lambda trial, name: ZeromqReceiver(trial, name, "zmq+ack"),
             "zmq-pub": lambda trial, name: ZeromqReceiver(trial, name, "zmq+pub")}
