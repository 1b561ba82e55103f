// `run lint` type-checks this against the real drivers' types, and nothing runs it.
import type Database from "better-sqlite3";
import type { BetterSQLite3Database } from "drizzle-orm/better-sqlite3";
import type { MySql2Database } from "drizzle-orm/mysql2";
import type { NodePgDatabase } from "drizzle-orm/node-postgres";
import type { Knex } from "knex";
import { CompiledQuery, type Transaction } from "kysely";
import type * as mysql from "mysql2/promise";
import type * as pg from "pg";
import type { TransactionSql } from "postgres";
import type { TransactionSql as TransactionSql3 } from "postgres3";
import type * as sequelize from "sequelize";
import type { EntityManager, QueryRunner } from "typeorm";
import { type Outbox, type PostgresClient, receive, viaDrizzle, viaKnex, viaKysely } from "waybill";
import { viaPostgresJs, viaPrisma, viaSequelize, viaTypeOrm } from "waybill";
import type { Prisma } from "../prisma/postgres/client/index.js";
import { type AppendResult, mysqlOutbox, type NewEvent, postgresOutbox, sqliteOutbox } from "waybill";

declare const event: NewEvent;

export const onSqlite = (db: Database.Database): AppendResult => sqliteOutbox().append(db, event);
export const onMysql = (on: mysql.Connection | mysql.PoolConnection) => mysqlOutbox().append(on, event);
export const onPostgres = (on: pg.Client | pg.PoolClient) => postgresOutbox().append(on, event);

export const onKnex = (trx: Knex.Transaction): Promise<AppendResult> =>
  sqliteOutbox().append((sql, values) => trx.raw(sql, values), event);
export const onKysely = (trx: Transaction<object>) =>
  postgresOutbox().append((sql, values) => trx.executeQuery(CompiledQuery.raw(sql, values)), event);

const outbox = postgresOutbox({ nextId: () => 1n });
export const adapted = {
  prisma: (tx: Prisma.TransactionClient) => outbox.append(viaPrisma(tx), event),
  drizzle: (db: NodePgDatabase) => db.transaction((tx) => outbox.append(viaDrizzle(tx), event)),
  drizzleOnMysql: (db: MySql2Database) => db.transaction((tx) => mysqlOutbox().append(viaDrizzle(tx), event)),
  drizzleOnSqlite: (db: BetterSQLite3Database): AppendResult[] =>
    db.transaction((tx) => sqliteOutbox().appendAll(viaDrizzle(tx), [event])),
  kysely: (trx: Transaction<object>): Promise<AppendResult> => sqliteOutbox().append(viaKysely(trx), event),
  knex: (trx: Knex.Transaction) => outbox.appendAll(viaKnex(trx), [{ aggregate: ["A", 1], type: "T", data: 1 }]),
  typeorm: (on: EntityManager | QueryRunner) => outbox.append(viaTypeOrm(on), event),
  sequelize: (options: sequelize.Transactionable) => outbox.append(viaSequelize(options.transaction), event),
  postgresJs: (sql: TransactionSql | TransactionSql3) => outbox.append(viaPostgresJs(sql), event),
};

export const received = (headers: Headers | Record<string, string>) => receive(headers, "", { unverified: true });

/** A test double of the first release. */
export const double: Outbox<PostgresClient> = {
  append: (_, { no }: NewEvent) => Promise.resolve({ status: no.length > 0 ? "inserted" : "duplicate" }),
  consumeOnce: () => Promise.resolve(true),
  events: () => Promise.resolve([]),
};

// @ts-expect-error A pool is no transaction.
export const onMysqlPool = (pool: mysql.Pool) => mysqlOutbox().append(pool, event);
// @ts-expect-error A pool is no transaction.
export const onPostgresPool = (pool: pg.Pool) => postgresOutbox().append(pool, event);
