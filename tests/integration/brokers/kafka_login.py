"""Tokens, and the settings that are passed on to librdkafka. Beside Contract and SourceContract."""

import base64
import json
import ssl
import time
import zlib

from tests.integration.brokers.stage import Receiver, Reply, stop


def token(user="waybill", seconds=600):
    """Unsigned, as the test server takes it."""
    parts = [{"alg": "none"}, {"sub": user, "exp": time.time() + seconds}]
    return "".join(base64.urlsafe_b64encode(json.dumps(part).encode()).decode().rstrip("=") + "." for part in parts)


class Provider(Receiver):
    """The token endpoint of an OpenID Connect provider, over TLS. Its first tokens are short-lived."""

    def __init__(self, folder):
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(folder / "cert.pem", folder / "key.pem")
        self.seconds, self.lives = 3, []
        super().__init__(self.answer, tls=context)

    def answer(self, request):
        login, seconds = base64.b64decode(request.headers["Authorization"].split()[1]).decode(), self.seconds
        self.lives.append(seconds)
        if login == "shop:s%3Acret" and request.body == b"grant_type=client_credentials&scope=orders%3Aall":
            return Reply(200, json.dumps({"access_token": token(seconds=seconds), "expires_in": seconds}))
        return Reply(401, json.dumps({"error": "invalid_client", "error_description": login}))


class KafkaLogin:
    def by_token(self, login="", **options):
        return {**self.peer.secure(login), "sasl": "oauthbearer", **options}

    def by_provider(self, secret):
        provider = self.enterContext(Provider(self.peer.folder))
        return provider, self.by_token(f"shop:{secret}", token_url=f"{provider.url}/token",
                                       token_ca_file=self.peer.folder / "ca.pem", scope="orders:all")

    def script(self, text):
        (self.stage.folder / "token.sh").write_text(f"#!/bin/sh\n{text}\n")
        (self.stage.folder / "token.sh").chmod(0o700)
        return "./token.sh"

    def test_a_token_file_is_read_again(self):
        file, forged = self.stage.folder / "token", token() + "forged"
        file.write_text(token(seconds=-1))
        self.put(range(3))
        relay = self.relay(**self.by_token(token_file=file, sasl_extensions="logicalCluster=a-1"))
        self.says("token_file gave a token that has expired")
        file.write_text(forged)
        self.wait_for_log("invalid_token")
        file.write_text(token() + "\n")
        self.finish(relay)
        self.audit()
        self.assertNotIn(forged.split(".")[1], self.stage.log())

    def test_a_token_command_logs_in_and_its_output_is_not_shown(self):
        self.write_numbers([1])
        command = self.script("echo hunter2; echo hunter2 >&2; exit 3")
        said = self.consume(self.stage, status=1, **self.by_token(token_command=command)).stderr
        self.assertIn("token_command ended with status 3", said)
        self.assertNotIn("hunter2", said)
        self.script(f"echo a warning >&2; echo {token()}")
        self.consume(self.stage, accept="any", **self.by_token(token_command=command))
        self.assertEqual(self.numbers(), [1])

    def test_tokens_of_a_provider_are_renewed_while_nothing_is_sent(self):
        (sending, to), (receiving, source) = self.by_provider("s%3Acret"), self.by_provider("s%3Acret")
        copy = self.new_stage()
        consumer = copy.run("consume", self.peer.source(self.topic, **source))
        self.put([0])
        relay = self.relay(**to)
        copy.wait(copy.count)
        sending.seconds = receiving.seconds = 600
        copy.wait(lambda: 600 in sending.lives and 600 in receiving.lives)
        time.sleep(1)  # The broker ends the sessions of the short-lived tokens.
        self.put([1])
        copy.wait(lambda: copy.count() == 2)
        self.finish(relay)
        self.assertEqual(stop(consumer), 0)

    def test_a_providers_refusal_is_shown_without_the_secret(self):
        _, options = self.by_provider("hunter2")
        said = self.consume(self.stage, status=1, **options).stderr
        self.assertIn("status 401 and without an access_token: invalid_client", said)
        self.assertNotIn("hunter2", said)
        self.assertIn("certificate", self.consume(self.stage, status=1, **{**options, "token_ca_file": ""}).stderr)

    def test_librdkafka_settings_are_passed_to_the_client(self):
        (self.stage.folder / "client.properties").write_text("# Ours.\nacks = all\n\npartitioner=fnv1a\n")
        self.put(range(9), aggregates=9)
        self.finish(self.relay(librdkafka_file="client.properties", librdkafka="linger.ms=1;partitioner=consistent"))
        for message in self.audit():
            self.assertEqual(message.native["partition"], zlib.crc32(message.native["key"]) % 3)

    def test_settings_that_break_the_delivery_guarantee_are_refused_at_the_start(self):
        for query, cause in [
            *((f"librdkafka={name}=1", "all replicas") for name in ("acks", "request.required.acks", "topic.acks")),
            ("librdkafka=linger.ms=1;enable.idempotence=false", "repeat and reorder"),
            ("librdkafka=topic.auto.commit.enable=true", "before they are stored"),
            ("librdkafka=topic.metadata.refresh.interval.ms=-1", "never be found"),
            ("librdkafka=delivery.timeout.ms=5", "leaves a gap"),
            ("librdkafka=partitioner=random", "their key chooses"),
            ("librdkafka=metadata.broker.list=localhost", "the URL names"),
            ("librdkafka=plugin.library.paths=none", "plugin"),
            ("librdkafka=ssl.cipher.suites=ALL", "tls=yes"),
            ("librdkafka=ssl.key.password=hunter2&tls=yes", "librdkafka_file"),
            ("librdkafka=hunter2", "setting 1 is not NAME=VALUE"),
            ("librdkafka=lingre.ms=1", "No such configuration property"),
            ("librdkafka=max.in.flight=6", "<= 5"),
            (f"librdkafka=ssl.ca.pem=x&tls=yes&ca_file={self.peer.folder}/ca.pem", "beside ca_file"),
            ("password_command=true", "needs a user"),
            ("sasl=oauthbearer", "exactly one of"),
            ("token_command=true", "sasl=oauthbearer"),
            ("sasl=oauthbearer&token_command=./absent", "no program"),
            ("sasl=oauthbearer&token_command=true&sasl_extensions=a-b=1", "NAME=VALUE"),
            (f"sasl=oauthbearer&token_url=https://{self.closed_port()}/", "id and secret"),
        ]:
            with self.subTest(query):
                said = self.stage.waybill("relay", "--check", "--to", f"{self.peer.url('t')}?{query}", status=2).stderr
                self.assertIn(cause, said)
                self.assertNotIn("hunter2", said)

    def test_a_subscription_url_with_token_command_or_librdkafka_options_is_refused(self):
        for option in "password_command", "token_file", "token_command", "token_url", "librdkafka", "librdkafka_file":
            with self.subTest(option):
                said = self.stage.waybill("subscriptions", "add", "copy", "--to", self.peer.url("t", **{option: "x"}),
                                          status=2).stderr
                self.assertIn(f"option {option} is for routes", said)
