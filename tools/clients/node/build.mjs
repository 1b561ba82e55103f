// Builds dist/. The SQL becomes a module, so that the package reads no file and survives a bundler.
import { execFileSync, execSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";

const read = (name) => readFileSync(`../go/sql/${name}`, "utf8").replaceAll("\r\n", "\n");

const script = (name) => read(`${name}.sql`).trim().replace(/;$/, "").split(";\n\n");
const schemas = {};
for (const database of ["sqlite", "mysql", "mariadb", "postgres"]) {
  schemas[database] = script(database);
}

/**
 * Makes each value of a result begin with `=`, and adds the names of its columns to `names`. An ORM's plugin would
 * otherwise parse a text that looks like JSON or like a date, and Prisma takes a binary collation for bytes.
 */
function markResults(dialect, sql, names) {
  let depth = 0;
  // In the outline, only the commas and keywords of the outermost query are left.
  const outline = sql.replace(/./g, (c) => ((depth += Number(c === "(") - Number(c === ")")) > 0 ? "_" : c));
  const isWrite = /\b(INSERT|UPDATE) /.test(outline);
  const lists = isWrite ? /(?<=RETURNING ).*/g : /(?<=SELECT ).*?(?= FROM |$)/g;
  for (const { 0: list, index } of [...outline.matchAll(lists)].reverse()) {
    const columns = [...list.matchAll(/[^,]+/g)].map((part, place) => {
      const text = sql.slice(index + part.index, index + part.index + part[0].length).trim();
      const [, value, name = value] = /^(.*?)(?: AS (\w+))?$/.exec(text);
      names[place] = name;
      return `${dialect === "mysql" ? `CAST(CONCAT('=', ${value}) AS CHAR)` : `'=' || (${value})`} AS ${name}`;
    });
    sql = sql.slice(0, index) + columns.join(", ") + sql.slice(index + list.length);
  }
  return sql;
}

const statements = { sqlite: {}, mysql: {}, postgres: {} };
for (const [, dialect, name, sql] of read("statements.txt").matchAll(/^(\w+)\.(\w+)=(.*)$/gm)) {
  const columns = [];
  let count = 0;
  // A template gets its positions when it is filled.
  const isNumbered = dialect === "postgres" && !sql.includes("{") && !name.startsWith("value_");
  const text = isNumbered ? sql.replaceAll("?", () => `$${++count}`) : sql;
  statements[dialect][name] = { sql: markResults(dialect, text, columns), columns };
}

const constant = (name, value) => `export const ${name} = ${JSON.stringify(value, null, 2)};\n`;
writeFileSync("src/sql.generated.ts", constant("SCHEMAS", schemas) + constant("STATEMENTS", statements));
copyFileSync("../../../LICENSE", "LICENSE");

// For `npm install PATH` and `npm pack`, npm runs this script without installing the compiler first.
const compiler = "node_modules/typescript/bin/tsc";
if (!existsSync(compiler) || !existsSync("node_modules/@types/node")) {
  execSync("npm ci --ignore-scripts --include=dev --dry-run=false", { stdio: [0, 2, 2] });
}
rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, [compiler], { stdio: "inherit" });
