// `run lint` checks that a handler's transaction gets the type of the real driver or ORM. Nothing runs this.
import type Database from "better-sqlite3";
import type { MySql2Database } from "drizzle-orm/mysql2";
import type { NodePgDatabase } from "drizzle-orm/node-postgres";
import type { Knex } from "knex";
import type { Kysely } from "kysely";
import type * as mysql from "mysql2/promise";
import type * as pg from "pg";
import type { Sql } from "postgres";
import type { Sql as Sql3 } from "postgres3";
import type { Sequelize } from "sequelize";
import type { DataSource } from "typeorm";
import { Handlers, mysqlInbox, postgresInbox, sqliteInbox } from "waybill/handlers";
import { onDrizzle, onKnex, onKysely, onPostgresJs, onPrisma, onSequelize, onTypeOrm } from "waybill/handlers";
import type { PrismaClient } from "../prisma/postgres/client/index.js";

declare function some<T>(): T;

new Handlers({ store: "orders.db", logger: console })
  .on(["A", "B"], ({ signal }) => signal.throwIfAborted())
  .on("A", sqliteInbox("a", some<Database.Database>()), (_, db) => db.exec(""))
  .on("A", mysqlInbox("a", some<mysql.Pool>()), (_, connection) => connection.execute(""))
  .on("A", postgresInbox("a", some<pg.Pool>()), (_, client) => client.query(""))
  .on("A", postgresInbox("a", onPrisma(some<PrismaClient>(), { timeout: 1 })), (_, tx) => tx.$executeRawUnsafe(""))
  .on("A", postgresInbox("a", onDrizzle(some<NodePgDatabase>())), (_, tx) => tx.rollback())
  .on("A", mysqlInbox("a", onDrizzle(some<MySql2Database>())), (_, tx) => tx.rollback())
  .on("A", sqliteInbox("a", onKysely(some<Kysely<{ orders: object }>>())), (_, trx) => trx.selectFrom("orders"))
  .on("A", mysqlInbox("a", onKnex(some<Knex>())), (_, trx) => trx.isCompleted())
  .on("A", mysqlInbox("a", onTypeOrm(some<DataSource>())), (_, manager) => manager.query(""))
  .on("A", mysqlInbox("a", onSequelize(some<Sequelize>())), (_, t) => t.afterCommit(() => {}))
  .on("A", postgresInbox("a", onPostgresJs(some<Sql>())), (_, sql) => sql.unsafe(""))
  .on("A", postgresInbox("a", onPostgresJs(some<Sql3>())), (_, sql) => sql.unsafe(""));

// @ts-expect-error Handlers cannot share a connection.
mysqlInbox("a", some<mysql.Connection>());
// @ts-expect-error Handlers cannot share a connection.
postgresInbox("a", some<pg.Client>());
