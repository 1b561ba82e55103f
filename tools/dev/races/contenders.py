"""How each contender is set up and started."""

import shutil
import sqlite3
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from .broker import Broker, Topic
from .databases import Outbox, Server, Session
from .system import PATIENCE_SECONDS, Command, Relay, run

DEBEZIUM_VERSION = "3.7.1"
NAMES = ("debezium", "straight", "file", "polling")

# Large batches for the backlog, and short waits for the latency.
TUNED_WORKER = {"producer.batch.size": "262144", "producer.linger.ms": "1"}
TUNED_CONNECTOR = {"max.batch.size": "8192", "max.queue.size": "32768", "poll.interval.ms": "10"}
# As Kafka's connect-standalone.sh has them.
JVM = ("-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-XX:InitiatingHeapOccupancyPercent=35",
       "-XX:+ExplicitGCInvokesConcurrent", "-XX:MaxInlineLevel=15")


@dataclass(frozen=True)
class Entry:
    """A contender that is ready for one run."""

    folder: Path  # of its own, for its files
    command: Callable[[Topic], Command]
    open_store: Callable[[], Session] | None = None  # where it has rows to write after their delivery


def enter_debezium(jars: Path, server: Server, outbox: Outbox, broker: Broker, folders: list[Path]) -> list[Entry]:
    """An entry for each folder, all at the present end of the log. Writes two events for that.

    A JVM starts slowly, so only one connector takes a position, and the entries get copies of it.
    """
    def entry(folder: Path) -> Entry:
        return Entry(folder, lambda topic: _connect_standalone(jars, server, folder, topic))

    original = folders[0].with_name("debezium_original")
    original.mkdir()
    outbox.write(1)
    with broker.topic() as topic, Relay(entry(original).command(topic), original / "log") as relay:
        topic.await_count(1, relay)  # from its snapshot
        outbox.write(1)
        topic.await_count(2, relay)  # from the log
        relay.stop()
    for folder in folders:
        shutil.copytree(original, folder)
        server.copy_slot(original.name, folder.name)
    return [entry(folder) for folder in folders]


def _connect_standalone(jars: Path, server: Server, folder: Path, topic: Topic) -> Command:
    worker = TUNED_WORKER | {
        "bootstrap.servers": topic.address,
        "producer.acks": "all",
        "listeners": "http://127.0.0.1:0",
        "plugin.discovery": "service_load",
        "offset.storage.file.filename": str(folder / "offsets"),
        "key.converter": "org.apache.kafka.connect.storage.StringConverter",
        "value.converter": "org.apache.kafka.connect.storage.StringConverter",
    }
    connector = TUNED_CONNECTOR | server.connector_settings(folder, slot=folder.name) | {
        "name": "race",
        "topic.prefix": "race",
        "database.hostname": "127.0.0.1",
        "database.port": str(server.port),
        "transforms": "router",
        "transforms.router.type": "io.debezium.transforms.outbox.EventRouter",
        "transforms.router.route.topic.replacement": topic.name,
    }
    files = {folder / "worker.properties": worker, folder / "connector.properties": connector}
    for file, settings in files.items():
        file.write_text("".join(f"{name}={value}\n" for name, value in settings.items()))
    return ["java", *JVM, "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", jars / "*",
            "org.apache.kafka.connect.cli.ConnectStandalone", *files]


def enter_follower(waybill: Path, server: Server, scratch: Topic, folder: Path, by_file: bool) -> Entry:
    """Waybill at the present end of the log. What the table has so far goes to the topic `scratch`."""
    file = folder / "events.db"
    store = [f"sqlite:{file}", "--create-tables"] if by_file else ["memory:"]

    def command(topic: Topic) -> Command:
        return [waybill, "relay", "--from", f"{server.url(server.database)}&table=debezium&slot={folder.name}",
                "--store", *store, "--to", f"kafka://{topic.address}/{topic.name}?mode=debezium"]

    def open_file() -> Session:
        return Session(sqlite3.connect(f"{file.as_uri()}?mode=ro", uri=True))

    folder.mkdir()
    run(*command(scratch), "--drain", patience=PATIENCE_SECONDS)
    return Entry(folder, command, open_file if by_file else None)


def enter_poller(waybill: Path, server: Server, database: str, folder: Path) -> Entry:
    """Waybill on its own tables, which it creates in that database."""
    store = server.url(database)
    folder.mkdir()
    run(waybill, "init", "--store", store, patience=PATIENCE_SECONDS)
    return Entry(folder,
                 lambda topic: [waybill, "relay", "--store", store, "--to", f"kafka://{topic.address}/{topic.name}"],
                 lambda: server.connect(database))
