// The first page says each way of being stuck in words, in a store with routes only and in one with subscriptions only.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { createServer } from "node:net";
import { setTimeout } from "node:timers/promises";
import { close, event, folder, inspect, open, picture, run, see, Server } from "./world.mjs";

const kDestinations = { gone: "exec:./missing", held: "exec:true", bad: "exec:false?other=reject", good: "exec:true" };
const kAll = Object.entries(kDestinations);

/** Returns a broker's address at which every connection is closed at once. */
async function failingBroker(context) {
  const broker = createServer((socket) => socket.destroy()).listen(0, "127.0.0.1");
  await once(broker, "listening");
  context.after(() => broker.close());
  return `nats://127.0.0.1:${broker.address().port}/x`;
}

/** Lists a consumer that has been behind for an hour, since a real one would have to be for a minute. */
function listLaggingSource(file) {
  const source = { source: "kafka://broker/orders", lag: 4200, behind_since: new Date(Date.now() - 3_600_000) };
  const entry = JSON.stringify({ id: 1, owner: "consumer", renewed: new Date(), sources: [source] });
  const add = `UPDATE waybill_note SET value = json_insert(value, '$[#]', json('${entry}')) WHERE name = 'relays'`;
  run("sqlite3", ["-cmd", ".timeout 20000", file, add]);
}

async function stuck(context, kind) {
  const store = `sqlite:${kind}.db`;
  const waybill = (words, input) => run(process.env.WAYBILL_COMMAND, [...words, "--store", store], {}, input);
  const start = (words) => {
    const child = spawn(process.env.WAYBILL_COMMAND, [...words, "--store", store], { cwd: folder, stdio: "ignore" });
    context.after(() => child.kill("SIGKILL"));
    return child;
  };
  const isRoute = kind === "route";
  const routes = kAll.flatMap(([name, to]) => ["--to", `${name}=${to}`]);
  waybill(["init"]);
  if (!isRoute) for (const [name, to] of kAll) waybill(["subscriptions", "add", name, "--topic", name, "--to", to]);
  waybill([...(isRoute ? ["pause", ...routes] : ["subscriptions", "pause"]), "--reason", "moving house", "held"]);
  const topics = ["gone", "held", "bad", "bad", "good"];
  waybill(["put"], topics.map((topic, at) => JSON.stringify(event(at, { topic })) + "\n").join(""));
  const allowed = kAll.flatMap(([, to]) => ["--allow-destination", to.split("?")[0]]);
  const relay = start(["relay", ...(isRoute ? routes : allowed)]);
  start(["consume", await failingBroker(context)]);
  const server = new Server(store);
  await server.start();
  context.after(() => server.stop());

  const page = await open("", { server });
  const says = (text) => see(page, ".problems li", text);
  const row = (text) => see(page, `.${kind}s tr`, text);
  await says(new RegExp(`The ${kind} gone.* is down for .*can't start.*install the program`));
  await says(new RegExp(`The ${kind} held.* is paused for .*moving house`));
  await says(isRoute ? "2 events are dead" : "The subscription bad has 2 dead deliveries");
  await says(/The source nats:.* is failing/);
  await see(page, ".figure.bad", "Dead events2");
  await see(page, ".figure", "Backlog2");
  if (!isRoute) await see(page, ".figure", "Delivered1to subscriptions");
  await row(/good.*✓up/);
  assert.equal(await page.getByText("No relay is seen").count(), 0);

  relay.kill("SIGKILL");
  listLaggingSource(`${kind}.db`);
  await says(/The source kafka:.* is lagging for 1 h.*4,200 messages/);
  await says(`No relay is seen at workWaiting: 2 ${isRoute ? "events" : "deliveries"}.`);
  await says(/The relay .* is lost/);
  await row(/good.*no relay seen/);
  await (isRoute ? picture : inspect)(page, `stuck-${kind}s`);
  await page.getByRole("link", { name: "Relays", exact: true }).click();
  await see(page, ".sources tr", /nats:.*failing/);
  await see(page, ".sources tr", /kafka:.*4,200/);
  await picture(page, "sources");
  await close(page);
}

export async function writeOnce(context) {
  const store = "sqlite:once.db";
  const waybill = (words) => run(process.env.WAYBILL_COMMAND, [...words, "--store", store]);
  waybill(["init"]);
  waybill(["rules", "preset="]); // Only in a store without rules can relays differ in their order.
  for (const [owner, flags] of Object.entries({ usual: ["--order", "none"], once: ["--write-once"] })) {
    const words = ["relay", "--store", store, "--owner", owner, "--to", "other=exec:true", ...flags];
    const child = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: "ignore" });
    context.after(() => child.kill("SIGKILL"));
  }
  const server = new Server(store);
  await server.start();
  context.after(() => server.stop());
  const page = await open("", { server });
  while (JSON.parse(waybill(["who", "--json"])).relays.length < 2) await setTimeout(50);
  await see(page, ".problems li", /The relays .*once.* may deliver events out of order/);
  await picture(page, "conflict");
  await page.getByRole("link", { name: "Relays", exact: true }).click();
  await see(page, ".relays tr", /once.*write-once/);
  await close(page);
}

export const everyWayOfBeingStuck = (context) =>
  Promise.all(["route", "subscription"].map((kind) => stuck(context, kind)));
