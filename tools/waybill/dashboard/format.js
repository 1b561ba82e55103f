// Numbers and times as people read them.

import { h, setText } from "./dom.js";
import { t } from "./texts.js";

// The server's clock, as far as its answers tell: the one that wrote the events' times, or near it.
let ahead = 0;
const kJitter = 2000; // ms that an answer may take

export function hearClock(date) {
  const found = Date.parse(date) + 500 - Date.now();
  // Without the header it is no number, and nothing changes.
  if (Math.abs(found - ahead) > kJitter) ahead = found;
}

export const serverTime = () => Date.now() + ahead;

/** Times are shown and typed in the browser's zone, or in UTC as the command has them. */
export const zone = {
  get: () => (localStorage.getItem("waybill.zone") === "UTC" ? "UTC" : "local"),
  set(name) {
    localStorage.setItem("waybill.zone", name);
    moments = momentFormat();
  },
};

// In every language the form that sorts, and that the command writes.
function momentFormat() {
  const timeZone = zone.get() === "UTC" ? "UTC" : undefined;
  return new Intl.DateTimeFormat("sv-SE", { dateStyle: "short", timeStyle: "medium", timeZone });
}

let moments = momentFormat();
export const moment = (time) => moments.format(new Date(time));

const isUtc = () => moments.resolvedOptions().timeZone === "UTC";

/** Returns the value of a field for a date and a time in RFC 3339, or null if it is none. */
export const typedTime = (text) => new Date(isUtc() && /T[\d:.]+$/.test(text) ? `${text}Z` : text).toJSON();

/** Returns what such a field shows for a time, without seconds if they are 0. */
export const fieldTime = (time) => moment(time).replace(" ", "T").replace(/:00$/, "");

const kZone = new Intl.DateTimeFormat("en", { timeZoneName: "shortOffset" });

/** The browser's zone, as it was then: UTC+8. */
export const localZone = (time) =>
  kZone
    .formatToParts(new Date(time))
    .find((part) => part.type === "timeZoneName")
    .value.replace(/^GMT(\+0$)?/, "UTC");

export const zoned = (time) => `${moment(time)} ${isUtc() ? "UTC" : localZone(time)}`;

/** As the command writes it: 512 B, 20 kB. */
export function size(bytes) {
  const units = ["B", "kB", "MB", "GB", "TB"];
  const at = units.findIndex((_, power) => bytes < 10_000 * 1000 ** power || power === units.length - 1);
  return `${Math.floor(bytes / 1000 ** at)} ${units[at]}`;
}

export const clockTime = (time) => moment(time).slice(11);

const kUnits = [
  ["d", 86400],
  ["h", 3600],
  ["min", 60],
  ["s", 1],
];

/** The two largest units: 3 d 4 h. */
export function duration(seconds) {
  const whole = Math.max(0, Math.floor(seconds));
  const first = Math.max(
    0,
    kUnits.findIndex(([, length]) => whole >= length),
  );
  if (whole === 0) return t("duration_s", { n: 0 });
  const parts = kUnits.slice(first, first + 2).map(([name, length], at) => {
    const n = Math.floor((at === 0 ? whole : whole % kUnits[first][1]) / length);
    return n > 0 ? t(`duration_${name}`, { n }) : "";
  });
  return parts.filter(Boolean).join(" ");
}

/** Up to a minute with its fraction: how long a delivery took. */
export function span(ms) {
  if (ms < 1000) return t("duration_ms", { n: ms });
  return ms < 60_000 ? t("duration_s", { n: ms / 1000 }) : duration(ms / 1000);
}

const fromNow = (time, words) => {
  const seconds = (serverTime() - Date.parse(time)) / 1000;
  // Seconds count only within the last minute or the next.
  const length = Math.abs(seconds) < 60 ? Math.abs(seconds) : Math.floor(Math.abs(seconds) / 60) * 60;
  return t(words ?? (seconds >= 0 ? "ago" : "in_time"), { time: duration(length) });
};

/** How long ago, or how soon; `tick` keeps it right. */
export const relative = (time, words) =>
  h("time", { datetime: time, title: `${zoned(time)} (${time})`, "data-words": words }, fromNow(time, words));

/** Of what began then and still holds. */
export const lasting = (time) => relative(time, "for_time");

export function tick(root) {
  for (const element of root.querySelectorAll("time"))
    setText(element, fromNow(element.dateTime, element.dataset.words));
}
