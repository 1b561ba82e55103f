// Tables and lists that refresh themselves without disturbing the reader.

import { h } from "./dom.js";
import { tick } from "./format.js";
import { t } from "./texts.js";

/**
 * The element that had the focus gets it back, if its `data-key` is still there.
 * @type {(body: HTMLElement, rows: HTMLElement[]) => void}
 */
export function replaceRows(body, rows) {
  const key = body.querySelector(":focus")?.getAttribute("data-key");
  body.replaceChildren(...rows);
  const again = key && body.querySelector(`[data-key="${CSS.escape(key)}"]`);
  if (again instanceof HTMLElement) again.focus({ preventScroll: true });
}

/**
 * Returns a function that draws the items into `body`, but only when they have changed.
 * @template Item
 * @param {HTMLElement} body
 * @param {(item: Item) => HTMLElement} row
 */
export function drawer(body, row) {
  let shown = "";
  return (/** @type {Item[]} */ items) => {
    const text = JSON.stringify(items);
    if (text === shown) return tick(body);
    shown = text;
    replaceRows(body, items.map(row));
  };
}

/**
 * Makes a section with a list, which is hidden while it has no items.
 * @template Item
 * @param {string} name
 * @param {(item: Item) => HTMLElement} line
 */
export function liveList(name, line) {
  const list = h("ul", { class: name });
  const element = section(name, list);
  const draw = drawer(list, line);
  const set = (/** @type {Item[]} */ items = []) => {
    element.hidden = items.length === 0;
    draw(items);
  };
  set();
  return { element, set };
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
  const draw = drawer(body, (/** @type {Item} */ item) => h("tr", {}, cells(item)));
  const set = (/** @type {Item[]} */ items) => {
    table.hidden = items.length === 0;
    nothing.hidden = !table.hidden || !empty;
    draw(items);
  };
  return { element: h("div", {}, table, nothing), set };
}

/** @type {(name: string, ...children: unknown[]) => HTMLElement} */
export const section = (name, ...children) =>
  h("section", { "aria-label": t(name) }, h("h2", {}, t(name)), ...children);
