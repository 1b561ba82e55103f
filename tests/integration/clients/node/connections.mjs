// One interface over each driver and ORM, for the agent and the tests.
import { mysqlOutbox, postgresOutbox, sqliteOutbox } from "waybill";
import { dialectOf, load, openPg, openSqlite } from "./drivers.mjs";
import { ORMS } from "./orms.mjs";

export { dialectOf };
export const OUTBOXES = { sqlite: sqliteOutbox, mysql: mysqlOutbox, postgres: postgresOutbox };
export const NATIVE = { sqlite: "better-sqlite3", mysql: "mysql2", postgres: "pg" };

const EVERYWHERE = ["prisma", "drizzle", "kysely", "knex", "typeorm", "sequelize"];

/** The drivers that meet the shared vectors. */
export const DRIVERS = {
  sqlite: [NATIVE.sqlite, "libsql", ...EVERYWHERE],
  mysql: [NATIVE.mysql, ...EVERYWHERE],
  postgres: [NATIVE.postgres, ...EVERYWHERE, "postgres.js"],
};

/** The further drivers of this folder's tests, for each kind of database. */
export const MORE_DRIVERS = {
  sqlite: ["knex on sqlite3"], mariadb: ["sequelize on mariadb"], mysql: [],
  postgres: ["postgres.js 4", "drizzle on postgres.js"],
};

const withPlainTransactions = (connection, begin = () => connection.run("BEGIN")) => ({
  ...connection,
  begin,
  commit: () => connection.run("COMMIT"),
  rollback: () => connection.run("ROLLBACK"),
});

/** Holds an ORM's callback open until the test ends the transaction. Outside it, `current` is the root. */
function withCallbackTransactions(orm) {
  const rollback = new Error("rollback");
  let current = orm.root;
  let end;
  const run = async (sql, values = []) => orm.query(current, sql, values);
  const begin = () => new Promise((begun, failed) => {
    const done = orm.transact((transaction) => new Promise((resolve, reject) => {
      current = transaction;
      end = (commits) => {
        current = orm.root;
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
    orm, run, prepare: (sql) => (values) => run(sql, values), begin,
    commit: () => end(true), rollback: () => end(false),
    get current() {
      return current;
    },
    get handle() {
      return orm.via(current);
    },
    async close() {
      // The ORM would wait for a transaction that a failed test left open.
      if (current !== orm.root) await end(false);
      await orm.close();
    },
  };
}

function onSqlite(db) {
  const prepare = (sql) => {
    const statement = db.prepare(sql);
    return (values) => (statement.reader ? statement.all(values) : statement.run(values));
  };
  const run = (sql) => prepare(sql)([]);
  return withPlainTransactions({ handle: db, run, prepare, close: () => db.close() }, () => run("BEGIN IMMEDIATE"));
}

const OPENERS = {
  "better-sqlite3": (url) => onSqlite(openSqlite(url)),
  libsql: async (url) => onSqlite(openSqlite(url, await load("libsql"))),

  async mysql2(url, options) {
    const connection = await (await load("mysql2/promise")).createConnection({ uri: url, ...options });
    const run = async (sql) => (await connection.query(sql))[0];
    const prepare = (sql) => (values) => connection.execute(sql, values);
    async function begin(isSerializable) {
      if (isSerializable) await run("SET TRANSACTION ISOLATION LEVEL SERIALIZABLE");
      await run("BEGIN");
    }
    return withPlainTransactions({ handle: connection, run, prepare, close: () => connection.end() }, begin);
  },

  async pg(url) {
    const client = await openPg("Client", url);
    await client.connect();
    const run = async (sql) => (await client.query(sql)).rows;
    const prepare = (text) => (values) => client.query({ name: `bare_${values.length}`, text, values });
    const begin = (isSerializable) => run(isSerializable ? "BEGIN ISOLATION LEVEL SERIALIZABLE" : "BEGIN");
    return withPlainTransactions({ handle: client, run, prepare, close: () => client.end() }, begin);
  },
};

/** `handle` is what a user passes to the package. */
export async function connect(driver, url, options) {
  return driver in ORMS ? withCallbackTransactions(await ORMS[driver](url)) : OPENERS[driver](url, options);
}

/** Returns the name that schemaStatements() takes. */
export async function kindOf(url) {
  if (dialectOf(url) !== "mysql") return dialectOf(url);
  const connection = await connect("mysql2", url);
  const [{ version }] = await connection.run("SELECT VERSION() AS version");
  await connection.close();
  return version.includes("MariaDB") ? "mariadb" : "mysql";
}
