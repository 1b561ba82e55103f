"""Webhook signatures of the relay, against Python's HMAC and the openssl command."""

import base64
import hashlib
import hmac
import subprocess
import time
import unittest

from tests.command.serve.server import Receiver, World, event

# PKCS #8 of an ed25519 key, up to its seed (RFC 8410).
PRIVATE_KEY = bytes.fromhex("302e020100300506032b657004220420")


def text(data):
    return base64.b64encode(data).decode()


def secret(length):
    """With a NUL inside and none at the end, where HMAC would not tell."""
    return b"k\0" + hashlib.shake_128(bytes([length])).digest(length - 3) + b"\xff"


class Signatures(unittest.TestCase):
    def setUp(self):
        self.world = World()
        self.addCleanup(self.world.close)
        self.receiver = self.enterContext(Receiver())

    def relay(self, secrets, mode="binary", status=0):
        (self.world.folder / "secrets").write_text("".join(line + "\n" for line in secrets))
        url = f"{self.receiver.url}/?sign_secret_file=secrets&mode={mode}"
        return self.world.waybill("relay", "--drain", "--to", url, status=status, no_proxy="127.0.0.1")

    def ed25519(self, seed, *words):
        (self.world.folder / "key").write_bytes(PRIVATE_KEY + seed)
        return subprocess.run(["openssl", *words], cwd=self.world.folder, check=True, capture_output=True).stdout

    def test_each_secret_of_each_length_signs_the_whole_message(self):
        shared = [secret(length) for length in range(24, 65)]
        seed = secret(32)
        public = self.ed25519(seed, "pkey", "-inform", "DER", "-in", "key", "-pubout", "-outform", "DER")[-32:]
        lines = ["whsk_" + text(seed), *("whsec_" + text(key) for key in shared), "whsk_" + text(seed + public)]
        for mode in ("binary", "structured", "batch"):
            with self.subTest(mode):
                self.world.put([event(f"1.{mode}", event_payload="€" * 30000)])
                began = int(time.time())
                self.relay(lines, mode)
                request = self.receiver.requests.pop()
                headers, body = request.headers, request.body
                name = "batch_" + hashlib.sha256(body).hexdigest() if mode == "batch" else f"E1%2E{mode}"
                self.assertEqual(headers["webhook-id"], name)
                self.assertTrue(began <= int(headers["webhook-timestamp"]) <= time.time())
                content = f"{name}.{headers['webhook-timestamp']}.".encode() + body
                (self.world.folder / "content").write_bytes(content)
                own = "v1a," + text(self.ed25519(seed, "pkeyutl", "-sign", "-rawin", "-keyform", "DER",
                                                 "-inkey", "key", "-in", "content"))
                expected = [own, *("v1," + text(hmac.digest(key, content, "sha256")) for key in shared), own]
                self.assertEqual(headers["webhook-signature"].split(" "), expected)

    def test_an_invalid_signing_secret_is_refused_by_its_position_and_never_printed(self):
        good = text(secret(24))
        self.world.put([event(1)])
        for line, why in [("whpk_" + text(secret(32)), "begins neither"),
                          ("whsec_", "has no base64"),
                          ("whsec_" + good + "A", "has no base64"),
                          ("whsec_ " + good, "has no base64"),
                          ("whsec_!!!!" + good, "has no base64"),
                          *(("whsec_" + text(secret(length)), f"has {length} bytes") for length in (22, 23, 65)),
                          *(("whsk_" + text(secret(length)), f"is no ed25519 private key: it has {length} bytes")
                            for length in (31, 33, 63, 65))]:
            with self.subTest(line):
                said = self.relay(["whsec_" + good, line], status=2).stderr
                self.assertIn("signing secret 2 " + why, said)
                self.assertNotIn(line[-16:], said)
        self.assertEqual(self.receiver.requests, [])


if __name__ == "__main__":
    unittest.main()
