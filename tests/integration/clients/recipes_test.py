"""Has a real relay deliver to each receiver that a language's page of the manual shows."""

import argparse
import base64
import contextlib
import json
import os
import socket
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests.integration.clients.recipes import Recipe, prepare
from tests.integration.clients.stores import PATIENCE, empty_database, eventually, waybill
from tests.project.readme.addresses import reserve_port

MIB = 1 << 20
# The first nearly fill the column's 64 KiB. The second nearly fill the room that binary mode counts on at any server.
MOST_HEADERS = {f"h{index}": "x" * 80 for index in range(700)}
MOST_HTTP_HEADERS = {f"h{index}": "x" * 100 for index in range(48)}
# A framework may parse, re-encode or skip each of these.
NOT_JSON = {"bytes": ("application/x-protobuf", bytes(range(256))),
            "text": ("text/plain; charset=iso-8859-1", b"\xe4\xf6\xfc"),
            "form": ("application/x-www-form-urlencoded", b"b=%7e&a=1%202&b"),
            "empty": ("application/octet-stream", b"")}


def json_of(size: int) -> bytes:
    return b'{"text":"' + b"x" * (size - 11) + b'"}'


def line_of(number: str, body: bytes, most_headers: dict[str, str]) -> str:
    if number in NOT_JSON:
        payload = {"waybill:datacontenttype": NOT_JSON[number][0], "data_base64": base64.b64encode(body).decode()}
    else:
        payload = json.loads(body)
    return json.dumps({"event_no": number, "aggregate_type": "ORDER", "aggregate_id": number, "event_type": "PAID",
                       "event_headers": most_headers if number == "largest" else {}, "event_payload": payload},
                      separators=(",", ":"))


class Outbox:
    """A store with some events."""

    def __init__(self, store: str, url: str, bodies: dict[str, bytes]) -> None:
        self.store, self.url, self.bodies = store, url, bodies
        headers = MOST_HTTP_HEADERS if "mode=binary" in url else MOST_HEADERS
        lines = (line_of(number, body, headers) for number, body in bodies.items())
        Path("events.ndjson").write_text("\n".join(lines), encoding="utf-8")
        waybill("init", store)
        waybill("put", store, "events.ndjson")

    def relay(self, options: str = "", secret: str = "webhook.secret") -> str:
        """Sends what is due, and returns the relay's log."""
        return subprocess.run([os.environ["WAYBILL_COMMAND"], "relay", "--store", self.store, "--drain", "--retry=1h",
                               "--to", f"{self.url}&sign_secret_file={secret}{options}"],
                              capture_output=True, text=True, timeout=4 * PATIENCE, check=False).stderr

    def events(self, status: str) -> list[dict[str, Any]]:
        return [json.loads(line) for line in waybill("list", self.store, "--json", "--status", status).splitlines()]

    def expect_waiting(self, log: str, cause: str) -> None:
        assert cause in log and not os.listdir("received"), log
        assert [event["retry_count"] for event in self.events("pending,failed")] == [0] * len(self.bodies), log

    def expect_delivered(self, log: str) -> None:
        assert "failed 0, dead 0, left 0" in log, log
        for number, body in self.bodies.items():
            assert Path("received", number).read_bytes() == body, f"the body of {number} has changed"
            Path("received", number).unlink()


@contextlib.contextmanager
def outbox_of(url: str, bodies: dict[str, bytes]) -> Iterator[Outbox]:
    with empty_database("") as store:
        yield Outbox(f"{store}?max_payload=8MiB", url, bodies)


def check_failures(url: str) -> None:
    """A wrong signature costs no attempt. An exception costs its own event one, and the next attempt delivers it."""
    with outbox_of(url, dict.fromkeys(("before", "fails", "after"), json_of(20))) as outbox:
        outbox.expect_waiting(outbox.relay(secret="wrong.secret"), "HTTP 401")
    with outbox_of(url, outbox.bodies) as outbox:
        Path("failing/fails").touch()
        log = outbox.relay()
        failed = [(one["event_no"], one["retry_count"], one["fail_reason"][:8]) for one in outbox.events("failed")]
        assert failed == [("fails", 1, "HTTP 500")], f"{failed}\n{log}"
        assert sorted(os.listdir("received")) == ["after", "before"], log
        Path("failing/fails").unlink()
        waybill("retry", outbox.store, "fails")
        outbox.expect_delivered(outbox.relay())


def check_bodies(url: str, recipe: Recipe) -> None:
    """The largest event by default, one beyond every framework's default limit, and enough to fill a batch."""
    bodies = {"largest": json_of(MIB), "raised": json_of(5 * MIB)}
    if "mode=batch" in url:
        bodies |= {f"E{index}": json_of(MIB // 100) for index in range(200)}
    if not recipe.is_json_only:
        bodies |= {number: body for number, (_, body) in NOT_JSON.items()}
    with outbox_of(url, bodies) as outbox:
        outbox.expect_delivered(outbox.relay())


def check_gzip(url: str, recipe: Recipe) -> None:
    with outbox_of(url, dict.fromkeys("AB", json_of(5000))) as outbox:
        log = outbox.relay("&compression=gzip")
        if recipe.reads_gzip:
            outbox.expect_delivered(log)
        else:
            outbox.expect_waiting(log, "refuses gzip")


@contextlib.contextmanager
def running(recipe: Recipe, port: str) -> Iterator[None]:
    def listens() -> bool:
        assert process.poll() is None, "the receiver has ended"
        with socket.socket() as probe:
            return probe.connect_ex(("127.0.0.1", int(port))) == 0

    with open("log", "wb") as log, subprocess.Popen(recipe.command, stdout=log, stderr=log) as process:
        try:
            eventually(listens, "the receiver to listen")
            yield
        except Exception:
            print(Path("log").read_text(encoding="utf-8", errors="replace")[-3000:])
            raise
        finally:
            process.kill()


def check(name: str, recipe: Recipe, port: str) -> None:
    with running(recipe, port):
        for mode in recipe.modes:
            print(f"{name}, {mode} mode", flush=True)
            url = f"http://127.0.0.1:{port}/?mode={mode}&concurrency=4&timeout={PATIENCE}s"
            if mode != "structured":  # A request with one event fails in the same way in both modes.
                check_failures(url)
            check_bodies(url, recipe)
            if mode == "batch":
                check_gzip(url, recipe)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language")
    parser.add_argument("work", type=lambda text: Path(text).resolve())
    parser.add_argument("receivers", nargs="*", help="by default, all of the page")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="waybill-recipes."))
        stack.enter_context(contextlib.chdir(folder))
        os.umask(0o077)
        for name in ("received", "failing"):
            os.mkdir(name)
        for name in ("webhook.secret", "wrong.secret"):
            Path(name).write_bytes(b"whsec_" + base64.b64encode(os.urandom(24)) + b"\n")
        port = reserve_port(stack)
        recipes = prepare(options.language, options.work, port)
        for name in options.receivers or recipes:
            check(name, recipes[name], port)


if __name__ == "__main__":
    main()
