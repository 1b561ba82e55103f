export type { MysqlConnection, PostgresClient, Query, SqliteDatabase } from "./drivers";
export { InvalidEventError, WaybillError, type WaybillErrorCode } from "./errors";
export type { AppendResult, NewEvent, StoredEvent } from "./event";
export { RawJson } from "./json";
export { mysqlOutbox, postgresOutbox, sqliteOutbox } from "./outbox";
export type { Outbox, OutboxOptions, PostgresOptions, SqliteOutbox } from "./outbox";
export { configureSqlite, isWaybillTable, schemaStatements, TABLE_PATTERNS } from "./setup";
