// The editor of one key, and of a new one.

import { ask } from "../dialog.js";
import { h } from "../dom.js";
import { currentDraft, editedDrafts, forget, move } from "../drafts.js";
import { conflictPanel, formActions, submitter } from "../editor.js";
import { size } from "../format.js";
import { KEY_FORM, typed, uploaded } from "../kv/form.js";
import { breadcrumbs, encode, parentOf, textOf } from "../kv/names.js";
import { deleteKey, hasPath, readKey, writeKey } from "../kv/store.js";
import { fromBase64 } from "../kv/value.js";
import { followWith, link } from "../route.js";
import { state } from "../state.js";
import { empty, facts, nodeLink } from "../widgets.js";
import { perform } from "../write.js";

/** @typedef {import("../types.js").Entry} Entry */
/** @typedef {import("../drafts.js").Draft<Entry, import("../kv/form.js").Fields>} Draft */

/**
 * @param {Draft} draft
 * @param {string} key
 * @param {boolean} [overwrites]
 */
async function save(draft, key, overwrites) {
  const { dc } = state.route.params;
  await draft.save(() => readKey(dc, key), async (fields, current) => {
    if (!(await writeKey(dc, key, fields.value.bytes, current))) throw new Error(`Conflict: ${textOf(key)} was changed by someone else. Nothing was saved.`);
    // Delete needs the new index. After a failure here, the blocking query brings it.
    await readKey(dc, key).then(entry => draft.learn(entry), () => {});
    return fields;
  }, overwrites);
  return `Saved ${textOf(key)}`;
}

/**
 * @param {Draft} draft
 * @param {string} prefix
 */
async function create(draft, prefix) {
  // `consul kv put` drops a leading slash too.
  const name = draft.fields.name.replace(/^\/+/, "");
  const [{ dc }, key] = [state.route.params, prefix + encode(name)];
  const address = link("key", { key });
  if (!name) throw new Error("The key needs a name.");
  if (editedDrafts().some(other => other.isAt(address))) throw new Error(`Save or discard your other edit of ${textOf(key)} first.`);
  await draft.save(async () => null, async ({ value }) => {
    if (await writeKey(dc, key, value.bytes, null)) return { name: "", value };
    throw new Error(`Conflict: ${textOf(key)} exists already. Nothing was saved.`);
  });
  draft.label = `key ${textOf(key)}`;
  move(draft, address);
  return `Created ${textOf(key)}${hasPath(key) ? "" : ". A URL cannot hold this name, so consul kv get cannot read the key."}`;
}

/**
 * @param {Draft} draft
 * @param {string} key
 * @param {Entry} entry
 */
async function remove(draft, key, entry) {
  const [{ dc }, folder] = [state.route.params, link("kv", { key: parentOf(key) })];
  const lock = entry.Holder ? ` A session on ${entry.Holder.Node} holds its lock.` : "";
  const text = `This deletes 1 key with ${size(fromBase64(entry.Value).length)}: ${textOf(key)}.${lock} It cannot be undone.`;
  if ((await ask({ title: "Delete key", text, confirm: "Delete 1 key", danger: true })) === null) return undefined;
  if (!(await deleteKey(dc, key, entry))) throw new Error(`Conflict: ${textOf(key)} was changed meanwhile. Nothing was deleted.`);
  forget(draft);
  followWith(draft.address, folder);
  return `Deleted ${textOf(key)}`;
}

/**
 * @param {Draft} draft
 * @param {string} key
 */
function download(draft, key) {
  const href = URL.createObjectURL(new Blob([draft.fields.value.bytes], { type: "application/octet-stream" }));
  h("a", { href, download: textOf(key).split("/").filter(Boolean).at(-1) ?? "value" }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

/** @param {Draft} draft */
function valueFields(draft) {
  const { text, bytes } = draft.fields.value;
  const oninput = (/** @type {{target: HTMLTextAreaElement}} */ { target }) => draft.edit({ value: typed(draft.fields.value, target.value) });
  const onchange = (/** @type {{target: HTMLInputElement}} */ { target }) => perform(async () => {
    const file = target.files?.[0];
    if (file) draft.edit({ value: await uploaded(file) });
    target.value = "";
    return file && `Loaded ${file.name}. It is not saved yet.`;
  });
  return [
    text === null
      ? h("p", { class: "empty", key: "binary" }, `The value is binary, ${size(bytes.length)}. Download it, or replace it with a file.`)
      : h("label", { class: "field", key: "value" }, "Value", h("textarea", { name: "value", rows: 14, spellcheck: "false", value: text, oninput })),
    // A view runs one action at a time, so it would drop a file that is chosen during a write.
    h("label", { class: "field", key: "file" }, "Replace the value with a file", h("input", { type: "file", name: "file", disabled: draft.isSaving, onchange })),
  ];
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
  onData: entry => currentDraft(KEY_FORM).learn(entry),
  draw(_, { key = "" }) {
    const draft = currentDraft(KEY_FORM);
    const { latest, stored } = draft;
    draft.label = `key ${textOf(key)}`;
    if (!stored && !draft.isEdited() && !draft.isSaving) return empty("This key does not exist.");
    const theirs = () => stored?.value.text ?? `Binary, ${size(stored?.value.bytes.length ?? 0)}`;
    return h("form", { onsubmit: submitter(() => save(draft, key)) },
      latest && facts([
        ["Size", size(fromBase64(latest.Value).length)], ["Flags", latest.Flags], ["Modify index", latest.ModifyIndex],
        ["Lock", latest.Holder && lock(latest.Holder)],
      ]),
      conflictPanel(draft, () => [["Their value", theirs()]], () => save(draft, key, true)),
      valueFields(draft),
      formActions(draft, "Save",
        h("button", { type: "button", key: "download", onclick: () => download(draft, key) }, "Download"),
        latest && h("button", { type: "button", key: "delete", class: "danger", onclick: () => perform(() => remove(draft, key, latest)) }, "Delete")));
  },
};

/** @type {import("../types.js").View} */
export const newKey = {
  section: "kv",
  title: () => "New key",
  breadcrumbs: ({ key = "" }) => breadcrumbs(`${key}-`),
  draw(_, { key: prefix = "" }) {
    const draft = currentDraft(KEY_FORM);
    const { name } = draft.fields;
    draft.label = `new key ${textOf(prefix)}${name}`;
    const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => draft.edit({ name: target.value });
    return h("form", { onsubmit: submitter(() => create(draft, prefix)) },
      h("label", { class: "field", key: "name" }, prefix ? `Name under ${textOf(prefix)}` : "Name",
        h("input", { name: "name", required: true, readonly: draft.isSaving, autocomplete: "off", spellcheck: "false", value: name, oninput })),
      h("p", { class: "soft" }, "A slash in the name makes a folder."),
      valueFields(draft),
      formActions(draft, "Create"));
  },
};
