// Opens the databases' own drivers.
import Database from "better-sqlite3";
import { configureSqlite } from "waybill";

export const dialectOf = (url) => url.split(":")[0];
export const fileOf = (url) => url.slice("sqlite:".length);

// The drivers are loaded on demand, because most processes need only one.
export const load = async (name) => (await import(name)).default;

export function openSqlite(url, Driver = Database) {
  const db = new Driver(fileOf(url));
  configureSqlite(db, { busyTimeoutMs: 60_000 });
  return db;
}

/** Dropping a database ends its idle connections, and pg reports that as an event that must have a listener. */
export const openPg = async (kind, url) =>
  new (await load("pg"))[kind]({ connectionString: url }).on("error", () => {});
