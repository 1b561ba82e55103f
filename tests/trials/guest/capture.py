"""A real Debezium that captures the application's orders, and has no interest in Waybill's tables."""

import json
import os
from urllib.parse import urlsplit

from tests import ROOT
from tests.trials.guest.hosts import Process, Refused, eventually, name_of, unique_name

JARS = os.environ.get("WAYBILL_DEBEZIUM_JARS")


def start_debezium(life):
    """Each new connector begins with a snapshot, for which it reads the definitions of all tables."""
    url, name = urlsplit(life.url), unique_name()
    settings = {
        "name": name, "topic.prefix": name, "connector.class": "io.debezium.connector.mysql.MySqlConnector",
        "database.hostname": url.hostname, "database.port": url.port, "database.user": url.username,
        "database.password": url.password, "database.server.id": 100 + len(life.processes),
        "database.include.list": name_of(life.url), "table.include.list": f"{name_of(life.url)}.work_orders",
        "include.schema.changes": "false", "key.converter.schemas.enable": "false",
        "offset.storage.file.filename": f"{name}.offsets", "schema.history.internal.file.filename": f"{name}.history",
        "schema.history.internal": "io.debezium.storage.file.history.FileSchemaHistory",
    }
    words = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp",
             f"{JARS}/*", ROOT / "tests/trials/guest/debezium/Capture.java",
             *(f"{key}={settings[key]}" for key in settings)]
    life.debezium = Process(life, name, words, life.folder / f"{name}.ndjson")
    life.debezium.program = "java"
    life.debezium.start()
    await_capture(life)
    await_capture(life)  # The first order may have come with the snapshot, and this one comes from the binary log.


def await_capture(life):
    debezium, order = life.debezium, {"id": life.new_order(life.admin)}

    def has_order():
        if debezium.process.poll() is not None:
            raise Refused(debezium.log.read_text(errors="replace").splitlines()[-1][:400])
        return order in map(json.loads, debezium.output.read_bytes().split(b"\n")[:-1])
    eventually(has_order, "Debezium to capture an order")


def stop_debezium(life):
    life.debezium.kill()
