// Tables that are drawn again and again under the reader's hand.

import { h } from "./dom.js";
import { tick } from "./format.js";
import { t } from "./texts.js";

/**
 * What had the focus has it again, if its `data-key` is still there.
 * @type {(body: HTMLElement, rows: HTMLElement[]) => void}
 */
export function replaceRows(body, rows) {
  const key = body.querySelector(":focus")?.getAttribute("data-key");
  body.replaceChildren(...rows);
  const again = key && body.querySelector(`[data-key="${CSS.escape(key)}"]`);
  if (again instanceof HTMLElement) again.focus({ preventScroll: true });
}

/**
 * On a phone each row is a small list of its own. The first column names the row.
 * @template Item
 * @param {string} kind
 * @param {[name: string, kind: string, cell: (item: Item) => unknown][]} columns
 * @param {string} [empty] stands in for no rows
 */
export function liveTable(kind, columns, empty) {
  const body = h("tbody");
  const head = columns.map(([name, look]) => h("th", { scope: "col", class: look }, h("span", {}, t(name))));
  const table = h("table", { class: `cards ${kind}`, hidden: true }, h("thead", {}, h("tr", {}, head)), body);
  const nothing = h("p", { class: "faint", hidden: true }, empty);
  const cells = (/** @type {Item} */ item) =>
    columns.map(([name, look, cell], at) =>
      h(at === 0 ? "th" : "td", { scope: at === 0 && "row", class: look, "data-name": t(name) }, cell(item)),
    );
  let shown = "";
  const set = (/** @type {Item[]} */ items) => {
    table.hidden = items.length === 0;
    nothing.hidden = !table.hidden || !empty;
    const text = JSON.stringify(items);
    if (text === shown) return tick(body);
    shown = text;
    replaceRows(
      body,
      items.map((item) => h("tr", {}, cells(item))),
    );
  };
  return { element: h("div", {}, table, nothing), set };
}

/** @type {(name: string, ...children: unknown[]) => HTMLElement} */
export const section = (name, ...children) =>
  h("section", { "aria-label": t(name) }, h("h2", {}, t(name)), ...children);
