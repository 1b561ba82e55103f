// Opens each ORM, with the plugins and options that change names or results. An ORM here has its `root` client, `via`
// for its adapter, `transact(work)`, `nest(transaction, work)` if it has savepoints, and `query(on, sql, values)`.
import { configureSqlite } from "waybill";
import { viaDrizzle, viaKnex, viaKysely, viaPostgresJs, viaPrisma, viaSequelize, viaTypeOrm } from "waybill";
import { dialectOf, fileOf, load, openPg, openSqlite } from "./drivers.mjs";

const mysqlPool = async (url) => (await load("mysql2")).createPool(url);

async function prisma(url) {
  const adapter = await {
    sqlite: async () => new (await import("@prisma/adapter-better-sqlite3")).PrismaBetterSQLite3({ url: fileOf(url) }),
    mysql: async () => new (await import("@prisma/adapter-mariadb"))
      .PrismaMariaDb(`${url}?allowPublicKeyRetrieval=true&connectionLimit=2&connectTimeout=60000&acquireTimeout=90000`),
    postgres: async () => new (await import("@prisma/adapter-pg")).PrismaPg({ connectionString: url }),
  }[dialectOf(url)]();
  const { PrismaClient } = await load(`../prisma/${dialectOf(url)}/client/index.js`);
  const root = new PrismaClient({ adapter }).$extends({ query: { $allOperations: ({ args, query }) => query(args) } });
  return {
    root, via: viaPrisma, close: () => root.$disconnect(),
    transact: (work) => root.$transaction(work, { maxWait: 600_000, timeout: 600_000 }),
    query: (on, sql, values) => on.$executeRawUnsafe(sql, ...values),
  };
}

/** Drizzle's transactions on better-sqlite3 are synchronous, so one that stays open has to be begun by hand. */
async function holdOpen(root, work) {
  root.run("BEGIN IMMEDIATE");
  try {
    await work(root.transaction((tx) => tx));
    root.run("COMMIT");
  } finally {
    if (root.$client.inTransaction) root.run("ROLLBACK");
  }
}

async function drizzle(url, client) {
  const [driver, open] = client ? ["postgres-js", () => client] : {
    sqlite: ["better-sqlite3", openSqlite],
    mysql: ["mysql2", async () => (await mysqlPool(url)).promise()],
    postgres: ["node-postgres", () => openPg("Pool", url)],
  }[dialectOf(url)];
  const root = (await import(`drizzle-orm/${driver}`)).drizzle({ client: await open(url), casing: "snake_case" });
  const { sql: tag } = await import("drizzle-orm");
  function query(on, sql, values) {
    const texts = sql.split(/\?|\$\d+/);
    return on[driver === "better-sqlite3" ? "run" : "execute"](tag(texts, ...values));
  }
  const common = { root, via: viaDrizzle, query };
  if (driver === "better-sqlite3") {
    return { ...common, transact: (work) => holdOpen(root, work), close: () => root.$client.close() };
  }
  const nest = (on, work) => on.transaction(work);
  return { ...common, nest, transact: (work) => nest(root, work), close: () => root.$client.end() };
}

async function kysely(url) {
  const k = await import("kysely");
  const dialect = await {
    sqlite: () => new k.SqliteDialect({ database: openSqlite(url) }),
    mysql: async () => new k.MysqlDialect({ pool: await mysqlPool(url) }),
    postgres: async () => new k.PostgresDialect({ pool: await openPg("Pool", url) }),
  }[dialectOf(url)]();
  const errors = [];
  const log = ({ error }) => void (error && errors.push(error));
  const root = new k.Kysely({ dialect, log, plugins: [new k.ParseJSONResultsPlugin(), new k.CamelCasePlugin()] });
  return {
    root, via: viaKysely, errors, transact: (work) => root.transaction().execute(work), close: () => root.destroy(),
    query: (on, sql, values) => on.executeQuery(k.CompiledQuery.raw(sql, values)),
  };
}

async function knex(url, client = { sqlite: "better-sqlite3", mysql: "mysql2", postgres: "pg" }[dialectOf(url)]) {
  const afterCreate = (db, done) => {
    if (client === "better-sqlite3") configureSqlite(db);
    done();
  };
  const root = (await load("knex"))({
    client, connection: dialectOf(url) === "sqlite" ? { filename: fileOf(url) } : url, useNullAsDefault: true,
    pool: { min: 0, afterCreate },
    postProcessResponse: (result) => ({ wrapped: result }),
    wrapIdentifier: (name, wrap) => wrap(name.toUpperCase()),
  });
  const nest = (on, work) => on.transaction(work);
  return {
    root, via: viaKnex, nest, transact: (work) => nest(root, work), close: () => root.destroy(),
    query: (on, sql, values) => on.raw(sql.replace(/\$\d+/g, "?"), values),
  };
}

async function typeorm(url) {
  const options = dialectOf(url) === "sqlite" ?
    { type: "better-sqlite3", database: fileOf(url), prepareDatabase: (db) => configureSqlite(db) } :
    { type: dialectOf(url), url };
  const source = await new (await import("typeorm")).DataSource(options).initialize();
  const nest = (on, work) => on.transaction(work);
  return {
    source, root: source.manager, via: viaTypeOrm, nest, transact: (work) => nest(source, work),
    query: (on, sql, values) => on.query(sql, values), close: () => source.destroy(),
  };
}

async function sequelize(url, options) {
  const { Sequelize } = await import("sequelize");
  const root = new Sequelize(url, { logging: false, query: { nest: true }, ...options });
  const nest = (transaction, work) => root.transaction({ transaction }, work);
  function query(on, sql, bind) {
    let count = 0;
    const transaction = on === root ? undefined : on;
    return root.query(sql.replaceAll("?", () => `$${++count}`), { transaction, bind, nest: false });
  }
  const transact = (work) => root.transaction(work);
  return { root, via: viaSequelize, nest, transact, query, close: () => root.close() };
}

async function postgresClient(url, name) {
  const postgres = await load(name);
  const value = { from: (given) => (typeof given === "string" ? given.toUpperCase() : given) };
  return postgres(url, { transform: { ...postgres.camel, value }, onnotice() {} });
}

async function postgresJs(url, name) {
  const root = await postgresClient(url, name);
  return {
    root, via: viaPostgresJs, transact: (work) => root.begin(work), nest: (on, work) => on.savepoint(work),
    query: (on, sql, values) => on.unsafe(sql, values, { prepare: true }), close: () => root.end(),
  };
}

export const ORMS = {
  prisma, drizzle, kysely, knex, typeorm, sequelize,
  "postgres.js": (url) => postgresJs(url, "postgres3"),
  "postgres.js 4": (url) => postgresJs(url, "postgres"),
  "drizzle on postgres.js": async (url) => drizzle(url, await postgresClient(url, "postgres3")),
  "knex on sqlite3": (url) => knex(url, "sqlite3"),
  "sequelize on mariadb": (url) => sequelize(url.replace("mysql:", "mariadb:")),
};
