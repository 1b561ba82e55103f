// Events written by hand: a test for a route, or a corrected copy. What is stored is never edited.

import { ask, may } from "./api.js";
import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { eventAddress } from "./filter.js";
import { t } from "./texts.js";

const kCopied = [
  "aggregate_type",
  "aggregate_id",
  "event_type",
  "event_version",
  "event_source",
  "publish_channel",
  "topic",
  "routing_key",
  "trace_id",
  "max_retry_count",
  "event_headers",
  "event_payload",
];
const kKeptOfNumber = 54; // characters; a number has room for 64

const numbered = (/** @type {string} */ stem) =>
  `${[...stem].slice(0, kKeptOfNumber).join("")}-${Date.now().toString(36)}`;

/** @type {(kind: string, draft: object) => void} */
function compose(kind, draft) {
  const text = h("textarea", { class: "code", rows: 16, required: true, spellcheck: "false" });
  text.value = JSON.stringify(draft, null, 2);
  // The role operate does not write events.
  const other = may("ingest") ? null : h("input", { type: "password", required: true, autocomplete: "off" });
  const send = async () => {
    const { event_no } = await ask("events", { body: text.value, bearer: other?.value.trim() });
    location.hash = eventAddress(event_no);
  };
  const content = [
    h("p", { id: "question" }, t(`${kind}_help`)),
    h("label", {}, t("event_json"), text),
    other && h("label", {}, t("ingest_token"), other),
  ];
  openDialog(t(`${kind}_title`), content, h("button", { class: "primary" }, t("send")), send);
}

/** @param {{event_no: string} & Record<string, unknown>} event */
export function resend(event) {
  const given = kCopied.filter((name) => event[name] !== null || name === "event_payload");
  compose("resend", {
    event_no: numbered(event.event_no),
    ...Object.fromEntries(given.map((name) => [name, event[name]])),
  });
}

/** @param {string} pattern `[CHANNEL:]TOPIC` */
export function sendTest(pattern) {
  const [, channel = "*", topic] = /^(?:([^:]*):)?(.*)$/s.exec(pattern) ?? [];
  const matching = (/** @type {string} */ glob) => glob.replaceAll("*", "test").replaceAll("?", "x");
  const event_no = numbered("TEST");
  compose("test", {
    event_no,
    aggregate_type: "TEST",
    aggregate_id: event_no,
    event_type: "WAYBILL_TEST",
    publish_channel: channel === "*" ? "MQ" : matching(channel),
    topic: matching(topic),
    max_retry_count: 1,
    event_payload: { test: true },
  });
}
