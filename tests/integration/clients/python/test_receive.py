"""Python's own forms of a request. The vectors cover what all languages share."""

import pickle
import sys
import unittest
from datetime import UTC, datetime
from unittest import mock

import waybill
from django.http.request import HttpHeaders
from standardwebhooks import Webhook

SECRET, BODY, NOW = "whsec_" + "a2V5" * 8, b'{"cents":5990}', datetime(2030, 1, 1, tzinfo=UTC)
HEADERS = {"Content-Type": "application/json", "ce-specversion": "1.0", "ce-id": "E1", "ce-source": "shop",
           "ce-type": "ORDER_PAID", "webhook-id": "E1", "webhook-timestamp": str(int(NOW.timestamp())),
           "webhook-signature": Webhook(SECRET).sign("E1", NOW, BODY)}


def receive(headers=HEADERS, body=BODY, secrets=SECRET):
    return waybill.receive(headers, body, secrets, clock=NOW.timestamp)


class Requests(unittest.TestCase):
    def test_headers_are_accepted_as_asgi_pairs_and_as_django_headers(self):
        pairs = [(name.lower().encode(), value.encode()) for name, value in HEADERS.items()]
        environ = {"HTTP_" + name.upper().replace("-", "_"): value for name, value in HEADERS.items()}
        for headers in (pairs, HttpHeaders(environ)):
            self.assertEqual([(one.no, one.data) for one in receive(headers)], [("E1", {"cents": 5990})])

    def test_a_raw_header_is_utf8_or_else_latin1(self):
        for encoding in ("utf-8", "latin-1"):
            [event] = receive([*HEADERS.items(), (b"ce-note", "café".encode(encoding))])
            self.assertEqual(event.attributes["note"], "café")

    def test_a_body_that_is_not_bytes_raises_type_error(self):
        for body in (BODY.decode(), {"cents": 5990}):
            self.assertRaisesRegex(TypeError, "bytes", receive, body=body)

    def test_a_refused_request_error_can_be_pickled(self):
        with self.assertRaises(waybill.RefusedRequestError) as caught:
            receive(body=b"{}")
        copy = pickle.loads(pickle.dumps(caught.exception))
        self.assertEqual((copy.reason, copy.status, str(copy)), ("bad_signature", 401, str(caught.exception)))

    def test_the_cryptography_package_is_needed_only_to_verify_with_a_public_key(self):
        with mock.patch.dict(sys.modules, {"cryptography.exceptions": None}):
            receive()
            self.assertRaisesRegex(ImportError, "cryptography", receive, secrets="whpk_" + "A" * 43)
