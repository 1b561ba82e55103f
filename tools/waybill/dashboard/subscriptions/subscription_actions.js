// What a manager does to one subscription: pause, resume, test, replay, a new secret, remove.

import { ApiError, ask } from "./api.js";
import { openDialog, troubleOf } from "./dialog.js";
import { h, setText } from "./dom.js";
import { fieldTime, serverTime, span, typedTime } from "./format.js";
import { editSubscription, showSecret } from "./subscription_form.js";
import { t } from "./texts.js";

/**
 * @typedef {import("./subscriptions.js").Subscription} Subscription
 * @typedef {import("./subscriptions.js").Done} Done
 * @typedef {(subscription: Subscription, done: Done) => void} Action
 */

const kHour = 3_600_000; // ms
const kSecretBytes = 33; // A multiple of 3 needs no padding in base64.
const kOverlaps = ["24h", "7d", "0s"];

const question = (/** @type {string} */ text) => h("p", { id: "question", role: "status" }, text);

/** @type {Action} */
function pause({ name }, done) {
  const reason = h("input", { maxlength: 200, autocomplete: "off" });
  const content = [question(t("pause_subscription_help")), h("label", {}, t("reason_why"), reason)];
  openDialog(t("pause_title", { name }), content, h("button", { class: "primary" }, t("pause_go")), async () => {
    await ask(`subscriptions/${name}/pause`, { body: { reason: reason.value.trim() || undefined } });
    done(t("pause_done", { name }));
  });
}

/** @type {(subscription: {name: string}, done: Done) => void} */
export function resume({ name }, done) {
  ask(`subscriptions/${name}/resume`, { body: {} })
    .then(() => t("resume_done", { name }), troubleOf)
    .then(done);
}

/** @type {Action} */
function test({ name }) {
  const payload = h("textarea", { class: "code", rows: 3, spellcheck: "false" });
  payload.value = '{"test": true}';
  const shown = h("div", { role: "status" });
  const send = async () => {
    /** @type {{outcome: string, reason: string, took_ms: number, exchange: string[]}} */
    const result = await ask(`subscriptions/${name}/test`, { body: `{"payload":${payload.value}}` });
    const verdict = t(`sample_${result.outcome}`, { time: span(result.took_ms), reason: result.reason });
    const exchange = result.exchange.map((line) => line.replaceAll(" | ", "\n")).join("\n\n");
    return [
      h("p", { class: result.outcome === "delivered" ? "wrap" : "wrap bad" }, verdict),
      exchange && h("pre", {}, exchange),
    ];
  };
  // The dialog stays, with the answer in it.
  const onclick = async () => {
    go.disabled = true;
    shown.replaceChildren(h("p", { class: "faint" }, t("sending")));
    shown.replaceChildren(...(await send().catch((error) => [h("p", { class: "wrap bad" }, troubleOf(error))])));
    go.disabled = false;
    go.focus();
  };
  const go = h("button", { type: "button", class: "primary", onclick }, t("send"));
  const content = [question(t("sample_help")), h("label", {}, t("payload"), payload), shown];
  openDialog(t("sample_title", { name }), content, go);
}

/** @type {Action} */
function replay({ name }, done) {
  const value = fieldTime(serverTime() - kHour).slice(0, 16);
  const since = h("input", { type: "datetime-local", required: true, value, oninput: () => recount() });
  const until = h("input", { type: "datetime-local", oninput: () => recount() });
  const type = h("input", { placeholder: t("name_hint"), autocomplete: "off", oninput: () => recount() });
  const counted = question(t("counting"));
  const go = h("button", { class: "primary" }, t("replay_go"));
  /** @type {(dry_run: boolean, signal?: AbortSignal) => Promise<{queued: number}>} */
  const send = (dry_run, signal) => {
    const filter = {
      created_from: typedTime(since.value),
      created_until: until.value ? typedTime(until.value) : undefined,
      event_type_like: type.value.trim() || undefined,
    };
    return ask(`subscriptions/${name}/replay`, { body: { filter, dry_run }, signal });
  };
  let counting = new AbortController();
  // Nothing is sent before the page has said how many events it is about.
  async function recount() {
    counting.abort();
    const { signal } = (counting = new AbortController());
    go.disabled = true;
    setText(counted, t("counting"));
    await new Promise((resolve) => setTimeout(resolve, 300)); // Another key may follow.
    if (signal.aborted || !since.value) return;
    try {
      const { queued } = await send(true, signal);
      setText(counted, t("replay_question", { n: queued }));
      go.disabled = queued === 0;
    } catch (error) {
      if (!signal.aborted) setText(counted, troubleOf(/** @type {Error} */ (error)));
    }
  }
  const content = [
    h("label", {}, t("created_since"), since),
    h("label", {}, t("created_before"), until),
    h("label", {}, t("event_type"), type),
    counted,
  ];
  openDialog(t("replay_title", { name }), content, go, async () =>
    done(t("replay_done", { n: (await send(false)).queued, name })),
  );
  recount();
}

/**
 * The page makes the secret, so that it still has it if the answer is lost. The server would refuse a second secret
 * while the old one signs too, but it takes the same one again.
 * @type {Action}
 */
function rotate({ name, signed }) {
  const secret = `whsec_${btoa(String.fromCharCode(...crypto.getRandomValues(new Uint8Array(kSecretBytes))))}`;
  const choices = kOverlaps.map((value) => h("option", { value }, t(`overlap_${value}`)));
  const overlap = h("select", {}, choices);
  const area = h("textarea", { readonly: true, rows: 2, class: "code" }, secret);
  const unsure = h("p", { hidden: true }, h("label", {}, t("rotate_unsure"), area));
  const content = [question(t("rotate_help")), h("label", { hidden: !signed }, t("overlap"), overlap), unsure];
  openDialog(t("rotate_title", { name }), content, h("button", { class: "primary" }, t("rotate_go")), async () => {
    try {
      await ask(`subscriptions/${name}/rotate`, { body: { overlap: overlap.value, secret } });
    } catch (error) {
      if (error instanceof ApiError && (error.status < 400 || error.status >= 500)) unsure.hidden = false;
      throw error;
    }
    showSecret({ name, secret });
  });
}

/** @type {Action} */
function remove({ name, configured, figures }, done) {
  const n = figures ? figures.waiting + figures.scheduled + figures.retrying + figures.dead : 0;
  const text = [t("remove_help"), n > 0 && t("remove_loses", { n }), configured && t("remove_configured")];
  const go = h("button", { class: "danger" }, t("remove_go"));
  openDialog(t("remove", { name }), [question(text.filter(Boolean).join(" "))], go, async () => {
    await ask(`subscriptions/${name}`, { method: "DELETE" });
    done(t("remove_done", { name }));
  });
}

/** @type {(subscription: Subscription, allowed: string[], done: Done) => HTMLElement} */
export function subscriptionActions(subscription, allowed, done) {
  const { name, to, paused, configured } = subscription;
  /** @type {(text: string, action: Action, place?: string) => HTMLElement} */
  const button = (text, action, place = text) => {
    const onclick = () => action(subscription, done);
    const properties = { type: "button", onclick, "data-key": `${place} ${name}`, "aria-label": `${t(text)} ${name}` };
    return h("button", properties, t(text));
  };
  return h(
    "div",
    {},
    paused ? button("resume", resume, "pause") : button("pause", pause),
    !configured && button("test", test),
    button("replay", replay),
    !configured && button("change", () => editSubscription(subscription, allowed, done)),
    !configured && /^https?:/.test(to) && button("rotate", rotate),
    button("remove_one", remove),
  );
}
