"""A broker as a client that shares no code with waybill sees it: what all kinds have in common."""

import signal
import subprocess
from dataclasses import dataclass, field
from pathlib import Path
from urllib.parse import urlencode

from tests import ROOT
from tests.support.testkit import PATIENCE, eventually  # noqa: F401

BROKER_SERVER = ROOT / "tools/broker-server"


@dataclass
class Message:
    headers: dict
    body: bytes
    content_type: str = None
    native: dict = field(default_factory=dict)  # what only this protocol has


class Peer:
    """A server in a folder. Each kind can create(topic), remove(topic), write(topic, messages), and read(topic) once.

    Clients are imported where they are used: a run needs one of them, and together they take a second to load.
    """

    kind = prefix = address = None
    login = ""
    is_source = True  # whether `waybill consume` can read it
    has_positions = True  # of the topics that create() makes
    keeps_for_late_receivers = True  # Otherwise a receiver gets only what is published after it has subscribed.
    has_groups = False  # whether a source has the option `group`
    crash_signal = signal.SIGKILL

    def __init__(self, folder):
        self.folder = Path(folder)

    def start(self):
        self.address = subprocess.check_output([BROKER_SERVER, "start", self.kind, self.folder], text=True).strip()

    def stop(self):
        subprocess.run([BROKER_SERVER, "stop", self.folder], check=True)

    def close(self):
        """Ends the client."""

    def number(self, name):
        return int((self.folder / name).read_text())

    @property
    def port(self):
        return self.number("port")

    def url(self, topic, login=None, host=None, **options):
        login = self.login if login is None else login
        query = "?" + urlencode(options, safe="{}/") if options else ""
        return f"{self.kind}://{login}{'@' if login else ''}{host or f'127.0.0.1:{self.port}'}/{topic}{query}"

    def source(self, topic, **options):
        """The URL for `waybill consume`."""
        return self.url(topic, **options)

    def plain_url(self, topic):
        """Returns the URL with nothing but the address, the login and the topic."""
        return self.url(topic)

    def plain_source(self, topic):
        return self.source(topic)

    def secure(self, login="waybill:waybill"):
        """Options of url() and source()."""
        return {"login": login, "host": f"localhost:{self.number('tls_port')}", "tls": "yes",
                "ca_file": self.folder / "ca.pem"}

    def attribute(self, message, name):
        return message.headers[self.prefix + name]


def with_content_type(message):
    return {**message.headers, **({"content-type": message.content_type} if message.content_type else {})}


def from_headers(headers, body, **native):
    return Message(headers, body, headers.get("content-type"), native)
