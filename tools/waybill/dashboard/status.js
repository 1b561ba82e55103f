// The states of an event: a word and a mark each, so that colour only helps.

import { h } from "./dom.js";
import { t } from "./texts.js";

export const kStatuses = ["pending", "in_progress", "succeeded", "failed", "cancelled"];

const kMarks = {
  pending: "○",
  in_progress: "◐",
  succeeded: "✓",
  failed: "↻",
  dead: "✕",
  cancelled: "–",
  up: "✓",
  down: "✕",
  paused: "‖",
  no_relay: "?",
  stalled: "!",
  failing: "✕",
  lagging: "↻",
  unread: "✕",
  standby: "○",
  running: "✓",
  lost: "✕",
  waiting: "○",
  behind: "○",
  retrying: "↻",
  arrived: "✓",
  expired: "–",
  undelivered: "–",
  archived: "–",
  not_taken: "↻",
  rejected: "✕",
  lease_expired: "?",
};

/** A dead event is a failed one that nobody tries again by itself. */
export function stateOf(event) {
  const status = kStatuses[event.publish_status];
  const dead = event.retry_count >= event.max_retry_count || event.next_retry_time === null;
  return status === "failed" && dead ? "dead" : status;
}

/** @type {Record<string, string>} */
const kOfHandover = { delivered: "succeeded", none: "undelivered" };

/** The route `subscriptions:` sends nothing, so an event that it has finished has the state of its deliveries. */
export const shownState = (event) =>
  event.handover ? (kOfHandover[event.handover.state] ?? event.handover.state) : stateOf(event);

export const badge = (state) =>
  h("span", { class: `status ${state}` }, h("span", { class: "mark", "aria-hidden": "true" }, kMarks[state]), t(state));

export const isFinished = (event) => [2, 4].includes(event.publish_status);
export const canRetry = (event) => event.publish_status === 3;
export const isOpen = ({ state }) => ["waiting", "behind", "retrying", "dead"].includes(state);
export const canCancel = (event) =>
  [0, 3].includes(event.publish_status) || (isFinished(event) && Boolean(event.deliveries?.some(isOpen)));
