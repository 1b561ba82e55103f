"""HTTP against what others use: Node with the packages cloudevents and standardwebhooks, nginx, TLS by openssl."""

import json
import shutil
import subprocess
import unittest
from pathlib import Path
from urllib.parse import unquote

from tests.integration.interop.world import (NODE_FOLDER, WAYBILL, ConnectProxy, Receiver, Reply, World, event,
                                             eventually, free_port, stop)

SECRET = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw"
NEXT_SECRET = "whsec_c2VjcmV0LW9mLXRoZS1uZXh0LXllYXIhIQ=="
# An ed25519 key pair of Node's; ours is the private one.
OWN_KEY = "whsk_wrKg0fU7DnlGDZPcteQeeAz/qkRkOjDx4TYnmJ6zlGU="
PUBLIC_KEY = "whpk_JIzhJxIX4i3VFxzbZXv8fLWejW147MDCIiJQegXlpno="
TRACE = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"


class HttpInterop(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)

    def drain_to(self, url, status=0):
        return self.world.waybill("relay", "--to", url, "--drain", status=status)

    def lines(self, process):
        stop(process)
        return [json.loads(line) for line in process.stdout]

    def deliver(self, mode, secrets, known):
        """Three events in a mode, signed with `secrets`, to a receiver that knows `known`."""
        (self.world.folder / "secrets").write_text("\n".join(secrets))
        self.world.put([event(1, 'Ü "1" 😀'), event(2, event_headers={"traceparent": TRACE}), event(3)])
        port, receiver = self.world.node("receiver.mjs", *known)
        done = self.drain_to(f"http://127.0.0.1:{port}/?mode={mode}&sign_secret_file=secrets", status=None)
        return done, self.lines(receiver)

    def check_events(self, lines, decode=lambda text: text):
        events = sorted((one for line in lines for one in line["events"]), key=lambda one: one["id"])
        self.assertEqual([one["id"] for one in events], ["E1", "E2", "E3"])
        self.assertEqual(decode(events[0]["subject"]), 'ORDER/Ü "1" 😀')
        self.assertEqual(events[0]["data"], {"number": 1, "sum": "1.50 €"})
        self.assertEqual(events[1]["traceparent"], TRACE)
        for one in events:
            self.assertEqual((one["source"], one["type"], one["topic"], one["specversion"]),
                             ("shop", "ORDER_PAID", "order.paid", "1.0"))

    def test_events_of_the_javascript_sdk_are_accepted_and_sent_on_as_they_came(self):
        server = self.world.start(WAYBILL, "serve", "--store", "sqlite:events.db", "--listen", 0, "--json", "--quiet",
                                  stdout=subprocess.PIPE)
        url = json.loads(server.stdout.readline())["listening"] + "/api/v1/events"
        subprocess.run(["node", shutil.copy(Path(__file__).with_name("sender.mjs"), NODE_FOLDER), url], check=True)
        with Receiver() as receiver:
            self.drain_to(receiver.url)
        for mode, text in (("binary", b"hello"), ("structured", b'"hello"')):
            got = {one.headers.get("ce-waybillid", one.headers["ce-id"]): one for one in receiver.requests
                   if one.headers["ce-source"] == f"/{mode}"}
            self.assertEqual({name: one.body for name, one in got.items()},
                             {"text": text, "bytes": b"\x08\x96\x01", "json": b'{"cents":5}', "none": b""})
            for name, attribute, value in [("text", "subject", "sale/50% off"), ("bytes", "subject", "city/München"),
                                           ("json", "eventversion", "1.0"), ("json", "aggregateid", "17")]:
                self.assertEqual(unquote(got[name].headers[f"ce-{attribute}"]), value)

    def test_binary(self):
        done, lines = self.deliver("binary", [SECRET], [SECRET])
        self.assertEqual(done.returncode, 0, done.stderr)
        self.assertEqual(len(lines), 3)
        self.check_events(lines, unquote)  # the package leaves the binding's escapes to its user
        self.assertIn(TRACE, [line.get("traceparent") for line in lines])

    def test_structured(self):
        _, lines = self.deliver("structured", [SECRET], [SECRET])
        self.assertEqual(len(lines), 3)
        self.check_events(lines)

    def test_batch(self):
        _, lines = self.deliver("batch", [SECRET], [SECRET])
        self.assertEqual(len(lines), 1)
        self.check_events(lines)

    def test_while_a_secret_is_rotated_either_one_verifies(self):
        _, lines = self.deliver("binary", [SECRET, NEXT_SECRET], [SECRET, NEXT_SECRET])
        self.assertEqual(len(lines), 3)

    def test_a_public_key_verifies_beside_a_shared_secret(self):
        _, lines = self.deliver("structured", [OWN_KEY, SECRET], [PUBLIC_KEY, SECRET])
        self.assertEqual(len(lines), 3)

    def test_a_receiver_with_another_secret_refuses(self):
        _, lines = self.deliver("binary", [SECRET], [NEXT_SECRET])
        self.assertEqual(lines, [])
        stats = self.world.stats()
        self.assertEqual((stats["by_status"]["succeeded"], stats["dead"]), (0, 0))
        self.assertIn("HTTP 400: No matching signature", self.world.waybill("show", "E1").stdout)

    def test_a_killed_relay_loses_nothing(self):
        port = free_port()
        self.world.nginx(f"server {{ listen 127.0.0.1:{port}; location / {{ return 204; }} }}", port)
        # On a busy machine some requests last longer than such a short lease allows: those events come again soon.
        self.world.put([event(number, number, max_retry_count=50) for number in range(3000)])
        words = ["--to", f"http://127.0.0.1:{port}/", "--lease", "500ms", "--recovery", "100ms", "--retry", "100ms"]
        for seen in (200, 1200, 2200):
            relay = self.world.relay(*words)
            eventually(lambda seen=seen: len(self.world.logged()) >= seen)
            relay.kill()
            relay.wait()
        relay = self.world.relay(*words)
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 3000)
        stop(relay)
        self.assertEqual(set(self.world.logged()), {f"E{number}" for number in range(3000)})

    def test_a_destination_that_is_down_costs_no_attempt_and_drains_when_it_is_back(self):
        port = free_port()
        self.world.put([event(number, number) for number in range(10000)])
        relay = self.world.relay("--to", f"http://127.0.0.1:{port}/")
        route = lambda: self.world.stats()["routes"]
        eventually(lambda: route() and route()[0]["destination"] == "down")
        self.assertIn("refused", route()[0]["last_error"])
        self.assertEqual(self.world.stats()["by_status"]["succeeded"], 0)
        self.world.nginx(f"server {{ listen 127.0.0.1:{port}; location / {{ return 204; }} }}", port)
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 10000)
        self.assertEqual(self.world.attempts(), 0)
        eventually(lambda: route()[0]["destination"] == "up")
        stop(relay)

    def test_an_application_that_is_down_behind_its_gateway_costs_no_attempt(self):
        port, behind = free_port(), free_port()
        self.world.nginx(f"server {{ listen 127.0.0.1:{port};"
                         f"location / {{ proxy_pass http://127.0.0.1:{behind}; }} }}", port)
        self.world.put([event(number, number) for number in range(1000)])
        relay = self.world.relay("--to", f"http://127.0.0.1:{port}/")
        route = lambda: self.world.stats()["routes"]
        eventually(lambda: route() and route()[0]["destination"] == "down")
        self.assertIn("HTTP 502", route()[0]["last_error"])
        self.enterContext(Receiver(port=behind))
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 1000)
        self.assertEqual(self.world.attempts(), 0)
        stop(relay)

    def test_retry_after_holds_back_its_event_and_costs_no_attempt(self):
        throttled = Reply(429, headers={"Retry-After": "2"})
        application = self.enterContext(Receiver(lambda request: throttled if request.number == 5 else 204))
        self.world.put([event(number, number) for number in range(50)])
        relay = self.world.relay("--to", f"{application.url}/?concurrency=1")
        eventually(lambda: self.world.stats()["by_status"]["succeeded"] == 50)
        stop(relay)
        self.assertEqual(self.world.attempts(), 0)
        self.assertEqual(len(application.requests), 51)
        refused = application.requests[4]
        (again,) = (one for one in application.requests[5:] if one.headers["ce-id"] == refused.headers["ce-id"])
        self.assertGreaterEqual(again.time - refused.time, 1.9)


class Tls(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.openssl("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days",
                     "2", "-subj", "/CN=test authority", "-keyout", "ca.key", "-out", "ca.pem")
        self.port = free_port()
        self.world.put([event(1)])

    def openssl(self, *words):
        subprocess.run(["openssl", *words], cwd=self.world.folder, check=True, capture_output=True)

    def certificate(self, name, host="127.0.0.1", days="2"):
        (self.world.folder / "names").write_text(f"subjectAltName=IP:{host}\n")
        self.openssl("req", "-new", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj",
                     f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.csr")
        self.openssl("x509", "-req", "-in", f"{name}.csr", "-CA", "ca.pem", "-CAkey", "ca.key", "-CAcreateserial",
                     "-days", days, "-extfile", "names", "-out", f"{name}.pem")

    def serve(self, name, more="", listen=""):
        self.world.nginx(f"server {{ listen 127.0.0.1:{self.port} ssl {listen}; ssl_certificate {name}.pem;"
                         f"ssl_certificate_key {name}.key; {more} location / {{ return 204; }} }}", self.port)

    def reason(self, options, host=None, **environment):
        """Why the event is not delivered; None when it is."""
        url = f"https://{host or f'127.0.0.1:{self.port}'}/?{options}"
        done = self.world.waybill("relay", "--drain", "--to", url, status=None, **environment)
        if done.returncode == 0:
            return None
        self.assertEqual(self.world.attempts(), 0)
        return self.world.stats()["routes"][0]["last_error"]

    def test_only_what_the_authority_signed_is_trusted(self):
        self.certificate("server")
        self.serve("server")
        self.assertIn("TLS: the certificate is not trusted", self.reason(""))
        self.assertIsNone(self.reason("ca_file=ca.pem"))

    def test_another_host_is_not_trusted(self):
        self.certificate("server", host="127.0.0.9")
        self.serve("server")
        self.assertIn("TLS", self.reason("ca_file=ca.pem"))
        self.assertIsNone(self.reason("verify=no"))

    def test_an_expired_certificate_is_not_trusted(self):
        self.certificate("server", days="-1")
        self.serve("server")
        self.assertIn("expired", self.reason("ca_file=ca.pem"))

    def test_a_proxy_of_the_environment_sees_the_host_and_no_event(self):
        self.certificate("server")
        self.serve("server")
        proxy = ConnectProxy(self.port)
        self.addCleanup(proxy.close)
        address = f"http://127.0.0.1:{proxy.port}"
        trust = "ca_file=ca.pem"
        self.assertIn("DNS", self.reason(trust, "shop.invalid", https_proxy=address, no_proxy="shop.invalid"))
        self.assertIn("TLS", self.reason(trust, "shop.invalid", https_proxy=address))
        self.assertIsNone(self.reason(trust, "127.0.0.1:7", https_proxy=address))
        self.assertEqual(proxy.asked, ["CONNECT shop.invalid:443 HTTP/1.1", "CONNECT 127.0.0.1:7 HTTP/1.1"])

    def test_no_variable_bypasses_the_proxy_of_the_url(self):
        self.certificate("server")
        self.serve("server")
        proxy = ConnectProxy(self.port)
        self.addCleanup(proxy.close)
        self.assertIsNone(self.reason(f"ca_file=ca.pem&proxy=http://127.0.0.1:{proxy.port}", no_proxy="*"))
        self.assertEqual(len(proxy.asked), 1)

    def test_a_key_without_its_certificate_is_refused(self):
        self.certificate("device")
        said = self.world.waybill("relay", "--check", "--to", "https://127.0.0.1/?client_key_file=device.key", status=2)
        self.assertIn("needs a client_cert_file", said.stderr)

    def test_a_server_that_offers_http_2_as_well_takes_every_event(self):
        self.certificate("server")
        self.serve("server", listen="http2")
        self.world.put([event(number, number) for number in range(2, 300)])
        self.assertIsNone(self.reason("ca_file=ca.pem"))
        self.assertEqual(self.world.stats()["by_status"]["succeeded"], 299)

    def test_our_own_certificate_is_shown(self):
        self.certificate("server")
        self.certificate("device")
        self.serve("server", "ssl_client_certificate ca.pem; ssl_verify_client on;")
        self.assertIsNone(
            self.reason("ca_file=ca.pem&client_cert_file=device.pem&client_key_file=device.key"))
        self.world.put([event(2)])
        self.reason("ca_file=ca.pem")
        self.assertIn("HTTP 400", self.world.waybill("show", "E2").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
