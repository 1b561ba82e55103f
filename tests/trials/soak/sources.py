"""Events that reach a store through `waybill consume`: a service that publishes them, its broker, and the reader."""

import json
import select
import signal
import socket
import threading
import time
from contextlib import contextmanager, suppress

from tests.trials.soak.processes import PATIENCE, Process
from tests.trials.soak.producers import Producer

CONNECT, CONNACK, PUBLISH, PUBACK, SUBSCRIBE, SUBACK, PINGREQ, PINGRESP, DISCONNECT = 1, 2, 3, 4, 8, 9, 12, 13, 14
AT_LEAST_ONCE, AGAIN = 2, 8  # These are flags of a PUBLISH.
TOPIC = b"orders"
IN_FLIGHT = 20


def packet(kind, content=b"", flags=0):
    head, length = [kind << 4 | flags], len(content)
    while length > 127:
        head.append(length & 127 | 128)
        length >>= 7
    return bytes([*head, length]) + content


class Broker:
    """Speaks as much MQTT 3.1.1 as one reader with a lasting session needs.

    A real server could not tell when it got which acknowledgement, or kill the reader at that moment. Thread-safe.
    """

    def __init__(self, trial):
        self.trial, self.listener = trial, socket.create_server(("127.0.0.1", 0))
        self.url = f"mqtt://127.0.0.1:{self.listener.getsockname()[1]}/{TOPIC.decode()}?version=3.1.1&client_id=reader"
        self.waiting = {}  # The key is a packet's identifier, and the value an event and its message.
        self.published, self.subscriptions, self.ever_sent, self.traps = 0, 0, set(), []
        trial.spawn(self.run)

    def publish(self, messages):
        """Takes pairs of event and message all at once, so that the reader gets them in one batch."""
        entries = {((self.published + at) % 65535 + 1).to_bytes(2): one for at, one in enumerate(messages)}
        self.published += len(entries)
        self.waiting.update(entries)

    def spring_trap(self):
        """Returns whether there was one. Of several threads, one gets it."""
        try:
            trap = self.traps.pop()
        except IndexError:
            return False
        trap()
        return True

    def run(self):
        with self.listener:
            while not self.trial.over.is_set():
                if select.select([self.listener], [], [], 0.05)[0]:
                    with suppress(ConnectionError), self.listener.accept()[0] as connection:
                        connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                        self.serve(connection)

    def serve(self, connection):
        under_way, has_session = set(), False
        while not self.trial.over.is_set():
            if not select.select([connection], [], [], 0.02)[0]:
                if has_session:
                    connection.sendall(self.next_messages(under_way))
                continue
            kind, content = read_packet(connection)
            if kind == CONNECT:
                has_session = self.subscriptions > 0
                connection.sendall(packet(CONNACK, bytes([has_session, 0])))
            elif kind == SUBSCRIBE:
                connection.sendall(packet(SUBACK, content[:2] + b"\1"))
                self.subscriptions, has_session = self.subscriptions + 1, True
            elif kind == PINGREQ:
                connection.sendall(packet(PINGRESP))
            elif kind == DISCONNECT or (kind == PUBACK and not self.take_acknowledgement(content, under_way)):
                return

    def next_messages(self, under_way):
        packets = []
        for identifier, (event, message) in list(self.waiting.copy().items())[:IN_FLIGHT]:
            if identifier not in under_way:
                is_again = event.number in self.ever_sent
                event.offered_again += is_again
                under_way.add(identifier)
                self.ever_sent.add(event.number)
                packets.append(packet(PUBLISH, len(TOPIC).to_bytes(2) + TOPIC + identifier + message,
                                      AT_LEAST_ONCE | AGAIN * is_again))
        return b"".join(packets)

    def take_acknowledgement(self, identifier, under_way):
        """Returns False if a trap has killed the reader.

        The first acknowledgement of its batch then counts, which loses an event that was not committed yet. The last
        one never does, so that the next reader gets an event that is stored already.
        """
        under_way.remove(identifier)
        is_killed = self.spring_trap()
        if under_way or not is_killed:
            event, _ = self.waiting.pop(identifier)
            event.committed = time.monotonic()
        return not is_killed


def read_packet(connection):
    def read(count):
        if len(data := connection.recv(count, socket.MSG_WAITALL)) < count:
            raise ConnectionResetError
        return data

    kind, length = read(2)
    assert length < 128, "the reader sends only short packets"
    return kind >> 4, read(length) if length else b""


class Publisher(Producer):
    """A service that gives its events to a broker. They are owed from then on, and committed when acknowledged."""

    def __init__(self, trial, store):
        super().__init__(trial, store, "source", "put")
        self.broker = Broker(trial)

    def section(self, in_flight, _parent):
        """The settings of its source in the reader's file."""
        return f'url = "{self.broker.url}&in_flight={in_flight}"\n'

    def write(self):
        self.publish()
        time.sleep(0.1)

    def publish(self, count=None):
        events = self.new_events(count)
        for event in events:
            event.committing, event.outcome = time.monotonic(), "committed"
        self.trial.ledger.published[self.store.name] += events
        self.broker.publish([(event, json.dumps(self.line_of(event)).encode()) for event in events])


class Reader(Process):
    """One `waybill consume` with a source for each store."""

    def __init__(self, trial, publishers):
        super().__init__(trial, "reader", ["consume", "--config", "reader.toml"], trial.folder / "reader.out")
        self.publishers, self.in_flight = publishers, IN_FLIGHT
        self.configure()

    @property
    def brokers(self):
        return [publisher.broker for publisher in self.publishers]

    def configure(self):
        first, *others = self.publishers
        if others:
            text = "".join(f"{one.store.section()}[[store.source]]\n{one.section(self.in_flight, 'store.source')}"
                           for one in self.publishers)
        else:
            text = f"{first.store.config.read_text()}[[source]]\n{first.section(self.in_flight, 'source')}"
        path = self.trial.folder / "reader.toml"
        path.touch(mode=0o600)
        path.write_text(text)

    @contextmanager
    def subscribing(self):
        """Waits afterwards until each source has subscribed anew. By then the reader has prepared for signals, too."""
        before = {broker: broker.subscriptions for broker in self.brokers}
        yield
        if not self.trial.until(lambda: all(one.subscriptions > count for one, count in before.items()), PATIENCE):
            self.complain(f"has not subscribed within {PATIENCE} s")

    def start(self):
        with self.subscribing():
            super().start()
        self.trial.note("started: reader")

    def restart(self):
        self.trial.note("the reader is stopped")
        self.stop()
        self.start()

    def reload(self):
        self.trial.note("the reader gets SIGHUP")
        self.in_flight = IN_FLIGHT - 1 if self.in_flight == IN_FLIGHT else IN_FLIGHT
        self.configure()
        with self.subscribing():
            self.signal(signal.SIGHUP)

    def crash(self):
        """Kills it amid the acknowledgements of a batch, or after a second if none comes, and starts it again."""
        publisher, killed = self.trial.chance.choice(self.publishers), threading.Event()
        with publisher.lock:
            publisher.broker.traps.append(lambda: (self.kill(), killed.set()))
            publisher.publish(3)
        if not killed.wait(1):
            publisher.broker.spring_trap()
        killed.wait()
        self.trial.note("the reader is killed")
        self.start()

    @contextmanager
    def commits_in_doubt(self):
        """The reader repeats a commit whose connection broke, which is as if its messages had come again."""
        events = [event for broker in self.brokers for event, _ in broker.waiting.copy().values()]
        start = time.monotonic()
        yield
        events += [event for some in self.trial.ledger.published.values() for event in some if event.begun > start]
        for event in events:
            event.offered_again += 1

    def has_caught_up(self):
        return not any(broker.waiting for broker in self.brokers)
