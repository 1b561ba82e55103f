// An adapter for each ORM. The statements go through the ORM where they can, so that the database's errors are of its
// own types. The types name only what is used, so that the package needs none of the ORMs.
import type { SqliteDatabase } from "./drivers";
import { driverError, noTransaction } from "./errors";
import { Adapter, command, kept } from "./link";
import type { Dialect, Statement, Values } from "./sql";

/** ORMs hand `undefined` to a hook that runs outside a transaction. */
function given<Internals>(transaction: unknown): Internals {
  if (transaction == null) throw noTransaction();
  return transaction as Internals;
}

const returnsRows = ({ columns }: Statement) => columns.length > 0;

const POSTGRES_NO_TRANSACTION = "25P01";
const MYSQL_NO_SUCH_SAVEPOINT = "1305";
const SAVEPOINT = "SAVEPOINT waybill_check";

export interface PrismaTransaction {
  $queryRawUnsafe(sql: string, ...values: Values): PromiseLike<unknown>;
  $executeRawUnsafe(sql: string, ...values: Values): PromiseLike<unknown>;
}

/** Adapts the `tx` of `prisma.$transaction(async (tx) => …)`. */
export function viaPrisma(transaction: PrismaTransaction): Adapter {
  const tx = given<PrismaTransaction & { $connect?: unknown }>(transaction);
  return new Adapter({
    isTransaction: () => tx.$connect === undefined,
    hasEnded: ({ code }) => code === "P2028",
    run: (statement) =>
      tx[returnsRows(statement) ? "$queryRawUnsafe" : "$executeRawUnsafe"](statement.sql, ...statement.values),
  });
}

interface Drizzle extends Record<"execute" | "all" | "run", (query: object) => unknown> {
  rollback?: unknown;
  resultKind?: string;
  session: { client?: SqliteDatabase | PostgresJsTransaction };
}

/**
 * Adapts the `tx` of `db.transaction((tx) => …)`. On better-sqlite3 that callback is synchronous, and so are the calls
 * of the outbox.
 */
export function viaDrizzle(transaction: { run(query: never): { changes: number } }): SqliteDatabase;
export function viaDrizzle(transaction: { select: unknown; transaction: unknown }): Adapter;
export function viaDrizzle(transaction: object): Adapter | SqliteDatabase {
  const tx = given<Drizzle>(transaction);
  const { client } = tx.session;
  if (client && "unsafe" in client) return viaPostgresJs(client);
  if (client && "pragma" in client) return client;
  if (tx.resultKind === "sync") throw new TypeError("of Drizzle's synchronous drivers, only better-sqlite3 works");
  return new Adapter({
    isTransaction: () => tx.rollback !== undefined,
    connection: () => client,
    run(statement) {
      const query = { toQuery: () => ({ sql: statement.sql, params: statement.values }), getSQL: (): object => query };
      return tx["execute" in tx ? "execute" : returnsRows(statement) ? "all" : "run"](query);
    },
  });
}

interface KyselyConnection {
  executeQuery(query: object): Promise<unknown>;
}

interface Kysely extends KyselyConnection {
  isTransaction: boolean;
  withoutPlugins(): Kysely;
  getExecutor(): { provideConnection<T>(work: (connection: KyselyConnection) => Promise<T>): Promise<T> };
}

const compiled = ({ sql, values }: Statement) => ({
  sql, parameters: values, query: { kind: "RawNode", sqlFragments: [sql], parameters: [] }, queryId: { queryId: "" },
});

/** Adapts the `trx` of `db.transaction().execute((trx) => …)` or of `db.startTransaction()`. */
export function viaKysely(transaction: { isTransaction: boolean; withoutPlugins(): unknown }): Adapter {
  const trx = given<Kysely>(transaction).withoutPlugins();
  return new Adapter({
    isTransaction: () => trx.isTransaction,
    hasEnded: ({ message }) => String(message).startsWith("Transaction is already "),
    // Holding the connection keeps the caller's other statements from coming between the two of the question.
    askServer: (dialect) => trx.getExecutor().provideConnection((connection) => askUnderKysely(connection, dialect)),
    run: (statement) => trx.executeQuery(compiled(statement)),
  });
}

/** Kysely hides the driver, and the transactions of its older versions go on working after their end. */
async function askUnderKysely(connection: KyselyConnection, dialect: Dialect): Promise<boolean> {
  // The class's own method lacks Kysely's log, where SQLite's answer "yes" would appear as an error.
  const original = Object.getPrototypeOf(connection) as Partial<KyselyConnection>;
  const run = (sql: string) =>
    (original.executeQuery ?? connection.executeQuery).call(connection, compiled(command(sql)));
  try {
    await run(dialect === "sqlite" ? "BEGIN" : SAVEPOINT);
    await run(dialect === "sqlite" ? "ROLLBACK" : `RELEASE ${SAVEPOINT}`);
    return dialect !== "sqlite";
  } catch (error) {
    const { code, message } = driverError(error);
    if (message.includes("within a transaction") && dialect === "sqlite") return true;
    if (code === POSTGRES_NO_TRANSACTION || code === MYSQL_NO_SUCH_SAVEPOINT) return false;
    throw error;
  }
}

interface KnexClient {
  raw(sql: string, values: Values): PromiseLike<unknown> & { toSQL(): object };
  acquireConnection(): Promise<unknown>;
}

/** Adapts the `trx` of `knex.transaction((trx) => …)`. */
export function viaKnex(transaction: { client: unknown; raw: unknown }): Adapter {
  const trx = given<{ client: KnexClient; isTransaction?: boolean; isCompleted(): boolean }>(transaction);
  const postProcessResponse = { value: (result: unknown) => result };
  const client = Object.create(trx.client, { postProcessResponse }) as KnexClient;
  return new Adapter({
    isTransaction: () => trx.isTransaction === true && !trx.isCompleted(),
    connection: () => (trx.isTransaction ? trx.client.acquireConnection() : undefined),
    run(statement) {
      const raw = client.raw(statement.sql.replace(/\$\d+/g, "?"), statement.values);
      if (returnsRows(statement) || statement.values.length === 0) return raw;
      // On the driver `sqlite3`, a raw INSERT or UPDATE would answer with no count.
      const counting = Object.assign(raw.toSQL(), { method: "counter" });
      return Object.assign(raw, { toSQL: () => counting });
    },
  });
}

interface QueryRunner {
  isTransactionActive?: boolean;
  isReleased?: boolean;
  connect(): Promise<unknown>;
  query(sql: string, values: Values, isStructured: true): Promise<Record<"records" | "affected" | "raw", unknown>>;
}

/** Adapts the `manager` of `dataSource.transaction((manager) => …)`, or a `QueryRunner` with a transaction. */
export function viaTypeOrm(transaction: { query(sql: string, values: Values): Promise<unknown> }): Adapter {
  type Manager = { queryRunner?: QueryRunner; manager?: Manager };
  const on = given<Manager>(transaction);
  const runner = on.queryRunner ?? on.manager?.queryRunner;
  return new Adapter({
    isTransaction: () => runner?.isTransactionActive === true && !runner.isReleased,
    connection: () => runner?.connect(),
    async run(statement) {
      if (!runner) return transaction.query(statement.sql, statement.values);
      const { records, affected, raw } = await runner.query(statement.sql, statement.values, true);
      return { rows: records, rowCount: affected, serverStatus: (raw as { serverStatus?: number })?.serverStatus };
    },
  });
}

interface SequelizeTransaction {
  sequelize?: { query(sql: string, options: object): Promise<unknown> };
  connection?: unknown;
  finished?: string;
  parent?: SequelizeTransaction;
}

/** Adapts the `t` of `sequelize.transaction((t) => …)`, or a hook's `options.transaction`. */
export function viaSequelize(transaction: { afterCommit: unknown } | null | undefined): Adapter {
  const t = given<SequelizeTransaction>(transaction);
  const isOpen = (one?: SequelizeTransaction): boolean => !one || (!one.finished && isOpen(one.parent));
  return new Adapter({
    isTransaction: () => t.sequelize !== undefined && t.connection !== undefined && isOpen(t),
    connection: () => t.connection,
    run(statement) {
      if (!t.sequelize) throw noTransaction();
      let count = 0;
      return t.sequelize.query(statement.sql.replaceAll("?", () => `$${++count}`), {
        transaction: t, bind: statement.values, raw: true, plain: false, nest: false, returning: false,
        // Only this type of query answers with the count on every database.
        type: returnsRows(statement) ? "SELECT" : "BULKUPDATE",
      });
    },
  });
}

export interface PostgresJsTransaction {
  unsafe(sql: string, values: Values, options: { prepare: boolean }): { raw(): PromiseLike<unknown> };
}

/** Adapts the `sql` of postgres.js's `sql.begin((sql) => …)`, or a reserved connection with a transaction. */
export function viaPostgresJs(transaction: PostgresJsTransaction): Adapter {
  const sql = given<PostgresJsTransaction>(transaction);
  return new Adapter({
    isTransaction: () => !("reserve" in sql || "end" in sql),
    hasEnded: ({ code }) =>
      code === POSTGRES_NO_TRANSACTION || code === "UNSAFE_TRANSACTION" || code === "TRANSACTION_ROLLED_BACK",
    async askServer() {
      // Since version 4, a transaction has `rollback`, and refuses statements after its end.
      if (!("rollback" in sql)) await sql.unsafe(`${SAVEPOINT}; RELEASE ${SAVEPOINT}`, [], { prepare: false }).raw();
      return true;
    },
    async run(statement, prepare) {
      // The connection is out of reach, so all connections keep the same few lists.
      const options = { prepare: prepare && kept(viaPostgresJs, statement, () => true) === true };
      // Raw values are bytes, which no transform or parser has touched.
      const query = sql.unsafe(statement.sql, statement.values, options).raw();
      const result = (await query) as object[] & { count: number };
      return { rows: Array.from(result, (row) => ({ ...row })), rowCount: result.count };
    },
  });
}
