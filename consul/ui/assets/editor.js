// What the KV editor and the ACL forms show of a draft.

import { h } from "./dom.js";
import { editedDrafts } from "./drafts.js";
import { redraw, state } from "./state.js";
import { perform } from "./write.js";

/** @typedef {import("./drafts.js").Draft<any, any>} Draft */
/** @typedef {import("./dom.js").Child} Child */

/** @param {() => Promise<string>} action */
export function submitter(action) {
  return (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    perform(action);
  };
}

/**
 * @param {Draft} draft
 * @param {string} text
 */
function discardButton(draft, text) {
  const onclick = () => {
    draft.discard();
    state.notice = null;
    redraw();
  };
  return h("button", { type: "button", key: "discard", onclick }, text);
}

/**
 * The buttons under a form, and whether it is saved.
 * @param {Draft} draft
 * @param {string} verb That of the button that submits.
 * @param {Child[]} others
 */
export function formActions(draft, verb, ...others) {
  const isUnsaved = draft.isEdited() && !draft.isSaving;
  return h("div", { class: "actions", key: "actions" },
    h("button", { class: "primary", "aria-disabled": draft.isSaving && "true" }, verb),
    ...others,
    isUnsaved && discardButton(draft, "Discard"),
    (isUnsaved || draft.isSaving) && h("span", { key: "status", class: "badge warn" }, isUnsaved ? "Not saved" : "Saving…"));
}

/**
 * @param {Draft} draft
 * @param {() => [string, string][]} differences The label and the stored text of each field to show.
 * @param {() => Promise<string>} overwrite
 */
export function conflictPanel(draft, differences, overwrite) {
  if (!draft.hasConflict()) return false;
  const { stored, form: { noun } } = draft;
  const theirs = (/** @type {string[]} */ [label, value]) =>
    h("label", { class: "field", key: label }, label, h("textarea", { readonly: true, rows: Math.min(6, value.split("\n").length + 1), value }));
  return h("div", { class: "problem", key: "conflict" },
    h("p", { role: "alert" },
      draft.whyGone() ?? [h("strong", {}, "Conflict. "), `Someone has ${stored ? "changed" : "deleted"} this ${noun} since you began to edit it.`]),
    stored && differences().map(theirs),
    h("div", { class: "actions" },
      discardButton(draft, "Discard mine"),
      h("button", { type: "button", class: "danger", onclick: () => perform(overwrite) }, stored ? "Overwrite theirs" : "Create it again")));
}

/**
 * Links to the unsaved edits that are not on the screen.
 * @param {string} shown The address of the form that is.
 */
export function unsavedEdits(shown) {
  const others = editedDrafts().filter(draft => !draft.isAt(shown));
  return others.length > 0 && h("p", { key: "unsaved", class: "caution chips" },
    h("strong", {}, "Not saved:"), others.map(draft => h("a", { href: draft.address }, h("bdi", {}, draft.title()))));
}
