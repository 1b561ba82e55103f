"""Stores each event that a relay sends once. Give the relay's route sign_secret_file=webhook.secret."""

import sqlite3
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import waybill

secrets = Path("webhook.secret").read_text()
db = sqlite3.connect("billing.db", isolation_level="IMMEDIATE")
waybill.configure_sqlite(db)


class Billing(BaseHTTPRequestHandler):
    # A relay records the text of a refusal, but no HTML page.
    error_content_type = "text/plain"
    error_message_format = "%(message)s"

    def do_POST(self) -> None:
        try:
            events = waybill.receive(self.headers, self.rfile.read(int(self.headers["Content-Length"])), secrets)
        except waybill.RefusedRequestError as refusal:
            return self.send_error(refusal.status, str(refusal))
        with db:
            for event in events:
                if waybill.consume_once(db, "billing", event):
                    db.execute("INSERT INTO received VALUES (?, ?, ?)", (event.no, event.type, event.body))
        self.send_response(204)
        self.end_headers()


server = HTTPServer(("127.0.0.1", 0), Billing)
print(server.server_port, flush=True)
server.serve_forever()
