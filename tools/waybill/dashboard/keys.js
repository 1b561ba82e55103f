// Keys, and the help that names them.

import { openDialog } from "./dialog.js";
import { h } from "./dom.js";
import { t } from "./texts.js";

// Speech input types letters, so keys of one character can be turned off (WCAG 2.1.4).
const kSetting = "waybill.keys";
const areOn = () => localStorage.getItem(kSetting) !== "off";

const kKeys = {
  "/": "key_search",
  "j k": "key_move",
  Enter: "key_open",
  x: "key_choose",
  Esc: "key_leave",
  "?": "key_help",
};
const kPatterns = { "order.": "by_prefix", "*.pa?d": "by_glob", "a,b": "by_list", '"order"': "by_exact" };

export function showHelp() {
  /** @type {(lines: Record<string, string>, tag: string) => HTMLElement} */
  const list = (lines, tag) =>
    h(
      "dl",
      { class: "facts" },
      Object.entries(lines).map(([keys, text]) =>
        h(
          "div",
          {},
          h(
            "dt",
            {},
            keys.split(" ").map((key) => h(tag, { class: "code" }, key)),
          ),
          h("dd", {}, t(text)),
        ),
      ),
    );
  const onchange = () => localStorage.setItem(kSetting, box.checked ? "on" : "off");
  const box = h("input", { type: "checkbox", checked: areOn(), onchange });
  openDialog(t("help"), [
    list(kKeys, "kbd"),
    h("p", {}, h("label", {}, box, t("keys_on"))),
    h("p", {}, t("patterns")),
    list(kPatterns, "code"),
  ]).back.focus();
}

function focusSearch() {
  const field = document.getElementById("filter-search");
  if (!(field instanceof HTMLInputElement)) return false;
  field.closest("details")?.setAttribute("open", "");
  field.focus();
  field.select();
  return true;
}

function search() {
  if (focusSearch() || location.hash === "#/events") return;
  addEventListener("hashchange", focusSearch, { once: true }); // It runs after the view is drawn.
  location.hash = "#/events";
}

/** Moves the focus from row to row, through all tables of the view. */
function move(/** @type {number} */ step) {
  const rows = [...document.querySelectorAll("main tbody tr:has(a)")];
  const at = rows.findIndex((row) => row.contains(document.activeElement));
  rows[at < 0 ? 0 : at + step]?.querySelector("a")?.focus();
}

/** @type {Record<string, () => void>} */
const kLetters = {
  "/": search,
  "?": showHelp,
  j: () => move(1),
  k: () => move(-1),
  x: () => document.activeElement?.closest("tr")?.querySelector("input")?.click(),
};

/** @type {(key: string, target: Element) => (() => void) | undefined} */
function actionOf(key, target) {
  if (target.matches("input:not([type=checkbox]), select, textarea"))
    return key === "Escape" ? () => document.querySelector("main")?.focus() : undefined;
  if (target.closest("tbody") && ["ArrowDown", "ArrowUp"].includes(key)) return kLetters[key === "ArrowUp" ? "k" : "j"];
  return areOn() ? kLetters[key] : undefined;
}

export function onKey(/** @type {KeyboardEvent} */ event) {
  if (event.ctrlKey || event.metaKey || event.altKey || event.isComposing || document.querySelector("dialog[open]"))
    return;
  const action = event.target instanceof Element && actionOf(event.key, event.target);
  if (!action) return;
  event.preventDefault();
  action();
}
