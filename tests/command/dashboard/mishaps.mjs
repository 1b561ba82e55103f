// A page stays true and usable after a double click, a lost answer, a lost role, and changes that are made elsewhere.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { kChineseAdvice } from "../../../tools/waybill/dashboard/destinations/advice_texts.js";
import { close, event, folder, inspect, kPhone, kTokens, open, ownStore, picture, run, see } from "./world.mjs";

const press = (page, name) => page.getByRole("button", { name, exact: true }).click();
const visit = (page, hash) => page.evaluate((text) => (location.hash = text), hash);

function startRelay(context, { store }, to) {
  const words = ["relay", "--store", store, "--to", to];
  const relay = spawn(process.env.WAYBILL_COMMAND, words, { cwd: folder, stdio: "ignore" });
  context.after(() => relay.kill("SIGKILL"));
}

export async function doubleClick(context) {
  const { server, waybill } = await ownStore(context);
  for (const name of ["a", "b"]) {
    waybill(["subscriptions", "add", name, "--to", "stdout:"]);
    waybill(["subscriptions", "pause", name]);
  }
  const page = await open("#/subscriptions", { server, token: kTokens.manage });
  await page.getByRole("button", { name: "Resume a" }).hover();
  const click = async (clickCount) => {
    await page.mouse.down({ clickCount });
    await page.mouse.up({ clickCount });
  };
  await click(1);
  await page.locator('tbody tr:first-child [aria-label="Resume b"]').hover();
  await page.evaluate(() => {
    const { fetch } = globalThis;
    globalThis.asked = [];
    globalThis.fetch = (address, options) => (globalThis.asked.push(address), fetch(address, options));
  });
  await click(2);
  const resumes = () => page.evaluate(() => globalThis.asked.filter((one) => one.endsWith("/resume")).length);
  assert.equal(await resumes(), 0);
  await click(1);
  assert.equal(await resumes(), 1);
  await close(page);
}

export async function sentAgainElsewhere(context) {
  const { server, put, waybill } = await ownStore(context);
  put([event(1)]);
  waybill(["relay", "--drain", "--to", "exec:true"]);
  const page = await open("#/event/E1", { server });
  await see(page, ".outlook", "It was delivered");
  waybill(["send", "--again", "E1"]);
  await see(page, ".outlook", "pending");
  await close(page);
}

export async function overloadedRoute(context) {
  let taken; // It takes one request in each 20 ms.
  const hook = createServer((request, response) => {
    const slot = Math.floor(performance.now() / 20);
    response.writeHead(slot === taken ? 429 : 204).end();
    taken = slot;
  });
  await once(hook.listen(0, "127.0.0.1"), "listening");
  context.after(() => hook.close().closeAllConnections());
  const { server, put } = await ownStore(context);
  put(Array.from({ length: 20_000 }, (_, at) => event(at, { aggregate_id: String(at) })));
  startRelay(context, server, `order.*=http://127.0.0.1:${hook.address().port}/`);
  const page = await open("#/route/order.*", { server, ...kPhone });
  await see(page, ".figure", /Rate limit[\d,]+\/slearned from its refusals/);
  await see(page, ".destination", /\D\d\d?% of recent attempts succeeded.*HTTP 429/);
  await inspect(page, "overloaded-phone");
  await close(page);
}

export async function behindDeadEvent(context) {
  const { server, put, waybill } = await ownStore(context);
  put([event(0), event(7)]);
  waybill(["relay", "--drain", "--to", "exec:false?other=reject"], "", 3);
  const page = await open("#/event/E7", { server, ...kPhone });
  await see(page, ".reasons li", /behind E0 of its aggregate, which is dead.*retry or cancel the dead event.*Retry E0/);
  await inspect(page, "behind-dead-phone");
  await visit(page, "#/now");
  await see(page, ".problems li", "the first behind E0, which is dead");
  await close(page);
}

export async function ownBacklogWithoutRelay(context) {
  const { server, put, waybill } = await ownStore(context);
  for (const name of ["few", "many", "idle"])
    waybill(["subscriptions", "add", name, "--to", "stdout:", "--topic", name]);
  put(["few", "many", "many"].map((topic, at) => event(at, { topic })));
  const page = await open("#/subscription/many", { server, ...kPhone });
  await see(page, ".reasons li", "No relay is seen at workWaiting: 2 deliveries.");
  await picture(page, "own-backlog-phone");
  await visit(page, "#/subscription/idle");
  await see(page, ".destination", "stdout:");
  await see(page, ".figure", "Backlog0");
  assert.equal(await page.locator(".reasons li").count(), 0);
  await close(page);
}

export async function tokensAndRoles(context) {
  const grant = (role) => writeFileSync(join(folder, "changing"), `${role} somebody ${kTokens.operate}\n`);
  grant("operate");
  const { server, put } = await ownStore(context, "changing");
  const restartWith = async (role) => {
    grant(role);
    await server.stop();
    await server.start();
  };
  put([event(1)]);
  const page = await open("#/event/E1", { server, token: null });
  await page.getByLabel("Token").fill("令牌");
  await page.keyboard.press("Enter");
  await see(page, "[role=alert]", "does not know this token");
  await page.getByLabel("Token").fill(kTokens.operate);
  await page.keyboard.press("Enter");
  const cancel = page.getByRole("button", { name: "Cancel event" });
  await cancel.waitFor();
  await restartWith("read");
  await cancel.waitFor({ state: "detached" });
  await see(page, ".outlook", "pending");
  await restartWith("ingest");
  await see(page, "[role=alert]", "this token may not do that");
  await page.context().close();

  const linked = await open("#token=%E4%0A%", { server, token: null });
  await see(linked, "[role=alert]", "does not know this token");
  await linked.context().close();
}

export async function lostSecret(context) {
  const { server, waybill } = await ownStore(context);
  waybill(["subscriptions", "add", "shop", "--to", "http://127.0.0.1:1/"]);
  const page = await open("#/subscription/shop", { server, token: kTokens.manage, ...kPhone });
  await page.route("**/rotate", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  await press(page, "New secret… shop");
  await press(page, "Make it");
  await see(page, "dialog [role=alert]", "did not answer");
  const area = page.getByLabel("may be in use already");
  assert.ok(await area.isVisible());
  const secret = await area.inputValue();
  const stored = run("sqlite3", ["-cmd", ".timeout 20000", server.store.slice("sqlite:".length), ".dump"]);
  assert.ok(stored.includes(secret));
  await inspect(page, "lost-secret-phone");
  await press(page, "Make it");
  assert.equal(await page.getByLabel("Secret", { exact: true }).inputValue(), secret);
  await page.context().close();
}

export async function bannerInSight(context) {
  const { server, put } = await ownStore(context);
  put(Array.from({ length: 50 }, (_, at) => event(at)));
  const page = await open("#/events", { server, ...kPhone });
  await page.getByRole("link", { name: "E0", exact: true }).scrollIntoViewIfNeeded();
  await page.route("**/api/**", (route) => route.abort());
  await see(page, "#banner", "The server does not answer");
  assert.ok(await page.evaluate(() => scrollY > innerHeight));
  assert.equal((await page.locator("#banner").boundingBox()).y, 0);
  await picture(page, "away-scrolled-phone", { fullPage: false });
  await page.context().close();
}

export async function adviceInChinese(context) {
  const source = (name) =>
    readFileSync(new URL(`../../../core/src/features/health/${name}.cpp`, import.meta.url), "utf8");
  const given = [
    ...source("cures").matchAll(/\},\s+"([^"]+)"\},|return "([^"]+)";\n\}\n\n\} {2}\/\/ namespace waybill/g),
    ...source("losses").matchAll(/,\n +"([^"]+)"\)\);/g),
  ].map((found) => found[1] ?? found[2]);
  assert.deepEqual([...kChineseAdvice.keys()], given);

  const { server, put } = await ownStore(context);
  put([event(1)]);
  startRelay(context, server, "exec:./missing");
  for (const token of [kTokens.operate, kTokens.read]) {
    const page = await open("", { server, token, locale: "zh-CN", ...kPhone });
    await see(page, ".problems li", "处理方法：请安装该程序");
    await see(page, ".routes tr", "请安装该程序");
    await picture(page, "advice-chinese-phone");
    await close(page);
  }
}
