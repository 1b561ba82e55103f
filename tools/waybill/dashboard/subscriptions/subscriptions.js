// The view "Subscriptions": who gets which events, and how each is doing.

import { ask, session } from "./api.js";
import { h, setText } from "./dom.js";
import { countAge } from "./figures.js";
import { destinationAddress, toAddress } from "./filter.js";
import { duration, relative } from "./format.js";
import { destinationState } from "./routes.js";
import { subscriptionActions } from "./subscription_actions.js";
import { editSubscription, kWants } from "./subscription_form.js";
import { liveTable } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{waiting: number, retrying: number, dead: number, oldest_age_s: ?number, delivered: number,
 *   expired: number, lost: number, down_since: ?string, last_error: ?string, last_error_time: ?string,
 *   failing_since: ?string, success_percent: ?number, endpoints_paused: number, scheduled: number}} Figures
 * @typedef {{name: string, to: string, configured: boolean, signed: boolean, figures: ?Figures, status: string,
 *   paused: ?import("./routes.js").Pause} & Record<string, unknown>} Subscription
 * @typedef {(text: string) => void} Done
 */

const kRows = 50;

const note = (/** @type {unknown[]} */ ...children) => h("div", { class: "faint" }, children);

function wanted(/** @type {Subscription} */ subscription) {
  const lines = kWants.flatMap((key) => {
    const globs = /** @type {string[]} */ (subscription[key]);
    return globs.length > 0
      ? [h("div", {}, h("span", { class: "faint" }, `${t(`of_${key}`)} `), globs.join(", "))]
      : [];
  });
  return lines.length > 0 ? lines : t("all_wanted");
}

function state(/** @type {Subscription} */ { paused, figures, status }) {
  if (!figures && !paused) return "–";
  const since = figures?.down_since ?? null;
  return [
    ...destinationState({ ...figures, status, paused, since }),
    figures?.last_error_time && note(relative(figures.last_error_time), ": ", figures.last_error),
  ];
}

/**
 * A number that leads to its events, and a remark on it.
 * @param {string} page
 * @param {string} status
 * @param {(figures: Figures) => [number, ...(string | false)[]]} read
 * @returns {(subscription: Subscription) => unknown}
 */
const figure =
  (page, status, read) =>
  ({ name, figures }) => {
    if (!figures) return "–";
    const [n, ...remarks] = read(figures);
    const href = toAddress(page, { subscription: name, status });
    const link = h("a", { href, "data-key": href, class: page === "dead" && n > 0 && "bad" }, count(n));
    return [link, ...remarks.map((text) => text && note(text))];
  };

/** @type {[string, string, (subscription: Subscription) => unknown][]} */
const kColumns = [
  [
    "subscription",
    "wrap",
    ({ name, to, configured }) => [
      h("a", { href: destinationAddress({ subscription: name }), "data-key": name }, h("b", {}, name)),
      to && h("div", { class: "code faint" }, to),
      configured && note(t("configured")),
    ],
  ],
  ["wants", "wrap", wanted],
  ["destination", "wrap state", state],
  [
    "backlog",
    "number",
    figure("events", "waiting", ({ waiting, retrying, oldest_age_s }) => [
      waiting + retrying,
      oldest_age_s !== null && t("oldest_for", { time: duration(oldest_age_s) }),
    ]),
  ],
  ["dead_deliveries", "number", figure("dead", "", ({ dead }) => [dead])],
  [
    "delivered",
    "number",
    figure("events", "succeeded", ({ delivered, expired, lost }) => [
      delivered,
      expired > 0 && t("n_expired", { n: expired }),
      lost > 0 && t("n_lost", { n: lost }),
    ]),
  ],
];

/** Makes the table for the first page, whose statistics do not say what each subscription wants. */
export const subscriptionsTable = () =>
  liveTable(
    "subscriptions",
    kColumns.filter(([name]) => name !== "wants"),
  );

/** Sorts as the API does for a page: down, failing, with dead deliveries, paused, retrying, and then the rest. */
export function troubledFirst(/** @type {Subscription[]} */ all) {
  const rank = (/** @type {Subscription} */ { paused, figures, status }) => {
    const isFailing = status === "failing" || status === "stalled";
    const isHeld = paused && !paused.down_since;
    const isDown = paused?.down_since || figures?.down_since || figures?.endpoints_paused;
    const troubles = [!isHeld && isDown, isFailing, figures?.dead, isHeld, figures?.retrying];
    return [...troubles, true].findIndex(Boolean);
  };
  return [...all].sort((a, b) => rank(a) - rank(b));
}

function searchForm(/** @type {string} */ search) {
  const plain = { type: "search", spellcheck: "false", autocapitalize: "off", autocomplete: "off" };
  const input = h("input", { ...plain, id: "filter-search", placeholder: t("subscription_hint"), value: search });
  const go = (/** @type {Event} */ event) => {
    event.preventDefault();
    location.hash = toAddress("subscriptions", { search: input.value.trim() });
  };
  const field = h("div", { class: "field search" }, h("label", { for: input.id }, t("search")), input);
  return h("form", { class: "filter", role: "search", onsubmit: go }, field, h("button", {}, t("find")));
}

/** @type {(search: string, offset: number) => {element: HTMLElement, set: (shown: number, total: number) => void}} */
function pageLinks(search, offset) {
  /** @type {(name: string, at: number) => HTMLElement} */
  const link = (name, at) =>
    h("a", { hidden: true, href: toAddress("subscriptions", { search, offset: at > 0 ? String(at) : "" }) }, t(name));
  const [first, previous] = [link("first_page", 0), link("previous_page", offset - kRows)];
  const next = link("next_page", offset + kRows);
  const place = h("span", { class: "faint" });
  return {
    element: h("nav", { class: "pages", "aria-label": t("pages") }, first, previous, next, place),
    set(shown, total) {
      first.hidden = previous.hidden = offset === 0;
      next.hidden = offset + shown >= total;
      const numbers = { first: count(offset + 1), last: count(offset + shown), total: count(total) };
      setText(place, shown > 0 && shown < total ? t("some_of", numbers) : "");
    },
  };
}

/**
 * @param {Record<string, string>} values
 * @param {Done} done
 */
export function subscriptionsView(values, done) {
  const { search = "" } = values;
  const offset = /^\d{1,9}$/.test(values.offset ?? "") ? Number(values.offset) : 0;
  const pages = pageLinks(search, offset);
  /** @type {string[]} */
  let allowed = [];
  const columns = [...kColumns];
  if (session.manages) columns.push(["actions", "actions", (one) => subscriptionActions(one, allowed, done)]);
  const table = liveTable("subscriptions", columns, t(search || offset > 0 ? "none_fits" : "no_subscriptions"));
  const onclick = () => editSubscription(undefined, allowed, done);
  const add = h("button", { type: "button", class: "primary", disabled: true, onclick }, t("add_subscription"));
  const bar = h("div", { class: "buttons bar" }, session.manages && add);
  const age = countAge();
  return {
    title: t("subscriptions"),
    titleKind: "heard",
    element: h("div", {}, searchForm(search), bar, age.element, table.element, pages.element),
    /** @type {(stats: {subscriptions?: Subscription[], counted_at: string}, signal: AbortSignal) => Promise<void>} */
    async refresh(stats, signal) {
      const answer = await ask("subscriptions", { query: { search, offset, limit: kRows }, signal });
      allowed = answer.allow_destination ?? [];
      add.disabled = false;
      age.set(stats);
      /** @type {Subscription[]} */
      const all = answer.subscriptions;
      table.set(all);
      pages.set(all.length, answer.total);
    },
  };
}
