"""Other products' outbox tables, and the rows that their own code writes, after their sources.

A form's row(n) gives the columns of the n-th row, and expected(n) what has to be in its CloudEvent.
"""

import json
import re
import uuid
from datetime import UTC, datetime, timedelta

START = datetime(2024, 5, 1, 12, tzinfo=UTC)


def uuid_of(number, kind="row"):
    """These rise and fall, so that the key says nothing of the order."""
    return uuid.uuid5(uuid.NAMESPACE_OID, f"{kind} {number}")


def data_of(number):
    return {"n": number, "text": 'a "quoted" ß 漢 😀', "list": [None, 1.5]}


def time_of(number):
    return START + timedelta(seconds=number)


def plain(time):
    return time.strftime("%Y-%m-%d %H:%M:%S")


class Form:
    sqlite = None            # These are the statements that make the table, where the product has one on SQLite.
    postgres = None          # These are the same for PostgreSQL.
    deletes_at_once = False
    marked = None            # This condition holds for a row that the product takes for sent. None: no row may change.
    zone = ""                # This is a store option, for a product that writes the application's local time.

    def __init__(self, dialect):
        self.dialect = dialect

    def quoted(self, name):
        """PostgreSQL has the names of the Java products in lower case, since those write them without quotes."""
        return name if self.dialect == "postgres" else f"`{name}`"

    def binary(self, key):
        """Returns a UUID as Hibernate stores it."""
        return str(key) if self.dialect == "postgres" else key.bytes


class DotNetForm(Form):
    def quoted(self, name):
        return '"' + name.replace(".", '"."') + '"' if self.dialect == "postgres" else f"`{name}`"


class Debezium(Form):
    """The manual's table, with MySQL's nearest types."""

    product, table = "debezium", "outboxevent"
    mysql = sqlite = ["""CREATE TABLE outboxevent (id CHAR(36) NOT NULL PRIMARY KEY,
        aggregatetype VARCHAR(255) NOT NULL, aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL,
        payload JSON)"""]
    postgres = [mysql[0].replace("CHAR(36)", "uuid").replace("JSON", "jsonb")]

    def row(self, n):
        return {"id": str(uuid_of(n)), "aggregatetype": "Order", "aggregateid": str(n % 50), "type": "OrderCreated",
                "payload": json.dumps(data_of(n), ensure_ascii=False)}

    def expected(self, n):
        return {"id": str(uuid_of(n)), "type": "OrderCreated", "subject": f"Order/{n % 50}",
                "topic": "outbox.event.Order", "data": data_of(n)}


class Quarkus(Debezium):
    """As Hibernate makes it from the mapping of Debezium's extension."""

    table, sqlite, deletes_at_once = "OutboxEvent", None, True
    mysql = ["""CREATE TABLE OutboxEvent (id BINARY(16) NOT NULL, aggregatetype VARCHAR(255) NOT NULL,
        aggregateid VARCHAR(255) NOT NULL, type VARCHAR(255) NOT NULL, timestamp DATETIME(6) NOT NULL,
        payload VARCHAR(8000), tracingspancontext VARCHAR(256), PRIMARY KEY (id))"""]
    postgres = [mysql[0].replace("BINARY(16)", "uuid").replace("DATETIME", "timestamp")]

    def row(self, n):
        return super().row(n) | {"id": self.binary(uuid_of(n)), "timestamp": plain(time_of(n))}

    def expected(self, n):
        return super().expected(n) | {"time": time_of(n)}


class Modulith1(Form):
    product, table, marked = "modulith", "EVENT_PUBLICATION", "COMPLETION_DATE IS NOT NULL"
    shared = """ID VARCHAR(36) NOT NULL PRIMARY KEY, LISTENER_ID VARCHAR(512) NOT NULL,
        EVENT_TYPE VARCHAR(512) NOT NULL, SERIALIZED_EVENT VARCHAR(4000) NOT NULL,
        PUBLICATION_DATE TIMESTAMP(6) NOT NULL, COMPLETION_DATE TIMESTAMP(6) NULL DEFAULT NULL,
        INDEX EVENT_PUBLICATION_BY_COMPLETION_DATE_IDX (COMPLETION_DATE)"""
    mysql = [f"CREATE TABLE EVENT_PUBLICATION ({shared})"]
    postgres = ["""CREATE TABLE event_publication (id uuid PRIMARY KEY, listener_id text NOT NULL,
        event_type text NOT NULL, serialized_event text NOT NULL, publication_date timestamptz NOT NULL,
        completion_date timestamptz)""", "CREATE INDEX ON event_publication USING hash (serialized_event)",
                "CREATE INDEX ON event_publication (completion_date)"]
    type = "com.example.shop.fulfilment.orders.events.OrderManagement$OrderCompletedAndPaid"

    def row(self, n):
        return {"ID": str(uuid_of(n)), "LISTENER_ID": "waybill",
                "EVENT_TYPE": self.type, "SERIALIZED_EVENT": json.dumps(data_of(n), ensure_ascii=False),
                "PUBLICATION_DATE": plain(time_of(n))}

    def expected(self, n):
        return {"id": str(uuid_of(n)), "type": self.type, "time": time_of(n), "data": data_of(n)}


class Modulith2(Modulith1):
    marked = "COMPLETION_DATE IS NOT NULL AND STATUS = 'COMPLETED' AND COMPLETION_ATTEMPTS = 1"
    mysql = [f"""CREATE TABLE EVENT_PUBLICATION ({Modulith1.shared}, STATUS VARCHAR(20), COMPLETION_ATTEMPTS INT,
        LAST_RESUBMISSION_DATE TIMESTAMP(6) NULL DEFAULT NULL)"""]
    postgres = [*Modulith1.postgres, """ALTER TABLE event_publication ADD status text, ADD completion_attempts int,
        ADD last_resubmission_date timestamptz"""]

    def row(self, n):
        return super().row(n) | {"STATUS": "PUBLISHED" if n % 3 else "PROCESSING", "COMPLETION_ATTEMPTS": 1}


class ModulithJpa(Modulith2):
    """As Hibernate makes it from the entity, with Spring's names."""

    table = "event_publication"
    mysql = ["""CREATE TABLE event_publication (completion_attempts INTEGER NOT NULL, completion_date DATETIME(6),
        last_resubmission_date DATETIME(6), publication_date DATETIME(6) NOT NULL, id BINARY(16) NOT NULL,
        event_type VARCHAR(255) NOT NULL, listener_id VARCHAR(255) NOT NULL, serialized_event VARCHAR(255) NOT NULL,
        status ENUM('COMPLETED', 'FAILED', 'PROCESSING', 'PUBLISHED', 'RESUBMITTED'), PRIMARY KEY (id))"""]
    postgres = [mysql[0].replace("BINARY(16)", "uuid").replace("DATETIME", "timestamptz")
                .replace("ENUM(", "varchar(255) CHECK (status IN (").replace("'RESUBMITTED')", "'RESUBMITTED'))")]

    def row(self, n):
        return super().row(n) | {"ID": self.binary(uuid_of(n))}


class Cap(DotNetForm):
    """The table on SQLite is that of the package DotNetCore.CAP.Sqlite."""

    product, zone = "cap", "&time_zone=%2B08:00"
    definition = """CREATE TABLE `{name}` (Id BIGINT NOT NULL, Version VARCHAR(20){exact},
        Name VARCHAR(200){exact} NOT NULL, Content LONGTEXT, Retries INT, Added DATETIME NOT NULL, ExpiresAt DATETIME,
        StatusName VARCHAR(40){exact} NOT NULL, PRIMARY KEY (Id));
        CREATE INDEX IX_Version_ExpiresAt_StatusName ON `{name}` (Version, ExpiresAt, StatusName);
        CREATE INDEX IX_ExpiresAt_StatusName ON `{name}` (ExpiresAt, StatusName)"""
    mysql = definition.format(name="cap.published", exact="").split(";")
    sqlite = definition.format(name="cap.Published", exact=" COLLATE NOCASE").split(";")
    postgres = ["CREATE SCHEMA cap", """CREATE TABLE cap.published ("Id" bigint PRIMARY KEY,
        "Version" varchar(20) NOT NULL, "Name" varchar(200) NOT NULL, "Content" text, "Retries" int NOT NULL,
        "Added" timestamp NOT NULL, "ExpiresAt" timestamp, "StatusName" varchar(50) NOT NULL)"""]
    table = "cap.published"

    @property
    def marked(self):
        return f"{self.quoted('StatusName')} = 'Succeeded'"

    def key(self, n):
        return 1_785_000_000_000_000_000 + (n << 22)

    def row(self, n):
        headers = {"cap-callback-name": None, "cap-msg-id": str(self.key(n)), "cap-msg-name": "shop.order.paid"}
        return {"Id": self.key(n), "Version": "v1", "Name": "shop.order.paid", "Retries": 0, "StatusName": "Scheduled",
                "Content": json.dumps({"Headers": headers, "Value": data_of(n)}),
                "Added": plain(time_of(n) + timedelta(hours=8))}

    def expected(self, n):
        return {"id": str(self.key(n)), "type": "shop.order.paid", "topic": "shop.order.paid", "time": time_of(n),
                "capmsgid": str(self.key(n)), "data": data_of(n)}


class MassTransit(DotNetForm):
    """As Entity Framework Core makes it, less the foreign keys to InboxState and OutboxState."""

    product, table = "masstransit", "OutboxMessage"
    definition = """CREATE TABLE OutboxMessage (SequenceNumber {key}, EnqueueTime {time}, SentTime {time} NOT NULL,
        Headers {text}, Properties {text}, InboxMessageId {guid}, InboxConsumerId {guid}, OutboxId {guid},
        MessageId {guid} NOT NULL, ContentType {short} NOT NULL, MessageType {text} NOT NULL, Body {text} NOT NULL,
        ConversationId {guid}, CorrelationId {guid}, InitiatorId {guid}, RequestId {guid}, SourceAddress {short},
        DestinationAddress {short}, ResponseAddress {short}, FaultAddress {short}, ExpirationTime {time});
        CREATE INDEX IX_OutboxMessage_EnqueueTime ON OutboxMessage (EnqueueTime);
        CREATE INDEX IX_OutboxMessage_ExpirationTime ON OutboxMessage (ExpirationTime);
        CREATE UNIQUE INDEX IX_OutboxMessage_Inbox ON OutboxMessage (InboxMessageId, InboxConsumerId, SequenceNumber);
        CREATE UNIQUE INDEX IX_OutboxMessage_OutboxId_SequenceNumber ON OutboxMessage (OutboxId, SequenceNumber)"""
    mysql = definition.format(key="BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY", time="DATETIME(6)", text="LONGTEXT",
                              guid="CHAR(36) COLLATE ascii_general_ci", short="VARCHAR(256)").split(";")
    sqlite = definition.format(key="INTEGER NOT NULL PRIMARY KEY AUTOINCREMENT", time="TEXT", text="TEXT", guid="TEXT",
                               short="TEXT").split(";")
    postgres = re.sub(r"\b\w*[A-Z][a-z]\w*", r'"\g<0>"', definition).format(
        key="bigint GENERATED BY DEFAULT AS IDENTITY PRIMARY KEY", time="timestamptz", text="text", guid="uuid",
        short="varchar(256)").split(";")
    type, address = "urn:message:Shop.Contracts:OrderPaid", "rabbitmq://localhost/Shop.Contracts:OrderPaid"

    def guid(self, n, kind="row"):
        return str(uuid_of(n, kind)).upper() if self.dialect == "sqlite" else str(uuid_of(n, kind))

    def envelope(self, n):
        return {"messageId": str(uuid_of(n)), "messageType": [self.type], "message": data_of(n)}

    def row(self, n):
        return {"SentTime": plain(time_of(n)), "Headers": '{"Tenant": "eu"}' if n % 2 else None,
                "OutboxId": self.guid(n // 3, "outbox"), "MessageId": self.guid(n), "MessageType": self.type,
                "ContentType": "application/vnd.masstransit+json", "Body": json.dumps(self.envelope(n)),
                "DestinationAddress": self.address}

    def expected(self, n):
        return {"id": self.guid(n), "type": self.type, "subject": f"OutboxMessage/{self.guid(n // 3, 'outbox')}",
                "topic": self.address, "time": time_of(n), "tenant": "eu" if n % 2 else None, "data": self.envelope(n)}
