// Dialogs that ask before something is done.

import { ApiError } from "./api.js";
import { h, setText } from "./dom.js";
import { t } from "./texts.js";

export const troubleOf = (/** @type {Error} */ error) =>
  error instanceof ApiError && error.status === 0 ? t("no_answer") : error.message;

/**
 * `go`: the button that runs `work`. The dialog closes when that is done, or shows why it failed.
 * @param {string} title
 * @param {unknown[]} content
 * @param {HTMLButtonElement} [go]
 * @param {() => Promise<unknown>} [work]
 */
export function openDialog(title, content, go, work) {
  const trouble = h("p", { class: "bad wrap", role: "alert" });
  const fail = (/** @type {Error} */ error) => {
    setText(trouble, troubleOf(error));
    trouble.scrollIntoView({ block: "nearest" }); // It may be below a long form.
  };
  const close = () => dialog.close();
  const onsubmit = async (/** @type {Event} */ event) => {
    event.preventDefault();
    if (!go || !work) return;
    go.disabled = true;
    await work().then(close, fail);
    go.disabled = false;
  };
  const back = h("button", { type: "button", onclick: close }, t("back"));
  const buttons = h("div", { class: "buttons" }, back, go);
  const form = h("form", { onsubmit }, h("h2", { id: "asked" }, title), ...content, trouble, buttons);
  const dialog = h(
    "dialog",
    {
      "aria-labelledby": "asked",
      "aria-describedby": form.querySelector("#question")?.id,
      onclose: () => dialog.remove(),
    },
    form,
  );
  document.body.append(dialog);
  dialog.showModal();
  return { back, fail };
}
