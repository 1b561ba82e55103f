// Says in words what is stuck, at the top of the first page.

import { h } from "./dom.js";
import { toAddress } from "./filter.js";
import { lasting } from "./format.js";
import { liveList } from "./table.js";
import { t } from "./texts.js";

/**
 * @typedef {{kind: string, name: string, since: ?string, events: number, deliveries: number, reason: string,
 *   detail: string, advice?: string, pattern?: string, subscription?: string}} Problem
 */

/** Returns a text like "1 event and 2 deliveries". */
export const amount = (/** @type {number} */ events, /** @type {number} */ deliveries) =>
  [events > 0 && t("n_events", { n: events }), deliveries > 0 && t("n_deliveries", { n: deliveries })]
    .filter(Boolean)
    .join(t("and"));

/** Returns the address of the page that tells more. */
function pageOf(/** @type {Problem} */ { kind, pattern, subscription = "" }) {
  if (kind === "dead") return toAddress("dead", { subscription });
  if (subscription) return "#/subscriptions";
  return pattern ? toAddress("events", { route: pattern, status: "waiting" }) : "#/relays";
}

function line(/** @type {Problem} */ problem) {
  const { kind, name, since, events, deliveries, reason, advice, subscription } = problem;
  const what = t(subscription ? "the_subscription" : "the_route", { name });
  const isSource = kind.startsWith("source");
  const owed = isSource ? events > 0 && t("n_messages", { n: events }) : amount(events, deliveries);
  const key = kind === "dead" && subscription ? "dead_deliveries" : kind;
  const href = pageOf(problem);
  return h(
    "li",
    { class: kind === "paused" ? "warning" : "bad" },
    h("a", { href, "data-key": `${kind} ${name}` }, t(`problem_${key}`, { what, name, n: events + deliveries })),
    since && [" ", lasting(since)],
    Boolean(reason) && `: ${reason}`,
    h(
      "div",
      { class: "faint" },
      kind !== "dead" && Boolean(owed) && `${t("problem_waiting", { amount: owed })} `,
      advice ? advice[0].toUpperCase() + advice.slice(1) + "." : t(`help_${kind}`),
    ),
  );
}

/** The section is hidden while nothing is stuck. */
export function problemList() {
  const list = liveList("problems", line);
  // The detail holds an age, which would have the list drawn anew every time.
  const set = (/** @type {Problem[]} */ problems = []) => list.set(problems.map((one) => ({ ...one, detail: "" })));
  return { element: list.element, set };
}
