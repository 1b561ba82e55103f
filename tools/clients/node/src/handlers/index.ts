// The entry `waybill/handlers`. It is apart from `waybill`, so that a bundle that only appends needs no child process.
export { DependencyDownError, type Handler, type HandlerEvent, RejectedEventError, RetryLaterError } from "./event";
export { Handlers } from "./handlers";
export { type Inbox, mysqlInbox, postgresInbox, sqliteInbox } from "./inbox";
export type { HandlersOptions, HandlersStatus, Logger } from "./options";
export { onDrizzle, onKnex, onKysely, onPostgresJs, onPrisma, onSequelize, onTypeOrm } from "./transactions";
export type { MysqlPool, PostgresPool, Transactions } from "./transactions";
