// A list as a file: one event a line, as `waybill list --json` writes it.

import { ask } from "./api.js";
import { troubleOf } from "./dialog.js";
import { h, setText } from "./dom.js";
import { t } from "./texts.js";

const kMostBytes = 64 << 20; // The browser holds the whole file in memory.
const kSaving = 60_000; // ms that the browser gets to write it

/**
 * Returns a message that says what was exported.
 * @type {(filter: object, told: (events: number) => void) => Promise<string>}
 */
async function save(filter, told) {
  let file = new Blob();
  let n = 0;
  let after;
  do {
    /** @type {{events: object[], next: ?string}} */
    const page = await ask("events", { query: { ...filter, payload: true, limit: 1000, after }, patient: true });
    file = new Blob([file, ...page.events.map((event) => `${JSON.stringify(event)}\n`)], {
      type: "application/x-ndjson",
    });
    after = page.next;
    told((n += page.events.length));
  } while (after !== null && file.size < kMostBytes);
  const href = URL.createObjectURL(file);
  h("a", { href, download: after === null ? "events.ndjson" : "events-partial.ndjson" }).click();
  setTimeout(() => URL.revokeObjectURL(href), kSaving);
  return t(after === null ? "export_done" : "export_cut", { n });
}

/**
 * `apply` returns the filter that the form shows at the click, if it is valid.
 * @type {(apply: () => object | undefined, done: (text: string) => void) => HTMLElement}
 */
export function exportButton(apply, done) {
  const onclick = async () => {
    const filter = apply();
    if (!filter) return;
    button.disabled = true;
    done(await save(filter, (n) => setText(button, t("changed_so_far", { n }))).catch(troubleOf));
    setText(button, t("export"));
    button.disabled = false;
  };
  const button = h("button", { type: "button", class: "quiet", onclick }, t("export"));
  return button;
}
