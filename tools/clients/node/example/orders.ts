// An order service, and a billing service that consumes its events. Each has a database of its own.
//   npm install && npm run build
//   waybill init --store sqlite:orders.db
//   waybill init --store sqlite:billing.db
//   node dist/orders.js pay 17 5990
//   waybill relay --store sqlite:orders.db --to 'exec:node dist/orders.js bill' --drain
import { json } from "node:stream/consumers";
import Database from "better-sqlite3";
import { configureSqlite, sqliteOutbox } from "waybill";

interface OrderPaid {
  id: string;
  data: { order: number; cents: number };
}

const outbox = sqliteOutbox({ source: "shop" });

function inTransaction(file: string, work: (db: Database.Database) => void): void {
  const db = new Database(file, { fileMustExist: true });
  try {
    configureSqlite(db);
    db.transaction(work).immediate(db);
  } finally {
    db.close();
  }
}

function pay(db: Database.Database, order: number, cents: number): void {
  db.exec("CREATE TABLE IF NOT EXISTS orders (id INTEGER PRIMARY KEY, cents INTEGER NOT NULL)");
  db.prepare("REPLACE INTO orders (id, cents) VALUES (?, ?)").run(order, cents);
  // If the order was already paid with another amount, this throws, which rolls the order back too.
  outbox.append(db, {
    no: `paid-${order}`,
    aggregate: ["ORDER", order],
    type: "ORDER_PAID",
    data: { order, cents },
  });
}

function bill(db: Database.Database, event: OrderPaid): void {
  // The relay may deliver an event again. The inbox row commits with the invoice, so there is only one invoice.
  if (!outbox.consumeOnce(db, "billing", event.id)) return;
  db.exec("CREATE TABLE IF NOT EXISTS invoices (order_id INTEGER NOT NULL, cents INTEGER NOT NULL)");
  db.prepare("INSERT INTO invoices (order_id, cents) VALUES (?, ?)").run(event.data.order, event.data.cents);
}

const [verb, order, cents] = process.argv.slice(2);
if (verb === "pay") {
  inTransaction("orders.db", (db) => pay(db, Number(order), Number(cents)));
} else if (verb === "bill") {
  const event = (await json(process.stdin)) as OrderPaid;
  inTransaction("billing.db", (db) => bill(db, event));
} else {
  console.error("usage: orders.js pay ORDER CENTS | orders.js bill < EVENT");
  process.exitCode = 2;
}
