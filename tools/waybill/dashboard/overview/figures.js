// The counts of a store: a tile for one number, and a line that says how old they are.

import { h, setText } from "./dom.js";
import { relative, serverTime } from "./format.js";
import { phrase, t } from "./texts.js";

const kOldCount = 10_000; // ms; a large store is counted less often than that

/**
 * Makes a tile with a name above the number and a remark below.
 * @param {string} name
 * @param {string} [link]
 */
export function figure(name, link) {
  const value = h("dd", { class: "value" }, "–");
  const remark = h("dd", { class: "remark" });
  const title = h("dt", {}, link ? h("a", { href: link }, t(name)) : t(name));
  const element = h("div", { class: "figure" }, title, value, remark);
  const set = (/** @type {string} */ text, more = "", tone = "") => {
    setText(value, text);
    setText(remark, more);
    element.className = `figure ${tone}`;
  };
  return { element, set };
}

/** The line is hidden while the counts are fresh. */
export function countAge() {
  const element = h("p", { class: "faint count-age", hidden: true });
  const set = (/** @type {{counted_at: string}} */ { counted_at }) => {
    element.hidden = serverTime() - Date.parse(counted_at) <= kOldCount;
    if (!element.hidden) element.replaceChildren(...phrase("counted", { time: relative(counted_at) }));
  };
  return { element, set };
}
