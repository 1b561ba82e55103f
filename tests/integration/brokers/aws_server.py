"""Stands in for AWS on loopback: moto, behind the checks of signatures and limits that moto leaves out."""

import json
import os
import re
import ssl
import threading
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any
from urllib.parse import parse_qsl, urlencode
from xml.sax.saxutils import escape

import boto3
from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from moto.moto_server.werkzeug_app import DomainDispatcherApplication, create_backend_app

from tests.integration.brokers.stage import Receiver, Reply
from tests.support.testkit.receiver import Request
from werkzeug.test import Client

ACCOUNT, REGION = "123456789012", "eu-west-1"
KEY_ID, SECRET = "AKIDFIRST", "first/secret+of:the%tests"
_TEXT = re.compile("[\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]+")
_MOTO, _MOTO_LOCK = Client(DomainDispatcherApplication(create_backend_app)), threading.Lock()

# Nothing here may find a developer's own account, or leave the machine.
for _name in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
    del os.environ[_name]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_SHARED_CREDENTIALS_FILE="/nonexistent",
                  AWS_CONFIG_FILE="/nonexistent")


@dataclass
class Entry:
    id: str
    body: str
    attributes: dict[str, str]
    ids: list[str]  # of its group, and for deduplication

    def size(self) -> int:
        return len((self.body + "".join(f"{name}String{value}" for name, value in self.attributes.items())).encode())

    def is_valid(self) -> bool:
        return (len(self.attributes) <= 10 and all(map(_TEXT.fullmatch, [self.body, *self.attributes.values()]))
                and all(re.fullmatch("[!-~]{1,128}", one) for one in self.ids))


class SqsBatch:
    """Reads a request, and writes the errors that moto never has."""

    def __init__(self, body: bytes) -> None:
        self.fields = json.loads(body)
        self.entries = [
            Entry(one["Id"], one["MessageBody"],
                  {name: value["StringValue"] for name, value in one.get("MessageAttributes", {}).items()},
                  [one[name] for name in ("MessageGroupId", "MessageDeduplicationId") if name in one])
            for one in self.fields["Entries"]]

    def without(self, ids: set[str]) -> str:
        return json.dumps({**self.fields, "Entries": [one for one in self.fields["Entries"] if one["Id"] not in ids]})

    def with_failed(self, answer: str, failed: list[dict[str, Any]]) -> str:
        return json.dumps({**json.loads(answer or "{}"), "Failed": failed})

    @staticmethod
    def error(status: int, code: str, message: str = "") -> Reply:
        return Reply(status, json.dumps({"__type": f"com.amazonaws.sqs#{code}", "message": message}))


class SnsBatch:
    def __init__(self, body: bytes) -> None:
        self.fields: dict[str, str] = {}
        self.members: dict[str, dict[str, str]] = {}
        for name, value in parse_qsl(body.decode(), keep_blank_values=True):
            if found := re.fullmatch(r"PublishBatchRequestEntries\.member\.(\d+)\.(.*)", name):
                self.members.setdefault(found[1], {})[found[2]] = value
            else:
                self.fields[name] = value
        self.entries = [
            Entry(one["Id"], one["Message"],
                  {one[key]: one[key.replace("Name", "Value.StringValue")] for key in one if key.endswith(".Name")},
                  [one[name] for name in ("MessageGroupId", "MessageDeduplicationId") if name in one])
            for one in self.members.values()]

    def without(self, ids: set[str]) -> str:
        kept = enumerate((one for one in self.members.values() if one["Id"] not in ids), 1)
        return urlencode(self.fields | {f"PublishBatchRequestEntries.member.{at}.{name}": value
                                        for at, one in kept for name, value in one.items()})

    def with_failed(self, answer: str, failed: list[dict[str, Any]]) -> str:
        members = "".join(f"<member><Id>{one['Id']}</Id><Code>{one['Code']}</Code>"
                          f"<SenderFault>{json.dumps(one['SenderFault'])}</SenderFault></member>" for one in failed)
        successful = "".join(re.findall("(?s)<Successful>.*</Successful>", answer))
        return f"<PublishBatchResult><Failed>{members}</Failed>{successful}</PublishBatchResult>"

    @staticmethod
    def error(status: int, code: str, message: str = "") -> Reply:
        return Reply(status, f"<ErrorResponse><Error><Code>{code}</Code><Message>{escape(message)}</Message></Error>"
                             "</ErrorResponse>")


def ask_moto(request: Request, body: str | None = None) -> Reply:
    headers = {name: value for name, value in request.headers.items() if name not in ("Content-Length", "Host")}
    with _MOTO_LOCK:
        answer = _MOTO.post(request.path, headers=headers, data=body or request.body)
    return Reply(answer.status_code, answer.text)


def client_of(service: str, url: str) -> Any:
    return boto3.client(service, REGION, endpoint_url=url, aws_access_key_id="reader", aws_secret_access_key="reader")


class Amazon(Receiver):
    """Takes Waybill's requests for one service. A test may set the public attributes."""

    def __init__(self, service: str, tls: ssl.SSLContext | None = None) -> None:
        self.service, self.batch = service, {"sqs": SqsBatch, "sns": SnsBatch}[service]
        self.keys = {KEY_ID: Credentials(KEY_ID, SECRET)}
        self.reply: Reply | None = None  # to every request
        self.fails: Callable[[Entry], tuple[str, bool] | None] = lambda _: None  # gives Code and SenderFault
        self.loses_answers = False
        self.storing = threading.Lock()  # Requests wait while a test holds it.
        self.signers: list[str] = []
        self.sizes: list[int] = []
        self.violations: list[str] = []
        super().__init__(self._serve, tls=tls, keeps=False)

    def _is_signed(self, request: Request, credentials: Credentials) -> bool:
        """botocore signs the same request, with all headers that AWS requires to be signed."""
        headers = {name: value for name, value in request.headers.items()
                   if re.fullmatch("(?i)host|content-type|x-amz-.*", name)}
        twin = AWSRequest("POST", self.url + request.path, headers, request.body)
        twin.context["timestamp"] = request.headers["X-Amz-Date"]
        signer = SigV4Auth(credentials, self.service, REGION)
        signature = signer.signature(signer.string_to_sign(twin, signer.canonical_request(twin)), twin)
        expected = (f"AWS4-HMAC-SHA256 Credential={signer.scope(twin)}, "
                    f"SignedHeaders={signer.signed_headers(signer.headers_to_sign(twin))}, Signature={signature}")
        given = request.headers["Authorization"], request.headers["X-Amz-Security-Token"]
        return given == (expected, credentials.token)

    def _serve(self, request: Request) -> Reply | None:
        key_id = re.findall(r"Credential=(\w+)", request.headers["Authorization"])[0]
        if not (credentials := self.keys.get(key_id)):
            return self.batch.error(403, "ExpiredToken", "The security token included in the request is expired")
        if not self._is_signed(request, credentials):
            return self.batch.error(403, "SignatureDoesNotMatch", f"token:{request.headers['X-Amz-Security-Token']}")
        self.signers.append(key_id)
        loses = self.loses_answers
        with self.storing:
            reply = self.reply or self._store(request)
        return None if loses else reply

    def _store(self, request: Request) -> Reply:
        batch = self.batch(request.body)
        self.sizes.append(len(batch.entries))
        self.violations += [repr(one)[:300] for one in batch.entries if not one.is_valid()]
        if sum(one.size() for one in batch.entries) > {"sqs": 2**20, "sns": 2**18}[self.service]:
            self.violations += ["a batch is too long"] * (len(batch.entries) > 1)
            return batch.error(400, "BatchRequestTooLong")
        failed = [{"Id": one.id, "Code": fault[0], "SenderFault": fault[1]}
                  for one in batch.entries if (fault := self.fails(one))]
        if not failed:
            return ask_moto(request)
        has_others = len(failed) < len(batch.entries)
        answer = ask_moto(request, batch.without({one["Id"] for one in failed})).text if has_others else ""
        return Reply(200, batch.with_failed(answer, failed))
