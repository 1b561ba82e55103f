// One interface over each driver and query builder, for the agent and the tests.
import Database from "better-sqlite3";
import { configureSqlite, mysqlOutbox, postgresOutbox, sqliteOutbox } from "waybill";

export const OUTBOXES = { sqlite: sqliteOutbox, mysql: mysqlOutbox, postgres: postgresOutbox };
export const NATIVE = { sqlite: "better-sqlite3", mysql: "mysql2", postgres: "pg" };

export const dialectOf = (url) => url.split(":")[0];

// The drivers are loaded on demand, because most processes need only one.
const load = async (name) => (await import(name)).default;

function openSqlite(url) {
  const db = new Database(url.slice("sqlite:".length));
  configureSqlite(db, { busyTimeoutMs: 60_000 });
  return db;
}

// Dropping a database ends its idle connections, and pg reports that as an event that must have a listener.
const ignoringIdleErrors = (emitter) => emitter.on("error", () => {});

export const postgresPool = async (url) => ignoringIdleErrors(new (await load("pg")).Pool({ connectionString: url }));

const withPlainTransactions = (connection, begin = "BEGIN") => ({
  ...connection,
  begin: () => connection.run(begin),
  commit: () => connection.run("COMMIT"),
  rollback: () => connection.run("ROLLBACK"),
});

/** The query builders take a callback, which this holds open until the test ends the transaction. */
function withCallbackTransactions(outside, transact, queryOn, close) {
  const rollback = new Error("rollback");
  let current = outside;
  let end;
  const query = (sql, values = []) => queryOn(current)(sql, values);
  const begin = () => new Promise((begun, failed) => {
    const done = transact((transaction) => new Promise((resolve, reject) => {
      current = transaction;
      end = (commits) => {
        current = outside;
        (commits ? resolve : reject)(rollback);
        return done;
      };
      begun();
    })).catch((error) => {
      if (error === rollback) return;
      failed(error);
      throw error;
    });
  });
  return {
    handle: query, run: query, prepare: (sql) => (values) => query(sql, values), begin, close,
    commit: () => end(true), rollback: () => end(false), cannotTell: () => current === outside,
  };
}

const OPENERS = {
  "better-sqlite3"(url) {
    const db = openSqlite(url);
    const prepare = (sql) => {
      const statement = db.prepare(sql);
      return (values) => (statement.reader ? statement.all(...values) : statement.run(...values));
    };
    const run = (sql) => prepare(sql)([]);
    return withPlainTransactions({ handle: db, run, prepare, close: () => db.close() }, "BEGIN IMMEDIATE");
  },

  async mysql2(url, options) {
    const connection = await (await load("mysql2/promise")).createConnection({ uri: url, ...options });
    return withPlainTransactions({
      handle: connection,
      run: async (sql) => (await connection.query(sql))[0],
      prepare: (sql) => (values) => connection.execute(sql, values),
      close: () => connection.end(),
    });
  },

  async pg(url) {
    const client = ignoringIdleErrors(new (await load("pg")).Client(url));
    await client.connect();
    return withPlainTransactions({
      handle: client,
      run: async (sql) => (await client.query(sql)).rows,
      prepare: (text) => (values) => client.query({ name: "bare", text, values }),
      close: () => client.end(),
    });
  },

  async knex(url) {
    const client = NATIVE[dialectOf(url)];
    const connection = client === "better-sqlite3" ? { filename: url.slice("sqlite:".length) } : url;
    const afterCreate = (db, done) => {
      if (client === "better-sqlite3") configureSqlite(db);
      done();
    };
    const knex = (await load("knex"))({ client, connection, useNullAsDefault: true, pool: { min: 0, afterCreate } });
    const queryOn = (trx) => (sql, values) => trx.raw(sql.replace(/\$\d+/g, "?"), values);
    return withCallbackTransactions(knex, (work) => knex.transaction(work), queryOn, () => knex.destroy());
  },

  async kysely(url) {
    const { CompiledQuery, Kysely, MysqlDialect, PostgresDialect, SqliteDialect } = await import("kysely");
    const dialect = await {
      sqlite: () => new SqliteDialect({ database: openSqlite(url) }),
      mysql: async () => new MysqlDialect({ pool: (await load("mysql2")).createPool(url) }),
      postgres: async () => new PostgresDialect({ pool: await postgresPool(url) }),
    }[dialectOf(url)]();
    const db = new Kysely({ dialect });
    const queryOn = (trx) => (sql, values) => trx.executeQuery(CompiledQuery.raw(sql, values));
    return withCallbackTransactions(db, (work) => db.transaction().execute(work), queryOn, () => db.destroy());
  },
};

/** `handle` is what a user passes to the package. */
export const connect = (driver, url, options) => OPENERS[driver](url, options);

/** Returns the name that schemaStatements() takes. */
export async function kindOf(url) {
  if (dialectOf(url) !== "mysql") return dialectOf(url);
  const connection = await connect("mysql2", url);
  const [{ version }] = await connection.run("SELECT VERSION() AS version");
  await connection.close();
  return version.includes("MariaDB") ? "mariadb" : "mysql";
}
