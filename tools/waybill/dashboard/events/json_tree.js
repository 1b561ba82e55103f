// JSON as a tree that folds.

import { h } from "./dom.js";
import { count, t } from "./texts.js";

const kShown = 200; // children at once
const kOpen = 30; // a larger one is folded at first

const isBranch = (value) => value !== null && typeof value === "object" && !JSON.isRawJSON?.(value);

function leaf(value) {
  const kind = value === null ? "null" : isBranch(value) ? "empty" : JSON.isRawJSON?.(value) ? "number" : typeof value;
  return h("span", { class: `json-${kind}` }, JSON.stringify(value));
}

function node(name, value, depth) {
  const label = name === undefined ? [] : [h("span", { class: "json-key" }, String(name)), ": "];
  const size = isBranch(value) ? Object.keys(value).length : 0;
  if (size === 0) return h("li", {}, label, leaf(value));
  const summary = h(
    "summary",
    {},
    label,
    h("span", { class: "faint" }, Array.isArray(value) ? `[${size}]` : `{${size}}`),
  );
  const open = depth < 3 && size <= kOpen;
  const details = h("details", { open }, summary);
  // A payload may have a million nodes: each level is made when it is first opened.
  const fill = () => details.childElementCount === 1 && details.append(branch(value, depth + 1));
  if (open) fill();
  else details.addEventListener("toggle", fill, { once: true });
  return h("li", {}, details);
}

function branch(value, depth) {
  const entries = Object.entries(value);
  const list = h("ul");
  const more = (from) => {
    for (const [name, child] of entries.slice(from, from + kShown)) list.append(node(name, child, depth));
    const left = entries.length - from - kShown;
    if (left <= 0) return;
    const show = (event) => {
      event.target.parentElement.remove();
      more(from + kShown);
    };
    list.append(h("li", {}, h("button", { type: "button", onclick: show }, t("more_values", { n: count(left) }))));
  };
  more(0);
  return list;
}

export const jsonTree = (value) => h("ul", { class: "json" }, node(undefined, value, 0));
