// Modal questions.

import { h } from "./dom.js";

/**
 * Resolves to the text in the field, which is empty without one; null if the user cancels.
 * @param {{title: string, text: import("./dom.js").Child, confirm: string, danger?: boolean, field?: string, secret?: boolean}} question
 * @returns {Promise<string | null>}
 */
export function ask({ title, text, confirm, danger, field, secret }) {
  const input = /** @type {HTMLInputElement} */ (h("input", { type: secret ? "password" : "text", autocomplete: "off", autofocus: true }));
  /** @param {SubmitEvent} event */
  const onsubmit = event => {
    event.preventDefault();
    dialog.close("confirmed");
  };
  const dialog = /** @type {HTMLDialogElement} */ (h("dialog", { "aria-labelledby": "question" },
    h("form", { onsubmit },
      h("h2", { id: "question" }, title),
      h("p", {}, text),
      field && h("label", { class: "field" }, field, input),
      h("div", { class: "actions" },
        h("button", { class: danger ? "danger" : "primary" }, confirm),
        // Enter must not confirm a deletion by accident.
        h("button", { type: "button", autofocus: !field, onclick: () => dialog.close() }, "Cancel")))));
  document.body.append(dialog);
  dialog.showModal();
  return new Promise(resolve => dialog.addEventListener("close", () => {
    dialog.remove();
    resolve(dialog.returnValue ? input.value : null);
  }));
}
