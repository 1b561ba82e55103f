// Why events fail: counted by what they have in common, with a button for each cause.

import { ask, may } from "./api.js";
import { confirmChange } from "./change.js";
import { h, setText } from "./dom.js";
import { toAddress, without } from "./filter.js";
import { relative } from "./format.js";
import { repeatedSearch } from "./repeat.js";
import { badge } from "./status.js";
import { liveTable } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {import("./filter.js").Values} Values
 * @typedef {{values: string[], more: boolean}} Some
 * @typedef {{group: string, dead: boolean, count: number, first: string, last: string, example: string,
 *   reason: Some, type: Some, destination: Some, subscription: ?string}} Group
 * @typedef {{page: string, values: Values, filter: Values, done: (text: string) => void, wake: () => void}} List
 */

const kFields = { reason: "reason", type: "event_type", destination: "destination" };
const kUsually = "reason,destination"; // one cause is one row, however many types it strikes
const kFirstRows = 4;
const kRest = 10; // a count reads all failed events: it is repeated after so many times as long as it took

const named = (/** @type {Some} */ { values, more }) => [...values, ...(more ? ["…"] : [])].join(", ") || "–";
const titled = (/** @type {Some} */ some) => h("span", { title: named(some) }, named(some));

/** @param {List} list */
function groupTable({ page, values, filter, done }) {
  const chosen = (/** @type {Group} */ { group, subscription }) => without({ group, subscription: subscription ?? "" });
  const reason = (/** @type {Group} */ one) => {
    const href = toAddress(page, { ...values, ...chosen(one) });
    const text = (one.count === 1 && one.example) || named(one.reason);
    return h("a", { href, title: one.example, "data-key": one.group }, text);
  };
  const retry = (/** @type {Group} */ one) => {
    const about = { name: named(one.reason), count: one.count };
    const own = one.subscription ? {} : { deliveries: "exclude" };
    const onclick = () => confirmChange("retry", { filter: { ...filter, ...chosen(one), ...own } }, done, about);
    return h(
      "button",
      { type: "button", onclick, "data-key": `retry ${one.group}` },
      t("retry_group", { n: one.count }),
    );
  };
  /** @type {[string, string, (group: Group) => unknown][]} */
  const columns = [
    ["reason", "cause", reason],
    ["events", "number amount", (one) => h("b", {}, count(one.count))],
    ["status", "state", (one) => badge(one.dead ? "dead" : "failed")],
    ["event_type", "some", (one) => titled(one.type)],
    ["destination", "some long", (one) => titled(one.destination)],
    ["first", "number age", (one) => relative(one.first)],
    ["last", "number age", (one) => relative(one.last)],
  ];
  if (may("operate")) columns.push(["actions", "actions", retry]);
  return liveTable(
    "groups",
    columns.filter(([name]) => name !== "status" || page !== "dead"),
  );
}

/** @type {(list: List, by: string[]) => HTMLElement} */
function groupChoice({ page, values }, by) {
  const boxes = Object.entries(kFields).map(([name, text]) => {
    const checked = by.includes(name);
    const then = checked ? by.filter((other) => other !== name) : [...by, name];
    const onchange = () => (location.hash = toAddress(page, { ...without(values, "group"), by: then.join() }));
    const box = h("input", { type: "checkbox", id: `by-${name}`, checked, disabled: then.length === 0, onchange });
    return h("label", {}, box, t(text));
  });
  return h("div", { class: "aside", role: "group", "aria-label": t("group_by") }, t("group_by"), boxes);
}

/** @param {List} list */
export function groupsOf(list) {
  const by = list.values.by ?? kUsually;
  const table = groupTable(list);
  const title = h("h2", {}, t("counting"));
  /** @type {{groups: Group[], others: number, relay_listed?: boolean}} */
  let found = { groups: [], others: 0 };
  const noRelay = h("p", { class: "faint", hidden: true }, t("no_relay_listed"));
  let isWhole = false;
  const draw = () => {
    const { groups, others } = found;
    const events = t("n_events", { n: groups.reduce((sum, one) => sum + one.count, 0) });
    setText(title, t("in_groups", { events, n: groups.length }) + (others > 0 ? t("in_others", { n: others }) : ""));
    table.set(isWhole ? groups : groups.slice(0, kFirstRows));
    element.hidden = groups.length + others === 0;
    noRelay.hidden = found.relay_listed || groups.every((one) => one.dead);
    more.hidden = groups.length <= kFirstRows;
    setText(more, isWhole ? t("fewer_groups") : t("all_groups", { n: groups.length }));
  };
  const fold = () => {
    isWhole = !isWhole;
    draw();
  };
  const more = h("button", { type: "button", class: "quiet", hidden: true, onclick: fold });
  const heading = h("div", { class: "heading" }, title, more, groupChoice(list, by.split(",")));
  const search = repeatedSearch(kRest, list.wake);
  const element = h("section", { class: "causes", "aria-label": t("groups") }, heading, table.element, noRelay);
  return {
    // The section is hidden without groups, which may be out of date too.
    element: h("div", {}, element, search.element),
    hasDeliveries: () => found.groups.some((one) => one.subscription),
    forget: search.forget,
    async refresh(/** @type {AbortSignal} */ signal) {
      await search.run(async () => {
        found = await ask("groups", { query: { ...list.filter, by }, signal, patient: true });
      });
      draw();
    },
  };
}
