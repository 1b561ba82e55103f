// The view "Subscriptions": who gets which events, and how each is doing.

import { ask, session } from "./api.js";
import { h } from "./dom.js";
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
 *   failing_since: ?string, success_percent: ?number}} Figures
 * @typedef {{name: string, to: string, configured: boolean, signed: boolean, figures: ?Figures, status?: string,
 *   paused: ?import("./routes.js").Pause} & Record<string, unknown>} Subscription
 * @typedef {(text: string) => void} Done
 */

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
  const reached = status === "no_relay" ? status : figures?.failing_since ? "failing" : "up";
  return [
    ...destinationState({ ...figures, status: since ? "down" : reached, paused, since }),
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

/** @param {Done} done */
export function subscriptionsView(done) {
  /** @type {string[]} */
  let allowed = [];
  const columns = [...kColumns];
  if (session.manages) columns.push(["actions", "actions", (one) => subscriptionActions(one, allowed, done)]);
  const table = liveTable("subscriptions", columns, t("no_subscriptions"));
  const onclick = () => editSubscription(undefined, allowed, done);
  const add = h("button", { type: "button", class: "primary", disabled: true, onclick }, t("add_subscription"));
  const age = countAge();
  return {
    title: t("subscriptions"),
    titleKind: "heard",
    element: h("div", {}, h("div", { class: "buttons bar" }, session.manages && add), age.element, table.element),
    /** @type {(stats: {subscriptions?: Subscription[], counted_at: string}, signal: AbortSignal) => Promise<void>} */
    async refresh(stats, signal) {
      const answer = await ask("subscriptions", { signal });
      allowed = answer.allow_destination ?? [];
      add.disabled = false;
      age.set(stats);
      const statuses = new Map(stats.subscriptions?.map(({ name, status }) => [name, status]));
      /** @type {Subscription[]} */
      const all = answer.subscriptions;
      table.set(all.map((one) => ({ ...one, status: statuses.get(one.name) })));
    },
  };
}
