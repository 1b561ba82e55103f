export type { MysqlConnection, PostgresClient, Query, SqliteDatabase } from "./drivers";
export { EventConflictError, InvalidEventError, RefusedRequestError, WaybillError } from "./errors";
export type { Refusal, WaybillErrorCode } from "./errors";
export { newEvent } from "./event";
export type {
  AppendResult, ChangeResult, DueTime, EventDraft, EventId, EventIdentity, NewEvent, StoredEvent,
} from "./event";
export { RawJson } from "./json";
export type { Adapter } from "./link";
export { viaDrizzle, viaKnex, viaKysely, viaPostgresJs, viaPrisma, viaSequelize, viaTypeOrm } from "./orms";
export { mysqlOutbox, postgresOutbox, sqliteOutbox } from "./outbox";
export type { ListOutbox, Outbox, OutboxOptions, PostgresOptions, SqliteListOutbox, SqliteOutbox } from "./outbox";
export { receive, type ReceivedEvent, type ReceiveOptions, type RequestHeaders } from "./receive";
export { configureSqlite, isWaybillTable, schemaStatements, TABLE_PATTERNS } from "./setup";
