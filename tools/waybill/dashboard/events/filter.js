// The filter of a list: as the address has it, as a form, and as the API takes it.

import { ask, session } from "./api.js";
import { h } from "./dom.js";
import { fieldTime, typedTime } from "./format.js";
import { kStatuses } from "./status.js";
import { t } from "./texts.js";

/** @typedef {Record<string, string>} Values */

const kNames = ["event_type", "topic", "publish_channel", "event_no"];
const kKeys = ["aggregate", "trace_id"]; // whole unless they have a wildcard: ORDER/4 does not mean ORDER/41
const kFreeTexts = ["search", "reason", "in_payload"];
const kSuggested = ["search", "event_type", "topic", "publish_channel", "aggregate", "reason"];
const kStates = [...kStatuses, "waiting", "dead", "due", "expired"];
const kAges = ["from_15m", "from_1h", "from_1d", "until_1h", "until_1d", "until_7d", "between"];
const kOrders = ["newest", "oldest"];
const kTimes = ["from", "until"]; // The address has them in UTC, so that a link means the same in every zone.
const kOfView = ["age", ...kTimes, "after", "before", "order", "by"];

/** @type {(values: Values, ...names: string[]) => Values} */
export const without = (values, ...names) =>
  Object.fromEntries(Object.entries(values).filter(([name, value]) => value && !names.includes(name)));

/** @type {(page: string, values: Values) => string} */
export const toAddress = (page, values) => `#/${page}?${new URLSearchParams(without(values))}`;

export const eventAddress = (/** @type {string} */ number) => `#/event/${encodeURIComponent(number)}`;

/** @type {(destination: {pattern?: string, subscription?: string}) => string} */
export const destinationAddress = ({ pattern = "", subscription }) =>
  subscription ? `#/subscription/${encodeURIComponent(subscription)}` : `#/route/${encodeURIComponent(pattern)}`;

/**
 * A link to all events that share something.
 * @type {(values: Values, text: string) => HTMLElement}
 */
export const alike = (values, text) => h("a", { href: toAddress("events", values) }, text);

/** @type {(values: Values) => Values} */
function createdIn({ age = "", from, until }) {
  const time = (text = "") => typedTime(text) ?? text;
  if (age === "between") return { created_from: time(from), created_until: time(until) };
  const [side, length] = age.split("_");
  return { [`created_${side}`]: length };
}

/**
 * Turns the values of the page's address into the API's filter.
 * @param {Values} values
 */
export function filterOf(values) {
  const filter = without(values, ...kOfView);
  // TYPE/ and /ID leave the other half open.
  const half = /^([^/]*)\/$|^\/([^/]*)$/.exec(filter.aggregate ?? "");
  if (half) Object.assign(filter, { aggregate: "", aggregate_type: half[1], aggregate_id: half[2] });
  return without({ ...filter, ...createdIn(values) });
}

/**
 * Returns the text that a field shows, and the names of the values that it stands for.
 * @type {(name: string, values: Values) => {text: string, of: string[]}}
 */
function shownIn(name, values) {
  if (kTimes.includes(name)) {
    const time = typedTime(values[name] ?? "");
    return { text: time ? fieldTime(time) : "", of: [name] };
  }
  // An event's link names type and id apart, as either may hold a slash.
  if (name === "aggregate" && values.aggregate_type && values.aggregate_id)
    return { text: `${values.aggregate_type}/${values.aggregate_id}`, of: ["aggregate_type", "aggregate_id"] };
  if (values[name]) return { text: kNames.includes(name) ? `"${values[name]}"` : values[name], of: [name] };
  return { text: values[`${name}_like`] ?? "", of: [`${name}_like`] };
}

/** @type {(name: string, text: string) => Values} */
function typedIn(name, text) {
  if (kTimes.includes(name)) return { [name]: typedTime(text) ?? "" };
  if (name === "reason") return { reason_like: text };
  if (!kNames.includes(name) && !kKeys.includes(name)) return { [name]: text };
  const exact = /^"(.+)"$/.exec(text)?.[1] ?? (kKeys.includes(name) && !/[*?]/.test(text) && text);
  return exact ? { [name]: exact } : { [`${name}_like`]: text };
}

/** @type {(name: string, input: HTMLElement) => HTMLElement} */
function field(name, input) {
  Object.assign(input, { id: `filter-${name}`, name });
  return h("div", { class: `field ${name}` }, h("label", { for: input.id }, t(name)), input);
}

/** @type {(name: string, options: string[], value?: string) => HTMLElement} */
function choice(name, options, value = "") {
  const texts = options.map((one) =>
    h("option", { value: one, selected: one === value }, t(one ? `${name}_${one}` : "any")),
  );
  const byHand = !options.includes(value) && h("option", { selected: true }, value);
  return field(name, h("select", {}, texts, byHand));
}

/**
 * Makes lists of suggestions from the newest events. `fill` asks the server for them once.
 * @param {string | undefined} status
 */
function suggestions(status) {
  const lists = kSuggested.map((name) => h("datalist", { id: `suggested-${name}` }));
  const load = async () => {
    /** @type {Record<string, string[]>} */
    const found = await ask("suggestions", { query: { status } });
    found.search = [...found.reason, ...found.event_type, ...found.topic];
    kSuggested.forEach((name, at) => lists[at].replaceChildren(...found[name].map((value) => h("option", { value }))));
  };
  /** @type {Promise<void> | undefined} */
  let asked;
  return { lists, fill: () => (asked ??= load().catch(() => (asked = undefined))) };
}

/**
 * Shows the conditions that have no field, so that none narrows the list unseen.
 * @type {(page: string, values: Values) => HTMLElement[]}
 */
function chips(page, values) {
  const inFields = [...kNames, ...kKeys, ...kFreeTexts].flatMap((name) => shownIn(name, values).of);
  return Object.entries(without(values, "status", ...kOfView, ...inFields)).map(([name, value]) => {
    const text = `${["route", "group", "subscription"].includes(name) ? t(name) : name}: ${value}`;
    const href = toAddress(page, without(values, name));
    return h("a", { class: "chip", href, "aria-label": t("remove", { name: text }) }, `${text} ✕`);
  });
}

/**
 * Returns the values of the address that stands for what the form shows now.
 * @type {(form: HTMLFormElement, values: Values) => Values}
 */
function typedValues(form, values) {
  let next = values;
  for (const [name, value] of new FormData(form)) {
    const { text, of } = shownIn(name, values);
    if (value !== text) next = { ...without(next, ...of), ...typedIn(name, String(value).trim()) };
  }
  return next.order === kOrders[0] ? without(next, "order") : without(next);
}

/** @type {(name: string, values: Values) => HTMLElement} */
function textField(name, values) {
  const plain = { type: "search", spellcheck: "false", autocapitalize: "off", autocomplete: "off" };
  const list = kSuggested.includes(name) && `suggested-${name}`;
  const placeholder = ["search", "aggregate"].includes(name)
    ? t(`${name}_hint`)
    : kNames.includes(name) && t("name_hint");
  return field(name, h("input", { ...plain, list, placeholder, value: shownIn(name, values).text }));
}

/**
 * A phone has other use for the space, so there an empty filter is folded, unless the one that it replaces is open.
 * @type {(page: string, values: Values) => boolean}
 */
const isUnfolded = (page, values) =>
  !matchMedia("(max-width: 760px)").matches ||
  Object.keys(without(values, "route", "group", "subscription", "by")).length > 0 ||
  document.querySelector(`.list-${page} .filters[open]`) !== null;

/**
 * Applying the filter draws the view anew. So what is typed applies only with Enter or Find: if leaving a field did it,
 * the next field or button would be replaced under the hand. `apply` returns the values, unless a field is invalid.
 * @param {string} page
 * @param {Values} values of the first page
 * @param {string | undefined} status the one that the page stands for, if it does
 * @param {() => void} onedit
 */
export function filterForm(page, values, status, onedit) {
  const suggested = suggestions(status ?? values.status);
  const text = (/** @type {string} */ name) => textField(name, values);
  const time = (/** @type {string} */ name) =>
    field(name, h("input", { type: "datetime-local", value: shownIn(name, values).text }));
  // On pages with groups above the list, the rarer fields are hidden until they are asked for.
  const rare = ["event_no", ...kKeys, ...(session.payloads ? ["in_payload"] : [])];
  const isShort =
    Boolean(status) &&
    ![...rare, "age", "order"].some((name) => shownIn(name, values).text) &&
    !document.querySelector(`.list-${page} .filter + .filter:not([hidden])`);
  const find = h("button", { type: "submit" }, t("find"));
  const second = h(
    "div",
    { class: "filter", hidden: isShort },
    rare.map(text),
    !status && choice("status", ["", ...kStates], values.status),
    choice("age", ["", ...kAges], values.age),
    values.age === "between" && kTimes.map(time),
    choice("order", kOrders, values.order ?? kOrders[0]),
    !isShort && find,
  );
  const unfold = () => {
    second.hidden = false;
    second.append(find);
    more.remove();
    second.querySelector("input").focus();
  };
  const more = h("button", { type: "button", class: "quiet", onclick: unfold }, t("more_filters"));
  const typed = () => typedValues(form, values);
  const isEdited = () => JSON.stringify(filterOf(typed())) !== JSON.stringify(filterOf(values));
  const go = (/** @type {Event} */ event) => {
    event.preventDefault();
    location.hash = toAddress(page, typed());
  };
  const apply = () => {
    if (!form.reportValidity()) return undefined;
    if (isEdited()) form.requestSubmit();
    return typed();
  };
  const onchange = (/** @type {Event} */ event) => event.target instanceof HTMLSelectElement && go(event);
  const common = ["search", "event_type", "topic", "publish_channel", "reason"].map(text);
  const form = h(
    "form",
    { role: "search", onchange, oninput: onedit, onsubmit: go, onfocusin: suggested.fill },
    h("div", { class: "filter" }, common, isShort && [find, more]),
    second,
    suggested.lists,
  );
  const fold = h("details", { open: isUnfolded(page, values), class: "filters" }, h("summary", {}, t("filter")), form);
  return { element: h("div", {}, fold, chips(page, values)), apply, isEdited };
}
