// Begins and ends transactions on each pool and ORM. A single connection or an open transaction is refused, because
// handlers run side by side and would commit each other's work. The types name only what is used or inferred.
import { type MysqlConnection, mysqlLink, type PostgresClient, postgresLink } from "../drivers";
import { WaybillError } from "../errors";
import type { Adapter, Link } from "../link";
import { viaDrizzle, viaKnex, viaKysely, viaPostgresJs, viaPrisma, viaSequelize, viaTypeOrm } from "../orms";

type Work<T> = (transaction: T) => Promise<void>;
type Run<T> = (work: Work<T>) => PromiseLike<unknown>;

/** A source of transactions, as `onKnex` and its like return it. */
export class Transactions<T> {
  /** The members are no part of the package's interface. */
  constructor(readonly run: Run<T>, readonly linkOf: (transaction: unknown) => Link) {}
}

const has = (value: unknown, name: string) => Boolean((value as Record<string, unknown> | undefined)?.[name]);
const isPgPool = (value: unknown) => "idleCount" in Object(value);

function need(isMet: boolean, wanted: string): void {
  if (!isMet) throw new TypeError(`an inbox needs ${wanted}, so that each event gets a transaction of its own`);
}

interface Borrowed {
  query(sql: string): Promise<unknown>;
}

/** A connection that could not roll back may still hold the transaction, so it must not be used again. */
async function transact<T>(on: T & Borrowed, work: Work<T>, giveBack: (isBroken: boolean) => void): Promise<void> {
  let isBroken = false;
  try {
    await on.query("BEGIN");
    await work(on);
    await on.query("COMMIT");
  } catch (error) {
    await on.query("ROLLBACK").catch(() => (isBroken = true));
    throw error;
  } finally {
    giveBack(isBroken);
  }
}

/** A pool of `mysql2/promise`. */
export interface MysqlPool<Connection> {
  getConnection(): Promise<Connection>;
}

export function onMysqlPool<T>(pool: MysqlPool<T>): Transactions<T> {
  need(has(pool, "getConnection") && !has(pool, "promise"), "a pool of mysql2/promise, or an ORM such as onKnex(knex)");
  return new Transactions<T>(async (work) => {
    const connection = (await pool.getConnection()) as T & Borrowed & Record<"release" | "destroy", () => void>;
    await transact(connection, work, (isBroken) => (isBroken ? connection.destroy() : connection.release()));
  }, (connection) => mysqlLink(connection as MysqlConnection));
}

/** A pool of pg. */
export interface PostgresPool<Client> {
  readonly idleCount: number;
  connect(): Promise<Client>;
  /** TypeScript matches overloads from the last one, so it infers the client only if both are here. */
  connect(callback: never): void;
}

export function onPostgresPool<T>(pool: PostgresPool<T>): Transactions<T> {
  need(isPgPool(pool), "a pool of pg, or an ORM such as onKnex(knex)");
  return new Transactions<T>(async (work) => {
    const client = (await pool.connect()) as T & Borrowed & NodeJS.EventEmitter & { release(destroy: boolean): void };
    // Without a listener, the loss of a borrowed connection would end the service. The next statement reports it.
    const ignore = () => {};
    client.on("error", ignore);
    await transact(client, work, (isBroken) => {
      client.release(isBroken);
      client.off("error", ignore);
    });
  }, (client) => postgresLink(client as PostgresClient));
}

function onOrm<T>(via: (transaction: never) => Adapter, run: Run<T>): Transactions<T> {
  return new Transactions(run, (transaction) => via(transaction as never).link);
}

/** The options are those of `$transaction`, such as its `timeout`. */
export function onPrisma<T>(
  prisma: { $transaction(work: Work<T>, options?: object): PromiseLike<unknown> },
  options?: { maxWait?: number; timeout?: number; isolationLevel?: string },
): Transactions<T> {
  need(has(prisma, "$connect"), "the PrismaClient");
  return onOrm(viaPrisma, (work) => prisma.$transaction(work, options));
}

/** Takes Drizzle on a pool of mysql2 or pg, or on postgres.js. On SQLite, give the inbox `db.$client` instead. */
export function onDrizzle<T>(db: { transaction(work: Work<T>): PromiseLike<unknown> }): Transactions<T> {
  const client = (db as { session?: { client?: unknown } }).session?.client;
  need(isPgPool(client) || has(client, "getConnection") || has(client, "reserve"),
    "Drizzle on a pool, or on SQLite db.$client without onDrizzle()");
  return onOrm((tx: { select: unknown; transaction: unknown }) => viaDrizzle(tx), (work) => db.transaction(work));
}

export function onKysely<T>(db: { transaction(): { execute(work: Work<T>): Promise<unknown> } }): Transactions<T> {
  need(has(db, "withoutPlugins") && !has(db, "isTransaction"), "the root instance of Kysely");
  return onOrm(viaKysely, (work) => db.transaction().execute(work));
}

export function onKnex<T>(knex: { transaction(work: Work<T>): PromiseLike<unknown> }): Transactions<T> {
  need(has(knex, "raw") && !has(knex, "isTransaction"), "the root instance of Knex");
  return onOrm(viaKnex, (work) => knex.transaction(work));
}

export function onTypeOrm<T>(source: {
  manager: T;
  createQueryRunner(): { isTransactionActive: boolean; manager: unknown; release(): Promise<void> };
}): Transactions<T> {
  need(has(source, "createQueryRunner"), "the DataSource of TypeORM");
  return onOrm(viaTypeOrm, async (work) => {
    const runner = source.createQueryRunner();
    // On SQLite there is only one runner. TypeORM would make a savepoint, which the service could still roll back.
    if (runner.isTransactionActive) throw new WaybillError("busy", "TypeORM's only connection is in a transaction");
    try {
      await (runner.manager as { transaction: Run<T> }).transaction(work);
    } finally {
      await runner.release();
    }
  });
}

export function onSequelize<T>(sequelize: { transaction(): Promise<T> }): Transactions<T> {
  need(has(sequelize, "getQueryInterface"), "the instance of Sequelize");
  return onOrm(viaSequelize, (work) => (sequelize as { transaction: Run<T> }).transaction(work));
}

export function onPostgresJs<T>(sql: { begin(options: string, work: Work<T>): Promise<unknown> }): Transactions<T> {
  need(has(sql, "reserve"), "the root instance of postgres.js");
  return onOrm(viaPostgresJs, (work) => sql.begin("read write", work));
}
