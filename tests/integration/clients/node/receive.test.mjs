// The forms of a request in JavaScript, which the shared vectors can't express.
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { test } from "node:test";
import { receive } from "waybill";

const key = Buffer.alloc(24, "k");
const secrets = `whsec_${key.toString("base64")}`;
const body = '{"text":"订单"}';

function signed(id = "E1") {
  const time = Math.floor(Date.now() / 1000);
  const signature = createHmac("sha256", key).update(`${id}.${time}.${body}`).digest("base64");
  return {
    "content-type": "application/json", "ce-specversion": "1.0", "ce-id": "E1", "ce-source": "shop", "ce-type": "PAID",
    "webhook-id": id, "webhook-timestamp": String(time), "webhook-signature": `v1,${signature}`,
  };
}

test("headers and bodies come in the forms of Node's servers and of fetch", async () => {
  const request = new Request("http://shop.invalid/", { method: "POST", headers: signed(), body });
  const distinct = Object.fromEntries(Object.entries(signed()).map(([name, value]) => [name, [value]]));
  const forms = [
    [request.headers, await request.arrayBuffer()], [distinct, body], [{ ...signed(), "ce-gone": undefined }, body],
    [new Map(Object.entries(signed())), new Uint8Array(Buffer.from(`..${body}`)).subarray(2)],
  ];
  for (const [headers, bytes] of forms) {
    assert.deepEqual(receive(headers, bytes, { secrets }).map((event) => event.json()), [{ text: "订单" }]);
  }
});

test("a header's raw UTF-8 is read from Node's Latin-1", () => {
  const headers = { ...signed("voilà"), "webhook-id": Buffer.from("voilà").toString("latin1") };
  assert.equal(receive(headers, body, { secrets })[0].no, "voilà");
});

test("json() keeps the digits of a 64-bit id, and takes only JSON", () => {
  const parsed = (json) => receive(signed(), json, { unverified: true })[0].json();
  assert.deepEqual(parsed('{"id":2007234567890123457,"cents":5}'), { id: 2007234567890123457n, cents: 5 });
  assert.throws(() => parsed("{2007234567890123457:1}"), SyntaxError);
});

test("the text of a file is a list of secrets", () => {
  const text = `whsec_${Buffer.alloc(24).toString("base64")}\r\n${secrets}\n`;
  assert.equal(receive(signed(), body, { secrets: text }).length, 1);
});

test("a fault of the arguments is no refusal, and never turns verification off", () => {
  assert.throws(() => receive(signed(), JSON.parse(body), { secrets }), { name: "TypeError", message: /parsed/ });
  for (const options of [{}, { secrets: undefined }, { secrets: [undefined] }, { unverified: "false" }]) {
    assert.throws(() => receive(signed(), body, options), { name: "TypeError", message: /needs `secrets`/ });
  }
  assert.throws(() => receive(signed(), body, { secrets, toleranceMs: NaN }), RangeError);
  assert.throws(() => receive(signed(), body, { secrets, now: () => NaN }), { reason: "bad_time" });
});
