// The form that adds or changes a subscription, and the dialog that shows its secret once.

import { ask } from "./api.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { t } from "./texts.js";

/**
 * @typedef {import("./subscriptions.js").Subscription} Subscription
 * @typedef {import("./subscriptions.js").Done} Done
 * @typedef {HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} Input
 */

/** The fields that are lists, in the API as in the form. */
export const kWants = ["topic", "type", "channel", "aggregate_type", "where"];

/** @type {Record<string, string>} */
const kExamples = {
  to: "https://example.com/hook",
  options: "timeout=5s&mode=batch",
  topic: "order.*, refund.*",
  where: "payload.region=eu-*",
  header: "X-Tenant: {routing_key}",
  retry: "1m,5m,30m,2h",
  rate: "100/s",
  breaker: "1s,30s",
  deadline: "10s",
  max_age: "7d",
  pause_after: "1h",
  every: "5m",
};
/** @type {Record<string, string[]>} */
const kChoices = { order: ["", "none", "aggregate"], dead_head: ["", "block", "skip"], on_dead: ["keep", "cancel"] };
const kLong = ["where", "template", "header"];
const kByLine = ["where", "header"];
const kCredentials = ["header", "bearer_token"];
const kRare = ["channel", "aggregate_type", "where", "fields", "template", "retry", "attempts", "rate", "max_age"];
const kRarest = ["order", "dead_head", "on_dead", "every", "breaker", "pause_after", "deadline", "options"];

/**
 * A glob of `where` and a header may hold commas, so each has a line.
 * @type {(key: string, value: unknown) => string}
 */
const textOf = (key, value) =>
  Array.isArray(value) ? value.join(kByLine.includes(key) ? "\n" : ", ") : String(value ?? "");

/** @type {(key: string, text: string) => string | string[]} */
function valueOf(key, text) {
  if (!kWants.includes(key) && key !== "header") return key === "template" ? text : text.trim();
  const parts = text.split(kByLine.includes(key) ? "\n" : ",");
  return parts.map((part) => part.trim()).filter(Boolean);
}

/** @type {(key: string, text: string) => Input} */
function inputOf(key, text) {
  const plain = { name: key, spellcheck: "false", autocapitalize: "off", autocomplete: "off" };
  const options = kChoices[key]?.map((value) => h("option", { value }, t(`choice_${value || "default"}`)));
  const placeholder = key === "from" ? t("from_hint") : kExamples[key] && t("such_as", { text: kExamples[key] });
  const input = options
    ? h("select", { name: key }, options)
    : kLong.includes(key)
      ? h("textarea", { ...plain, placeholder, class: "code", rows: 2 })
      : h("input", { ...plain, placeholder, required: key === "name" || key === "to" });
  if (text) input.value = text;
  return input;
}

/** @type {(saved: {name: string, secret?: string}) => void} */
export function showSecret({ name, secret }) {
  if (!secret) return;
  const area = h("textarea", { readonly: true, rows: 2, class: "code", "aria-label": t("secret") });
  area.value = secret;
  // The timer waits until the previous dialog has closed and given the focus back.
  setTimeout(() => {
    openDialog(t("secret_title", { name }), [h("p", { id: "question" }, t("secret_help")), area]);
    area.select();
  });
}

/**
 * Edits the subscription `old`, or adds one without it. `allowed` lists the server's --allow-destination.
 * @type {(old: Subscription | undefined, allowed: string[], done: Done) => void}
 */
export function editSubscription(old, allowed, done) {
  /** @type {{key: string, input: Input, first: string}[]} */
  const inputs = [];
  const field = (/** @type {string} */ key) => {
    const input = inputOf(key, textOf(key, old?.[key]));
    inputs.push({ key, input, first: input.value });
    return h("label", { class: (kLong.includes(key) || key === "to") && "whole" }, t(`of_${key}`), input);
  };
  const fields = (/** @type {string[]} */ keys) => h("div", { class: "fields" }, keys.map(field));
  const save = async () => {
    // Only edited fields are sent, because the page has the URL without its secrets. With `options` beside it, the
    // server takes any query of a new address as the receiver's.
    const isEdited = (/** @type {string} */ name) =>
      inputs.some(({ key, input, first }) => key === name && input.value !== first);
    const edited = inputs.filter(({ key }) => isEdited(key) || (key === "options" && isEdited("to")));
    const body = Object.fromEntries(edited.map(({ key, input }) => [key, valueOf(key, input.value)]));
    const saved = await (old
      ? ask(`subscriptions/${old.name}`, { method: "PATCH", body })
      : ask("subscriptions", { body }));
    done(t("saved", { name: saved.name }));
    showSecret(saved);
  };
  const hint = allowed.length > 0 ? t("allowed", { names: allowed.join(", ") }) : t("none_allowed");
  const content = [
    fields(old ? ["to", "topic", "type"] : ["name", "from", "to", "topic", "type"]),
    h("p", { id: "question", class: allowed.length > 0 ? "faint wrap" : "bad" }, hint),
    h(
      "details",
      { open: kCredentials.some((key) => textOf(key, old?.[key])) },
      h("summary", {}, t("credentials")),
      fields(kCredentials),
      h("p", { class: "faint wrap" }, t("credentials_help")),
    ),
    h("details", {}, h("summary", {}, t("more_fields")), fields([...kRare, ...kRarest])),
  ];
  const title = old ? t("change_title", { name: old.name }) : t("add_title");
  openDialog(title, content, h("button", { class: "primary" }, t("save")), save);
}
