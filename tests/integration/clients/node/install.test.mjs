// The package as a user gets it. The page of the manual installs the tarball.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync } from "node:fs";
import { basename, join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import Database from "better-sqlite3";
import { inFolder, required } from "./support.mjs";

const near = (path) => fileURLToPath(new URL(path, import.meta.url));

function run(cwd, program, ...words) {
  try {
    return execFileSync(program, words, { cwd, encoding: "utf8", stdio: "pipe" });
  } catch (error) {
    throw new Error(`${error.message}\n${error.stdout}`, { cause: error });
  }
}

function cleanClone(folder) {
  const filter = (path) => basename(path) !== "node_modules";
  for (const path of ["LICENSE", "tools/clients/go/sql", "tools/clients/node"]) {
    cpSync(join(required("WAYBILL_SOURCE"), path), join(folder, "origin", path), { recursive: true, filter });
  }
  const git = (...words) => run(join(folder, "origin"), "git", "-c", "user.name=t", "-c", "user.email=t@t", ...words);
  git("init");
  git("add", ".");
  git("commit", "--no-gpg-sign", "--message=package");
  git("clone", ".", "../clone");
  return join(folder, "clone");
}

test("the example installs by path from a clean clone, and bills a repeated delivery once", () => inFolder((folder) => {
  const example = join(cleanClone(folder), "tools/clients/node/example");
  run(example, "npm", "install");
  run(example, "npm", "run", "build");
  const waybill = (verb, file, ...words) =>
    run(example, required("WAYBILL_COMMAND"), verb, "--store", `sqlite:${file}`, ...words);
  const pay = (cents) => run(example, "node", "dist/orders.js", "pay", "17", cents);
  const rows = (file, sql) => {
    const db = new Database(join(example, file));
    const found = db.prepare(sql).raw().all();
    db.close();
    return found;
  };

  waybill("init", "orders.db");
  waybill("init", "billing.db");
  pay("5990");
  pay("5990");
  assert.throws(() => pay("1"), /EventConflictError: event .paid-17.*event_payload/);
  assert.deepEqual(rows("orders.db", "SELECT * FROM orders"), [[17, 5990]]);

  // The copy is the store as a relay finds it after a crash between delivering and recording that.
  cpSync(join(example, "orders.db"), join(example, "crashed.db"));
  for (const file of ["orders.db", "crashed.db"]) {
    waybill("relay", file, "--to", "exec:node dist/orders.js bill", "--drain");
    assert.deepEqual(rows(file, "SELECT event_no FROM biz_outbox_event WHERE publish_status = 2"), [["paid-17"]]);
    assert.deepEqual(rows("billing.db", "SELECT * FROM invoices"), [[17, 5990]]);
  }
}));

test("the types serve CommonJS, and need neither Node's nor a driver's", () => inFolder((folder) => {
  cpSync(near("../node_modules/waybill"), join(folder, "node_modules/waybill"), { recursive: true });
  cpSync(near("alone.cts"), join(folder, "alone.cts"));
  const options = ["--strict", "--exactOptionalPropertyTypes", "--module", "node16", "--lib", "es2020"];
  run(folder, near("../node_modules/.bin/tsc"), ...options, "--skipDefaultLibCheck", "alone.cts");
  run(folder, "node", "alone.cjs");
}));
