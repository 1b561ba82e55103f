import type { SqliteDatabase } from "./drivers";
import { SCHEMAS } from "./sql.generated";

/**
 * Returns the statements that create the tables in a database that has none. Run them one by one, in order. Naming the
 * preset changes nothing.
 */
export function schemaStatements(
  database: "sqlite" | "mysql" | "mariadb" | "postgres",
  preset?: "production",
): string[] {
  if (!Object.hasOwn(SCHEMAS, database)) {
    throw new RangeError(`there is no schema for '${database}'; choose one of ${Object.keys(SCHEMAS).join(", ")}`);
  }
  // Array.map passes an index here.
  const name: unknown = preset;
  if (typeof name === "string" && name !== "production") {
    throw new RangeError(`the preset must be 'production', not '${name}'`);
  }
  return [...SCHEMAS[database]];
}

/** Globs for the names of Waybill's tables, which a migration tool must leave alone. */
export const TABLE_PATTERNS: readonly string[] = ["biz_outbox_event*", "biz_message_*", "biz_event_*", "waybill_*"];

export function isWaybillTable(name: string): boolean {
  return TABLE_PATTERNS.some((pattern) => name.startsWith(pattern.slice(0, -1)));
}

/**
 * Applies the settings that every connection needs on a file that it shares with a relay. Call it outside a
 * transaction, and begin write transactions with `db.transaction(…).immediate()`.
 */
export function configureSqlite(db: Pick<SqliteDatabase, "pragma">, { busyTimeoutMs = 5000 } = {}): void {
  if (!Number.isInteger(busyTimeoutMs) || busyTimeoutMs < 0 || busyTimeoutMs >= 2 ** 31) {
    throw new RangeError("busyTimeoutMs must be a 32-bit integer that is not negative");
  }
  db.pragma(`busy_timeout = ${busyTimeoutMs}`);
  db.pragma("main.journal_mode = WAL");
  db.pragma("synchronous = FULL");
  db.pragma("wal_autocheckpoint = 0");
}
