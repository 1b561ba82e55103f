// The view "Relays": who is at work, and who holds events.

import { ask, session } from "./api.js";
import { h } from "./dom.js";
import { alike } from "./filter.js";
import { duration, lasting, relative, size } from "./format.js";
import { badge } from "./status.js";
import { liveTable, section } from "./table.js";
import { count, t } from "./texts.js";

/**
 * @typedef {{owner: string, version: string, state: string, started: string, seen: ?string, lease_s: number,
 *   workers: number, leases: number, write_once: boolean, routes: {pattern: string}[], sources: Source[]}} Relay
 * @typedef {{source: string, trouble: string, lag: ?number, behind_since: ?string, status: string,
 *   lag_bytes: ?number}} Source
 * @typedef {{owner: string, events: number, expired: number, since: ?string, until: ?string}} Lease
 */

/** @type {[string, string, (relay: Relay) => unknown][]} */
const kRelayColumns = [
  ["relay", "code wrap", (one) => one.owner],
  ["status", "", (one) => [badge(one.state), one.write_once && h("div", { class: "faint" }, "write-once")]],
  [
    "release",
    "",
    ({ version }) => (version === session.version ? version : t("other_release", { version, own: session.version })),
  ],
  ["routes", "wrap", (one) => one.routes.flatMap(({ pattern }) => [", ", alike({ route: pattern }, pattern)]).slice(1)],
  ["workers", "number", (one) => count(one.workers)],
  ["held", "number", (one) => count(one.leases)],
  ["lease", "number", (one) => duration(one.lease_s)],
  ["started", "number", (one) => relative(one.started)],
  ["seen", "number", (one) => (one.seen ? relative(one.seen) : "–")],
];

/** What a lost relay last recorded about its source is out of date. */
function sourceState(/** @type {Source & {relay: Relay}} */ { relay, status, trouble, behind_since }) {
  if (relay.state !== "running") return badge(relay.state);
  return [badge(status), " ", behind_since && lasting(behind_since), trouble && h("div", { class: "faint" }, trouble)];
}

/** @type {[string, string, (source: Source & {relay: Relay}) => unknown][]} */
const kSourceColumns = [
  ["event_source", "code wrap", (one) => one.source],
  ["relay", "code wrap", (one) => one.relay.owner],
  ["status", "wrap", sourceState],
  [
    "lag",
    "number",
    (one) => (one.lag === null ? (one.lag_bytes === null ? "–" : size(one.lag_bytes)) : count(one.lag)),
  ],
];

/** @type {[string, string, (lease: Lease) => unknown][]} */
const kLeaseColumns = [
  ["locked_by", "code wrap", (one) => one.owner || "–"],
  ["events", "number", (one) => alike({ status: "in_progress" }, count(one.events))],
  ["run_out", "number", (one) => (one.expired > 0 ? alike({ status: "expired" }, count(one.expired)) : "0")],
  ["claimed", "number", (one) => (one.since ? relative(one.since) : "–")],
  ["lease_ends", "number", (one) => (one.until ? relative(one.until) : "–")],
];

export function relaysView() {
  const relays = liveTable("relays", kRelayColumns, t("no_relays"));
  const sources = liveTable("sources", kSourceColumns);
  const sourcesPart = section("sources", sources.element);
  sourcesPart.hidden = true;
  const leases = liveTable("leases", kLeaseColumns, t("no_leases"));
  const more = h("p", { class: "faint", hidden: true }, t("more_leases"));
  return {
    title: t("relays"),
    titleKind: "heard",
    element: h("div", {}, section("at_work", relays.element), sourcesPart, section("leases", leases.element, more)),
    /** @type {(stats: unknown, signal: AbortSignal) => Promise<void>} */
    async refresh(stats, signal) {
      const answer = await ask("relays", { signal });
      relays.set(answer.relays);
      /** @type {Relay[]} */
      const listed = answer.relays;
      const all = listed.flatMap((relay) => relay.sources.map((one) => ({ ...one, relay })));
      sources.set(all);
      sourcesPart.hidden = all.length === 0;
      leases.set(answer.leases);
      more.hidden = !answer.more_leases;
    },
  };
}
