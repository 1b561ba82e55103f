// Builds dist/. The SQL becomes a module, so that the package reads no file and survives a bundler.
import { execFileSync, execSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import process from "node:process";

const read = (name) => readFileSync(`../go/sql/${name}`, "utf8").replaceAll("\r\n", "\n");

const schemas = {};
for (const database of ["sqlite", "mysql", "mariadb", "postgres"]) {
  schemas[database] = read(`${database}.sql`).trim().replace(/;$/, "").split(";\n\n");
}

const statements = { sqlite: {}, mysql: {}, postgres: {} };
for (const [, dialect, name, sql] of read("statements.txt").matchAll(/^(\w+)\.(\w+)=(.*)$/gm)) {
  let count = 0;
  statements[dialect][name] = dialect === "postgres" ? sql.replaceAll("?", () => `$${++count}`) : sql;
}

const constant = (name, value) => `export const ${name} = ${JSON.stringify(value, null, 2)};\n`;
writeFileSync("src/sql.generated.ts", constant("SCHEMAS", schemas) + constant("STATEMENTS", statements));
copyFileSync("../../../LICENSE", "LICENSE");

// For `npm install PATH` and `npm pack`, npm runs this script without installing the compiler first.
const compiler = "node_modules/typescript/bin/tsc";
if (!existsSync(compiler)) execSync("npm ci --ignore-scripts --include=dev --dry-run=false", { stdio: [0, 2, 2] });
rmSync("dist", { recursive: true, force: true });
execFileSync(process.execPath, [compiler], { stdio: "inherit" });
