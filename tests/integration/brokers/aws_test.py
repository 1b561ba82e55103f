"""tools/broker-server python aws_test.py [Sqs.test_...]: SQS and SNS on moto, read back by boto3.

WAYBILL_EVENTS may name an NDJSON file with further events that must arrive unchanged.
"""

import base64
import json
import os
import re
import ssl
import threading
import unittest
import uuid
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path
from unittest import mock
from urllib.parse import parse_qsl, urlencode

from botocore.credentials import Credentials

from tests.integration.brokers.aws_server import ACCOUNT, KEY_ID, REGION, SECRET, Amazon, SnsBatch, ask_moto, client_of
from tests.integration.brokers.contract import PATIENT
from tests.integration.brokers.peer import Message
from tests.integration.brokers.stage import FAILED, SUCCEEDED, Receiver, Reply, Stage, event, stop
from tests.integration.brokers.stream import faults_of_stream, reader_of, wait_for_first_try, writer_of
from tests.support.testkit.certificates import new_certificate

ROLE = Credentials("ASIAROLE", "secret-of-the-role", "token/of+the=role" * 60)


class AwsCase(unittest.TestCase):
    service = "sqs"

    @classmethod
    def setUpClass(cls):
        moto = cls.enterClassContext(Receiver(ask_moto, keeps=False))
        cls.sqs, cls.sns = client_of("sqs", moto.url), client_of("sns", moto.url)
        cls.addClassCleanup(cls.sqs.close)
        cls.addClassCleanup(cls.sns.close)

    def setUp(self):
        self.amazon = self.enterContext(Amazon(self.service))
        self.stage = Stage()
        self.addCleanup(self.stage.close)
        self.export(AWS_ACCESS_KEY_ID=KEY_ID, AWS_SECRET_ACCESS_KEY=SECRET, AWS_ENDPOINT_URL=self.amazon.url)
        self.name = self.create(f"{uuid.uuid4()}.fifo")

    def export(self, **variables):
        self.enterContext(mock.patch.dict(os.environ, variables))

    def create(self, name):
        """A topic passes its messages to a queue of the same name."""
        is_fifo = name.endswith(".fifo")
        self.sqs.create_queue(QueueName=name, Attributes={"FifoQueue": "true"} if is_fifo else {})
        if self.service == "sns":
            topic = self.sns.create_topic(Name=name, Attributes={"FifoTopic": "true"} if is_fifo else {})["TopicArn"]
            self.sns.subscribe(TopicArn=topic, Protocol="sqs", Endpoint=topic.replace(":sns:", ":sqs:"),
                               Attributes={"RawMessageDelivery": "true"})
        return name

    def read(self, name=None):
        queue, messages = name or self.name, []
        while got := self.sqs.receive_message(QueueUrl=queue, MaxNumberOfMessages=10, MessageAttributeNames=["All"],
                                              MessageSystemAttributeNames=["All"]).get("Messages"):
            self.sqs.delete_message_batch(QueueUrl=queue, Entries=[
                {"Id": one["MessageId"], "ReceiptHandle": one["ReceiptHandle"]} for one in got])
            messages += [Message({name: value["StringValue"] for name, value in one["MessageAttributes"].items()},
                                 one["Body"].encode(), native=one["Attributes"]) for one in got]
        return messages

    def attribute(self, message, name):
        return message.headers["ce-" + name]

    def url(self, name=None, host="127.0.0.1", **options):
        query = urlencode({"tls": "no", "region": REGION, **PATIENT, **options})
        return f"{self.service}://{host}:{self.amazon.port}/{ACCOUNT}/{name or self.name}?{query}"

    def put(self, numbers, aggregates=100, **more):
        self.stage.put(event(number, number % aggregates, **more) for number in numbers)

    def relay(self, name=None, **options):
        return self.stage.deliver(self.url(name, **options))

    def finish(self, relay, dead=0):
        self.stage.wait(lambda: self.stage.count("publish_status = ?", FAILED) == dead)
        self.stage.wait_for_delivery(but=dead)
        self.assertEqual((stop(relay), self.amazon.violations), (0, []), self.stage.log())

    def audit(self, before=()):
        messages = [*before, *self.read()]
        self.assertEqual(self.stage.books(self, messages), ([], 0), self.stage.log())
        return messages

    def says(self, pattern):
        self.stage.wait(lambda: re.search(pattern, self.stage.log()))
        self.assertEqual(self.stage.count("retry_count > 0 OR publish_status = ?", FAILED), 0)

    def dead(self):
        return dict(self.stage.rows("event_no, fail_reason", "publish_status = ? AND next_retry_time IS NULL", FAILED))


class Sending:
    """What holds for both services."""

    def test_events_arrive_unchanged_and_in_order(self):
        self.put(range(45), aggregates=15)
        payloads = ['{"b": 1.10,\t"a":18446744073709551616}', '"\\u0000 订单 😀 <&> +%20"', *[f'"{"x" * 131_000}"'] * 2]
        self.stage.waybill("put", stdin="".join(
            json.dumps(event(f"订 %{at}", f"单 {at}", event_payload="@")).replace('"@"', payload) + "\n"
            for at, payload in enumerate(payloads)))
        if file := os.environ.get("WAYBILL_EVENTS"):
            self.name = self.create(str(uuid.uuid4()))  # moto is slow with a FIFO queue of some hundred messages.
            self.stage.waybill("put", Path(file).resolve())
        self.finish(self.relay())
        self.assertEqual((len(self.audit()), max(self.amazon.sizes)), (self.stage.count(), 10))

    def test_plain_url_brings_a_steady_stream_to_a_receiver_that_joins_in_the_middle(self):
        """The two options belong to the address of the stand-in."""
        address = f"{self.service}://127.0.0.1:{self.amazon.port}/{ACCOUNT}/{self.name}"
        self.stage.run("relay", "--to", f"{address}?tls=no&region={REGION}")

        def join():
            wait_for_first_try(self.stage)
            return reader_of(self, self.name)

        self.assertEqual(faults_of_stream(writer_of(self.stage), join, self.stage.log), [])

    def test_headers_beyond_the_limit_of_ten_attributes_arrive_packed_in_one_json_attribute(self):
        self.name = self.create(str(uuid.uuid4()))
        headers = {f"X-{at}": f"é{at}" for at in range(12)} | {"AWS.x": "1", "blank": ""}
        self.put([1], event_headers=headers | {"tenant": "acme"})
        self.finish(self.relay(attributes="ce-id,tenant,blank"))
        (message,) = self.audit()
        self.assertLessEqual(headers.items(), json.loads(message.headers.pop("waybill-headers")).items())
        self.assertEqual(message.headers, {"ce-id": "E1", "tenant": "acme"})
        self.assertNotIn("MessageGroupId", message.native)

    def test_a_body_that_aws_refuses_is_encoded(self):
        self.stage.put(event(at, trace_id="a" * 32, event_payload={
            "waybill:datacontenttype": "application/x-test", "data_base64": base64.b64encode(body).decode()})
            for at, body in enumerate([b"\0", b"\xff", "\uffff".encode(), b"\xed\xa0\x80", b"", b" a\r\n"]))
        self.finish(self.relay())
        self.assertEqual([(one.headers.get("waybill-encoding"), one.body) for one in self.read()],
                         [*(("base64", body) for body in (b"AA==", b"/w==", b"77+/", b"7aCA")),
                          ("empty", b"-"), (None, b" a\r\n")])

    def test_an_oversized_event_becomes_dead_and_the_other_events_are_delivered(self):
        self.put([0], event_payload="x" * ({"sqs": 2**20, "sns": 2**18}[self.service] - 2))
        self.put(range(1, 5))
        self.finish(self.relay(), dead=1)
        self.assertIn("too large", self.dead()["E0"])
        self.audit()

    def test_each_entry_of_a_batch_has_its_own_outcome(self):
        self.name = self.create(str(uuid.uuid4()))  # A FIFO queue would hide repetitions.
        faults = {"E1": ("InternalError", False), "E2": ("RequestThrottled", True), "E3": ("KMSDisabled", True),
                  "E9": ("InvalidParameterValue", True)}
        self.amazon.fails = lambda entry: faults.pop(entry.attributes["ce-id"], None)
        self.put(range(10), aggregates=5)
        self.finish(self.relay(), dead=1)
        self.assertIn("InvalidParameterValue", self.dead()["E9"])
        self.audit()

    def test_a_retry_after_a_lost_response_creates_no_duplicate_with_fifo(self):
        self.amazon.loses_answers = True
        self.put([7])
        relay = self.relay()
        self.says("reset")
        self.amazon.loses_answers = False
        self.finish(relay)
        (message,) = self.audit()
        self.assertEqual(message.native["MessageGroupId"], "ORDER/7")
        self.assertRegex(message.native["MessageDeduplicationId"], "^E7~")

    def test_an_event_that_is_sent_again_on_request_is_not_deduplicated(self):
        self.put([7])
        for _ in range(2):
            self.stage.waybill("relay", "--drain", "--to", self.url())
            self.stage.waybill("send", "--again", "E7")
        self.assertEqual(len(self.read()), 2)

    def test_a_missing_queue_or_topic_does_not_block_other_events(self):
        late = "late-" + self.name
        self.put(range(2), topic=late)
        self.put(range(2, 5), topic=self.name)
        relay = self.relay("{topic}")
        self.says(f"{late}: no such queue or topic")
        self.stage.wait_for_delivery(but=2)
        with self.amazon.storing:  # A topic drops what it gets before its queue has subscribed.
            self.create(late)
        self.finish(relay)
        self.audit(self.read(late))

    def test_events_wait_while_requests_are_refused(self):
        self.put(range(3))
        error = self.amazon.batch.error
        for self.amazon.reply, words in [
                (error(400, "Throttling"), "throttled by AWS"), (error(403, "AccessDenied"), "not authorized"),
                (error(403, "SignatureDoesNotMatch", "Signature expired: 2020"), "clock differs"),
                (error(400, "InvalidParameter", "<TopicArn>"), "<TopicArn>"), (Reply(503, "<html>"), "HTTP 503"),
                (Reply(200, '{"Successful":[1,{"Id":[]}],"Failed":"<member>"}'), "does not confirm")]:
            relay = self.relay()
            self.says(words)
            self.assertEqual((stop(relay), self.stage.count("publish_status = ?", SUCCEEDED)), (0, 0))


class Sns(Sending, AwsCase):
    service = "sns"


class Sqs(Sending, AwsCase):
    def test_only_the_oversized_event_of_a_refused_batch_becomes_dead(self):
        self.sqs.set_queue_attributes(QueueUrl=self.name, Attributes={"MaximumMessageSize": "1024"})
        self.put(range(3))
        self.put([3], event_payload="x" * 2000)
        self.finish(self.relay(), dead=1)
        self.assertIn("too large", self.dead()["E3"])
        self.audit()

    def test_tls_is_the_default_and_the_host_names_the_region(self):
        host = f"sqs.{REGION}.localhost"  # libcurl resolves this by itself.
        certificate, key = new_certificate(self.stage.folder, host)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(certificate, key)
        self.amazon = self.enterContext(Amazon("sqs", tls))
        url = f"sqs://{host}:{self.amazon.port}/{ACCOUNT}/{self.name}?{urlencode(PATIENT)}"
        self.put([1])
        relay = self.stage.deliver(url)
        self.says("certificate is not trusted")
        stop(relay)
        self.finish(self.stage.deliver(f"{url}&ca_file={certificate}"))
        self.audit()

    def test_a_wrong_url_is_refused_before_any_connection(self):
        queue = f"sqs.{REGION}.amazonaws.com/{ACCOUNT}/orders"
        for url, words in [
                (f"https://{queue}", f"write sqs://{queue}"), (f"sqs://{queue}?tls=no", "for emulators"),
                (f"arn:aws:sqs:{REGION}:{ACCOUNT}:orders", f"write sqs://{queue}"),
                ("arn:aws-cn:sns:cn-north-1:1:a?mode=minimal", "sns://sns.cn-north-1.amazonaws.com.cn/1/a"),
                ("sqs://127.0.0.1/orders", "/ACCOUNT/NAME"), (self.url(region=""), "needs a region"),
                (self.url("order.paid"), "not a valid name"), (self.url(deduplication_id="x"), "needs {event_no}"),
                (self.url(attributes=",".join("abcdefghi")), "at most 8"), (self.url(attributes="aws.x"), "reserved"),
                (self.url(password_command="true"), "use credentials_file"),
                (self.url(profile="a", metadata="instance"), "only one source")]:
            self.assertIn(words, self.stage.waybill("relay", "--check", "--to", url, status=2).stderr)
        self.assertIn("only a destination", self.stage.waybill("consume", self.url(), status=2).stderr)

    def test_a_subscription_cannot_choose_the_host_of_sts_by_a_region(self):
        said = self.stage.waybill("subscriptions", "add", "copy", "--to", self.url(), status=2).stderr
        self.assertIn("option region is for routes", said)


class Metadata(BaseHTTPRequestHandler):
    """Plays the metadata services of an instance and of a container."""

    def do_GET(self):
        self.server.asked.append(self.path)
        keys = json.dumps({"AccessKeyId": ROLE.access_key, "SecretAccessKey": ROLE.secret_key, "Token": ROLE.token})
        roles = "/latest/meta-data/iam/security-credentials/"
        text = {("PUT", "/latest/api/token", None): "session", ("GET", roles, "session"): "relay",
                ("GET", roles + "relay", "session"): keys, ("GET", "/pod", "of the pod"): keys,
                }[self.command, self.path, self.headers["X-aws-ec2-metadata-token"] or self.headers["Authorization"]]
        self.wfile.write(f"HTTP/1.0 200 OK\r\n\r\n{text}".encode())

    do_PUT = do_GET


class Logins(AwsCase):
    def write(self, name, text):
        (self.stage.folder / "new").write_text(text)
        (self.stage.folder / "new").replace(self.stage.folder / name)

    def test_a_wrong_signature_shows_no_secret(self):
        self.export(AWS_SECRET_ACCESS_KEY="hunter2\n", AWS_SESSION_TOKEN=ROLE.token)
        self.put([1])
        self.stage.deliver(self.url(), "--log-level", "debug")
        self.says("authentication failed .SignatureDoesNotMatch")
        self.assertNotRegex(self.stage.log() + json.dumps(self.stage.stats()), "hunter2|the=role")

    def test_a_profile_is_read_again_when_its_keys_have_expired(self):
        other = "; note\r\n[default]\r\naws_access_key_id=NO\r\naws_session_token=no\r\n[shop]\r\n"
        self.write("keys", f"{other}aws_access_key_id = {KEY_ID}\r\naws_secret_access_key = {SECRET}")
        self.put([1])
        relay = self.relay(credentials_file="keys", profile="shop")
        self.stage.wait_for_delivery()
        self.amazon.keys = {ROLE.access_key: ROLE}
        self.put([2])
        self.says("ExpiredToken")
        self.write("keys", f"{other}AWS_ACCESS_KEY_ID={ROLE.access_key}\naws_secret_access_key={ROLE.secret_key}\n"
                           f"aws_session_token={ROLE.token}\n")
        self.finish(relay)
        self.audit()

    def test_web_identity_credentials_are_renewed_and_delivery_continues_when_sts_refuses_a_renewal(self):
        def assume_role(request):
            if (token := dict(parse_qsl(request.body.decode()))["WebIdentityToken"]) != "good+token":
                return SnsBatch.error(400, "InvalidIdentityToken", f"bad: {token}")
            text = ask_moto(request).text
            keys = [re.search(f"<{name}>(.*?)<", text)[1]
                    for name in ("AccessKeyId", "SecretAccessKey", "SessionToken")]
            self.amazon.keys[keys[0]] = Credentials(*keys)
            return Reply(200, re.sub(r"<Expiration>[\d-]+", "<Expiration>2020-01-01", text))

        def deliver_one_more():
            self.put([self.stage.count()])
            self.stage.wait_for_delivery()

        sts = self.enterContext(Receiver(assume_role))
        self.export(AWS_ACCESS_KEY_ID="", AWS_ENDPOINT_URL_STS=sts.url, AWS_WEB_IDENTITY_TOKEN_FILE="token",
                    AWS_ROLE_ARN=f"arn:aws:iam::{ACCOUNT}:role/relay")
        self.write("token", "hunter2")
        self.put([0])
        relay = self.relay()
        self.says("STS answered InvalidIdentityToken")
        self.write("token", "good+token\n")
        self.stage.wait(lambda: deliver_one_more() or len(set(self.amazon.signers)) > 1)
        self.write("token", "hunter2")
        self.stage.wait(lambda: deliver_one_more() or b"hunter2" in sts.requests[-1].body)
        self.finish(relay)
        self.assertNotIn("hunter2", self.stage.log())
        self.audit()

    def test_a_cloud_metadata_service_is_asked_for_credentials_only_if_the_url_says_so(self):
        server = self.enterContext(HTTPServer(("127.0.0.1", 0), Metadata))
        server.asked, address = [], f"http://127.0.0.1:{server.server_port}/"
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.shutdown)
        self.write("token", "of the pod\n")
        self.amazon.keys = {ROLE.access_key: ROLE}
        environment = {**os.environ, "AWS_ACCESS_KEY_ID": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": address,
                       "AWS_EC2_METADATA_DISABLED": "", "AWS_CONTAINER_CREDENTIALS_FULL_URI": address + "pod",
                       "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE": "token"}
        self.put([0])
        relay = self.stage.run("relay", "--to", self.url(), env=environment)
        self.says("no AWS credentials.*metadata=instance")
        self.assertEqual((stop(relay), server.asked), (0, []))
        for number, kind in enumerate(["container", "instance"], 1):
            self.put([number])
            self.finish(self.stage.run("relay", "--to", self.url(metadata=kind), env=environment))
        self.assertEqual(len(self.audit()), 3)


if __name__ == "__main__":
    unittest.main()
