// `run lint` type-checks this against the real drivers' types. It is never run.
import type Database from "better-sqlite3";
import type { Knex } from "knex";
import { CompiledQuery, type Transaction } from "kysely";
import type * as mysql from "mysql2/promise";
import type * as pg from "pg";
import { type AppendResult, mysqlOutbox, type NewEvent, postgresOutbox, sqliteOutbox } from "waybill";

declare const event: NewEvent;

export const onSqlite = (db: Database.Database): AppendResult => sqliteOutbox().append(db, event);
export const onMysql = (on: mysql.Connection | mysql.PoolConnection) => mysqlOutbox().append(on, event);
export const onPostgres = (on: pg.Client | pg.PoolClient) => postgresOutbox().append(on, event);

export const onKnex = (trx: Knex.Transaction): Promise<AppendResult> =>
  sqliteOutbox().append((sql, values) => trx.raw(sql, values), event);
export const onKysely = (trx: Transaction<object>) =>
  postgresOutbox().append((sql, values) => trx.executeQuery(CompiledQuery.raw(sql, values)), event);

// @ts-expect-error A pool is no transaction.
export const onMysqlPool = (pool: mysql.Pool) => mysqlOutbox().append(pool, event);
// @ts-expect-error A pool is no transaction.
export const onPostgresPool = (pool: pg.Pool) => postgresOutbox().append(pool, event);
