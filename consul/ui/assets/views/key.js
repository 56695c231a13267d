// The editor of one key, and of a new one.

import { ask } from "../dialog.js";
import { h } from "../dom.js";
import { size } from "../format.js";
import { draftOf, forget } from "../kv/draft.js";
import { breadcrumbs, encode, parentOf, textOf } from "../kv/names.js";
import { deleteKey, readKey, writeKey } from "../kv/store.js";
import { decode, fromBase64 } from "../kv/value.js";
import { link } from "../route.js";
import { redraw, state } from "../state.js";
import { empty, facts, nodeLink } from "../widgets.js";
import { perform } from "../write.js";

/** @typedef {import("../kv/draft.js").Draft} Draft */
/** @typedef {import("../types.js").Entry} Entry */

const currentDraft = () => draftOf(JSON.stringify([state.route.view, state.route.params.dc, state.route.params.key]));

/**
 * @param {Draft} draft
 * @param {string} key
 * @param {Entry | null} base The write succeeds only if the key is still this.
 */
async function save(draft, key, base) {
  const [{ dc }, bytes] = [state.route.params, draft.bytes()];
  const isWritten = await writeKey(dc, key, bytes, base);
  // After a failure here, the blocking query brings the same.
  await readKey(dc, key).then(entry => draft.learn(entry, isWritten ? bytes : undefined), () => {});
  if (!isWritten) throw new Error(`Conflict: ${textOf(key)} was changed by someone else. Nothing was saved.`);
  return `Saved ${textOf(key)}`;
}

/**
 * @param {Draft} draft
 * @param {string} prefix
 */
async function create(draft, prefix) {
  const key = prefix + encode(draft.name);
  if (!key) throw new Error("The key needs a name.");
  if (!(await writeKey(state.route.params.dc, key, draft.bytes(), null))) {
    throw new Error(`Conflict: ${textOf(key)} exists already. Nothing was saved.`);
  }
  forget(draft);
  location.replace(link("key", { key }));
  return `Created ${textOf(key)}`;
}

/**
 * @param {Draft} draft
 * @param {string} key
 * @param {Entry} entry
 */
async function remove(draft, key, entry) {
  const lock = entry.Holder ? ` A session on ${entry.Holder.Node} holds its lock.` : "";
  const text = `This deletes 1 key with ${size(fromBase64(entry.Value).length)}: ${textOf(key)}.${lock} It cannot be undone.`;
  if ((await ask({ title: "Delete key", text, confirm: "Delete 1 key", danger: true })) === null) return undefined;
  if (!(await deleteKey(state.route.params.dc, key, entry))) {
    throw new Error(`Conflict: ${textOf(key)} was changed meanwhile. Nothing was deleted.`);
  }
  forget(draft);
  location.hash = link("kv", { key: parentOf(key) });
  return `Deleted ${textOf(key)}`;
}

/**
 * @param {Draft} draft
 * @param {string} key
 */
function download(draft, key) {
  const href = URL.createObjectURL(new Blob([draft.bytes()], { type: "application/octet-stream" }));
  h("a", { href, download: textOf(key).split("/").filter(Boolean).at(-1) ?? "value" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** @param {Draft} draft */
function valueFields(draft) {
  const oninput = (/** @type {{target: HTMLTextAreaElement}} */ { target }) => {
    draft.type(target.value);
    redraw();
  };
  const onchange = (/** @type {{target: HTMLInputElement}} */ { target }) => perform(async () => {
    const file = target.files?.[0];
    if (file) await draft.upload(file);
    target.value = "";
    return file && `Loaded ${file.name}. It is not saved yet.`;
  });
  return [
    draft.text === null
      ? h("p", { class: "empty", key: "binary" }, `The value is binary, ${size(draft.bytes().length)}. Download it, or replace it with a file.`)
      : h("label", { class: "field", key: "value" }, "Value", h("textarea", { name: "value", rows: 14, spellcheck: "false", value: draft.text, oninput })),
    h("label", { class: "field", key: "file" }, "Replace the value with a file", h("input", { type: "file", name: "file", onchange })),
  ];
}

/**
 * @param {Draft} draft
 * @param {string} key
 */
function conflict(draft, key) {
  const theirs = draft.latest && fromBase64(draft.latest.Value);
  const discard = () => {
    draft.discard();
    state.notice = null;
    redraw();
  };
  return h("div", { class: "problem", key: "conflict" },
    h("p", { role: "alert" }, h("strong", {}, "Conflict. "), `Someone has ${theirs ? "changed" : "deleted"} this key since you began to edit it.`),
    theirs && h("label", { class: "field" }, "Their value",
      h("textarea", { readonly: true, rows: 6, value: decode(theirs) ?? `Binary, ${size(theirs.length)}` })),
    h("div", { class: "actions" },
      h("button", { type: "button", onclick: discard }, "Discard mine"),
      h("button", { type: "button", class: "danger", onclick: () => perform(() => save(draft, key, draft.latest)) }, theirs ? "Overwrite theirs" : "Create it again")));
}

/** @param {() => Promise<string>} action */
function submitter(action) {
  return (/** @type {SubmitEvent} */ event) => {
    event.preventDefault();
    perform(action);
  };
}

/** @param {import("../types.js").Session} holder */
function lock({ ID, Name, Node }) {
  return ["held by ", h("a", { href: link("sessions", { search: ID }) }, h("bdi", {}, Name || ID)), " on ", nodeLink(Node)];
}

/** @type {import("../types.js").View} */
export const key = {
  section: "kv",
  summary: "key",
  title: ({ key }) => textOf(key ?? "") || "Key",
  breadcrumbs: ({ key = "" }) => breadcrumbs(key),
  onData: entry => currentDraft().learn(entry),
  draw(_, { key = "" }) {
    const draft = currentDraft();
    const { latest } = draft;
    if (!latest && !draft.isEdited()) return empty("This key does not exist.");
    return h("form", { onsubmit: submitter(() => save(draft, key, draft.base)) },
      latest && facts([
        ["Size", size(fromBase64(latest.Value).length)], ["Flags", latest.Flags], ["Modify index", latest.ModifyIndex],
        ["Lock", latest.Holder && lock(latest.Holder)],
      ]),
      draft.hasConflict() && conflict(draft, key),
      valueFields(draft),
      h("div", { class: "actions", key: "actions" },
        h("button", { class: "primary" }, "Save"),
        h("button", { type: "button", key: "download", onclick: () => download(draft, key) }, "Download"),
        latest && h("button", { type: "button", key: "delete", class: "danger", onclick: () => perform(() => remove(draft, key, latest)) }, "Delete"),
        draft.isEdited() && h("span", { class: "soft" }, "Not saved")));
  },
};

/** @type {import("../types.js").View} */
export const newKey = {
  section: "kv",
  title: () => "New key",
  breadcrumbs: ({ key = "" }) => breadcrumbs(`${key}-`),
  draw(_, { key: prefix = "" }) {
    const draft = currentDraft();
    const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => (draft.name = target.value);
    return h("form", { onsubmit: submitter(() => create(draft, prefix)) },
      h("label", { class: "field", key: "name" }, prefix ? `Name under ${textOf(prefix)}` : "Name",
        h("input", { name: "name", required: true, autocomplete: "off", spellcheck: "false", value: draft.name, oninput })),
      h("p", { class: "soft" }, "A slash in the name makes a folder."),
      valueFields(draft),
      h("div", { class: "actions", key: "actions" }, h("button", { class: "primary" }, "Create")));
  },
};
