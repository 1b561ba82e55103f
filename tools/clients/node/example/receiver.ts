// A receiver of signed events, which prints its port and stores each event once.
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import Database from "better-sqlite3";
import { configureSqlite, receive, type ReceivedEvent, RefusedRequestError, sqliteOutbox } from "waybill";

const secrets = readFileSync("webhook.secret", "utf8");
const outbox = sqliteOutbox();
const db = new Database("billing.db");
configureSqlite(db);

const store = db.transaction((events: ReceivedEvent[]) => {
  for (const event of events) {
    if (!outbox.consumeOnce(db, "billing", event)) continue;
    db.prepare("INSERT INTO received VALUES (?, ?, ?)").run(event.no, event.type, event.body);
  }
});

const server = createServer((request, response) => {
  // Node's server sets no limit on a body.
  if (!(Number(request.headers["content-length"]) <= 4 << 20)) return void response.writeHead(413).end();
  buffer(request)
    .then((body) => store.immediate(receive(request.headers, body, { secrets })))
    .then(() => response.writeHead(204).end())
    .catch((error) => response.writeHead(error instanceof RefusedRequestError ? error.status : 500).end(String(error)));
});
server.listen(0, "127.0.0.1", () => console.log(`${(server.address() as AddressInfo).port}`));
