"""Plays receiving.json to the agent of one language, and has a real relay deliver to its example receiver."""

import argparse
import base64
import contextlib
import hmac
import http.client
import json
import os
import re
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from tests import ROOT
from tests.integration.clients.agent import LANGUAGES, Agent
from tests.integration.clients.stores import PATIENCE, waybill

Json = dict[str, Any]

HERE = Path(__file__).resolve().parent
VECTORS = json.loads((HERE / "receiving.json").read_text(encoding="utf-8"))
SECRETS = VECTORS["secrets"]
MOST_LINES = 20
NOT_COUNTED = re.compile(r"""\s*( [][(){};,\s]* | (//|\#|/\*|\*\ |\*/).* | \"\"\".*\"\"\"
                                | (package|import|from|using)\ [^;]*;? | ([\w.]+\ )?"[\w./-]+" )""", re.VERBOSE)
UNTIDY = ('{"id":12345678901234567890123,"price":0.10000000000000000000001,"zero":-0.0,"e":1E+2}', "null", "17.50",
          '{ "b" : 1,  "a" : [ ] , "b":2 }', r'"\u00e9\/ \"}],\\"', '{"text":"订单 😀 \u2028 <&>"}',
          '{"specversion":"1.0","id":"inner","data":{"data_base64":"AA=="}}', "[" * 90 + "]" * 90, r'["\ud83d",1e400]',
          json.dumps({"lines": ["é" * 50] * 600}, ensure_ascii=False),
          '{"waybill:datacontenttype":"application/x-protobuf","data_base64":"CJYBAP/+DQo="}',
          '{"waybill:datacontenttype":"text/plain; charset=iso-8859-1","data_base64":"5Pb8"}')


def expanded(text: str) -> str:
    text = text.replace("{EVENT}", '"specversion":"1.0","id":"E1","source":"shop","type":"ORDER_PAID"')
    return re.sub(r"\{(.)\*(\d+)\}", lambda match: match[1] * int(match[2]), text)


def changed(base: Json, changes: Json) -> Json:
    """Merges the objects among the members too, where null removes a name."""
    merged = {**base, **changes}
    for member in {"headers", "attributes"} & set(merged):
        both = {**base[member], **changes.get(member, {})}
        merged[member] = {name: expanded(value) for name, value in both.items() if value is not None}
    return merged


def body_of(members: Json) -> bytes:
    return base64.b64decode(members["body_base64"]) if "body_base64" in members else expanded(members["body"]).encode()


def signatures(template: str, content: bytes) -> str:
    """Replaces each {NAME} by the signature of the content under that secret."""
    def signature(match: re.Match[str]) -> str:
        key = base64.b64decode(SECRETS[match[1]].partition("_")[2])
        return "v1," + base64.b64encode(hmac.digest(key, content, "sha256")).decode()

    return re.sub(r"\{(\w+)\}", signature, template)


def request_of(case: Json) -> tuple[dict[str, str], bytes]:
    request = changed(VECTORS["base"], case)
    signed = changed(request, case.get("signed", {}))
    id_, time_, entries, origin = (signed["headers"].get(name, "") for name in (
        "webhook-id", "webhook-timestamp", "webhook-signature", "Waybill-Origin"))
    content = f"{id_}.{time_}.".encode() + body_of(signed)
    of_origin = f"{origin} {signatures(entries, content)}".encode()
    spell = getattr(str, case.get("names", "strip"))
    headers = {spell(name): signatures(value, of_origin if name == "Waybill-Origin-Signature" else content)
               for name, value in request["headers"].items()}
    return headers, body_of(request)


def comparable(event: Json) -> Json:
    texts = {name: expanded(event.get(name) or "") for name in VECTORS["event"] if name not in ("attributes", "body")}
    return {**texts, "attributes": event["attributes"], "body": body_of(event)}


def fault_of(agent: Agent, case: Json) -> str | None:
    headers, body = request_of(case)
    options = {name: value for name, value in {**VECTORS["base"], **case}.items()
               if name in ("secrets", "now", "tolerance", "unverified")}
    options["secrets"] = [SECRETS.get(name, expanded(name)) for name in options["secrets"]]
    answer = agent.ask("receive", headers=headers, body_base64=base64.b64encode(body).decode(), **options)
    said = answer.get("message", answer.get("error", ""))
    if any(len(secret) > 20 and secret.strip()[-16:] in said for secret in options["secrets"]) or "cents" in said:
        return f"the message quotes a secret or the body: {said}"
    if "error" in case:
        return None if "secret" in answer.get("error", "").lower() else f"{answer}, but expected an error about secrets"
    if "refused" in case:
        wanted = (case["refused"], 400 if case["refused"] == "malformed" else 401)
        is_right = (answer.get("refused"), answer.get("status")) == wanted and said
        return None if is_right else f"{str(answer)[:400]}, but expected {wanted}"
    if "result" not in answer or len(answer["result"]) != len(case["events"]):
        return f"{str(answer)[:400]}, but expected {len(case['events'])} events"
    for event, changes in zip(answer["result"], case["events"], strict=True):
        found, expected = comparable(event), comparable(changed(VECTORS["event"], changes))
        for name, value in expected.items():
            if found[name] != value:
                return f"{name} is {found[name]!r:.400}, but expected {value!r:.400}"
    return None


def play_vectors(language: str, work: str) -> int:
    with Agent(language, work) as agent:
        faults = [f"{case['name']}: {fault}" for case in VECTORS["cases"] if (fault := fault_of(agent, case))]
    print(f"{len(VECTORS['cases'])} vectors: {len(faults)} faults", *faults, sep="\n  ", flush=True)
    return len(faults)


def check_length(language: str) -> None:
    examples = (ROOT / "tools/clients" / language).glob("example*/**/[Rr]eceiver.*")
    sources = [HERE / "receiver.cpp"] if language == "cpp" else [
        path for path in examples if not {"target", "node_modules", "dist", "__pycache__"} & set(path.parts[-7:])]
    assert len(sources) == 1, f"expected one example receiver, found {sources}"
    lines = [line for line in sources[0].read_text(encoding="utf-8").splitlines() if not NOT_COUNTED.fullmatch(line)]
    assert len(lines) <= MOST_LINES, f"{sources[0]} has {len(lines)} lines:\n" + "\n".join(lines)
    print(f"{sources[0].name} has {len(lines)} lines")


def untidy_events() -> list[str]:
    """Each quarter, which arrives first in a mode of its own, has each payload, and a CloudEvent with a long id."""
    lines = []
    for quarter in range(4):
        for index, payload in enumerate(UNTIDY):
            number = ("E{}", "e{} ", "订单 {}.5%41+", '"{}"', "{:😀>64}")[index % 5].format(len(lines))
            event = {"event_no": number, "aggregate_type": "ORDER", "aggregate_id": f"{index} é", "topic": "a.b",
                     "event_type": f"PAID 100% é{index}", "event_source": "my shop", "event_headers": {"X-A": [1]}}
            lines.append(json.dumps(event)[:-1] + f',"event_payload":{payload}}}')
        lines.append(json.dumps({"specversion": "1.0", "id": "x" * 80 + str(quarter), "source": "/s", "type": "T"}))
    return lines


def rows_of(path: Path, sql: str) -> list[Any]:
    with contextlib.closing(sqlite3.connect(path, timeout=PATIENCE)) as connection:
        return connection.execute(sql).fetchall()


def delivered_body(payload: str) -> bytes:
    is_binary = payload.startswith('{"waybill:datacontenttype"')
    return base64.b64decode(json.loads(payload)["data_base64"]) if is_binary else payload.encode()


class Trial:
    """A receiver's directory, and the effects that it must hold."""

    def __init__(self, command: list[str], folder: Path) -> None:
        self.command, self.folder, self.port = command, folder, 0
        self.wanted: set[tuple[str, tuple[str, str, bytes]]] = set()  # Each effect with its origin.
        waybill("init", f"sqlite:{folder / 'billing.db'}")
        rows_of(folder / "billing.db", "CREATE TABLE received (event_no TEXT, event_type TEXT, body BLOB)")

    @contextlib.contextmanager
    def receiver(self, *secrets: str) -> Iterator[None]:
        write_secrets(self.folder / "webhook.secret", secrets)
        with subprocess.Popen(self.command, cwd=self.folder, stdout=subprocess.PIPE, text=True) as process:
            watchdog = threading.Timer(PATIENCE, process.kill)
            watchdog.start()
            try:
                ports = (match[1] for line in process.stdout or () if (match := re.search(r"(?:^|:)(\d+)$", line)))
                self.port = int(next(ports, 0))
                watchdog.cancel()
                assert self.port, "the receiver printed no port"
                yield
            finally:
                watchdog.cancel()
                process.kill()

    def relay(self, lines: list[str], mode: str, *secrets: str, is_refused: bool = False, origin: str = "eu") -> None:
        """Delivers from a new store, so that an event can be sent again."""
        with tempfile.TemporaryDirectory(dir=self.folder) as name:
            store, events, keys = (Path(name, file) for file in ("orders.db", "events.ndjson", "secret"))
            events.write_text("\n".join(lines), encoding="utf-8")
            write_secrets(keys, secrets)
            waybill("init", f"sqlite:{store}", "--origin", origin)
            waybill("put", f"sqlite:{store}", str(events))
            url = f"http://127.0.0.1:{self.port}/?mode={mode}&sign_secret_file={keys}&concurrency=4&timeout={PATIENCE}s"
            done = subprocess.run([os.environ["WAYBILL_COMMAND"], "relay", "--store", f"sqlite:{store}", "--to", url,
                                   "--drain"], capture_output=True, text=True, timeout=4 * PATIENCE, check=False)
            rows = rows_of(store, "SELECT event_no, event_type, event_payload FROM biz_outbox_event")
            left = waybill("list", f"sqlite:{store}", "--json", "--limit", "0", "--status", "pending,failed")
            dead = waybill("list", f"sqlite:{store}", "--json", "--status", "dead")
        what = f"{len(lines)} events of {origin} in {mode} mode, signed with {' and '.join(secrets)}"
        assert (done.returncode, left.count("\n"), dead) == ((1, len(lines), "") if is_refused else (0, 0, "")), \
            f"{what}: exit status {done.returncode}\n{done.stderr[-2000:]}"
        if not is_refused:
            self.wanted |= {(origin, (number, kind, delivered_body(payload))) for number, kind, payload in rows}
        self.check_effects(what + (", are refused" if is_refused else ""))

    def post(self, status: int, age: int = 0, **case: Any) -> None:
        case["headers"] = {"webhook-timestamp": str(int(time.time()) - age), **case.get("headers", {})}
        headers, body = request_of(case)
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", self.port, timeout=PATIENCE)) as connection:
            connection.request("POST", "/", body, headers)
            found = connection.getresponse().status
        assert found == status, f"status {found}, but expected {status} for {case}"

    def check_effects(self, what: str) -> None:
        found = rows_of(self.folder / "billing.db", "SELECT event_no, event_type, CAST(body AS BLOB) FROM received")
        wrong = sorted(set(found) ^ {effect for _, effect in self.wanted}, key=str)
        assert not wrong, f"{what}: {len(wrong)} effects are missing or wrong, such as {wrong[:2]!r:.600}"
        assert len(found) == len(self.wanted), f"{what}: {len(found)} effects of {len(self.wanted)} events"
        print(f"{what}: {len(found)} effects", flush=True)


def write_secrets(path: Path, names: tuple[str, ...]) -> None:
    path.touch(mode=0o600)
    path.write_text("".join(SECRETS[name] + "\n" for name in names), encoding="ascii")


def try_receiver(command: list[str], lines: list[str]) -> None:
    quarter = len(lines) // 4
    with tempfile.TemporaryDirectory(prefix="waybill-receiving.") as folder:
        trial = Trial(command, Path(folder))
        with trial.receiver("old"):
            trial.post(401, body="{}", signed={"body": "[]"})
            trial.post(401, age=3600)
            trial.post(401, headers={"webhook-signature": None})
            trial.post(400, headers={"ce-type": None})
            trial.relay(lines[:quarter], "binary", "old")
            trial.relay(lines[:2 * quarter], "structured", "old", "new")
        with trial.receiver("new", "public"):
            trial.relay(lines[-2:], "binary", "old", is_refused=True)
            trial.relay(lines[:3 * quarter], "batch", "old", "new")
            trial.relay(lines, "binary", "private")
            trial.relay(lines, "batch", "new")
            assert len(trial.wanted) == len(lines), f"{len(lines)} lines hold {len(trial.wanted)} different events"
            trial.relay(lines[:3], "binary", "private", origin="us")
            trial.relay(lines[:6], "batch", "new", origin="us")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("language", choices=LANGUAGES)
    parser.add_argument("work", help="for C++, the agent")
    parser.add_argument("--receiver", type=Path, help="for C++, the example receiver")
    parser.add_argument("--only", choices=("vectors", "receiver"))
    parser.add_argument("--events", type=Path, help="events to send in place of the test's own, one a line")
    options = parser.parse_args()
    work = str(Path(options.work).resolve())
    faults = 0 if options.only == "receiver" else play_vectors(options.language, work)
    if options.only != "vectors":
        check_length(options.language)
        run = [str(HERE / options.language / "run"), "receiver", work]
        lines = options.events.read_text(encoding="utf-8").strip().split("\n") if options.events else untidy_events()
        try_receiver([str(options.receiver.resolve())] if options.receiver else run, lines)
    sys.exit(1 if faults else 0)


if __name__ == "__main__":
    main()
