// Creates, edits and deletes one ACL token, policy or role. The parameter `name` is its id; without it, the object is new.

import { identity } from "../credentials.js";
import { ask } from "../dialog.js";
import { h } from "../dom.js";
import { currentDraft, forget, move } from "../drafts.js";
import { conflictPanel, formActions, submitter } from "../editor.js";
import { clock, parseDuration } from "../format.js";
import { followWith, link } from "../route.js";
import { redraw, state } from "../state.js";
import { copy, copyable, empty, facts } from "../widgets.js";
import { perform, readBeforeWrite, write } from "../write.js";
import { identities, linksTo } from "./acl.js";

/** @typedef {Partial<import("./acl.js").AclObject>} AclObject */
/** @typedef {Record<string, string>} Fields The text of each field. */
/** @typedef {import("../drafts.js").Draft<AclObject, Fields>} Draft */

const LINKS = [
  ["policies", "Policies (names, separated by spaces)"],
  ["services", "Service identities (NAME or NAME:DC1,DC2)"],
  ["nodes", "Node identities (NAME:DATACENTER)"],
];

/** The fields that can be chosen only when a token is created. */
const FIXED = ["ttl", "scope"];

/** The shortest and the longest lifetime that the servers give a token. */
const [TTL_MIN_MS, TTL_MAX_MS] = [60_000, 24 * 3_600_000];

let showsSecret = false;
for (const event of ["hashchange", "account"]) addEventListener(event, () => (showsSecret = false));

const words = (text = "") => text.split(/\s+/).filter(Boolean);

/**
 * The lifetime with which a token was created, such as "1h30m"; empty if it never expires. A token that is created again gets it too.
 * @param {AclObject} token
 */
function lifetimeOf({ CreateTime = "", ExpirationTime }) {
  if (!ExpirationTime) return "";
  const seconds = Math.round(Math.max(TTL_MIN_MS, Date.parse(ExpirationTime) - Date.parse(CreateTime)) / 1000);
  return [`${Math.floor(seconds / 3600)}h`, `${Math.floor(seconds / 60) % 60}m`, `${seconds % 60}s`].filter(part => !part.startsWith("0")).join("");
}

/**
 * The text of the field "Expires after" as the API takes it.
 * @param {string} text
 */
function checkedLifetime(text) {
  const ttl = text.replace(/\s/g, "");
  if (!ttl) return undefined;
  const ms = /^(\d+(\.\d+)?[hms])+$/.test(ttl) ? parseDuration(ttl) : 0;
  if (ms >= TTL_MIN_MS && ms <= TTL_MAX_MS) return ttl;
  throw new Error("“Expires after” takes a duration from 1m to 24h in the units h, m and s, such as 8h or 1h30m. Nothing was saved.");
}

/** @param {Fields} fields */
function whyGone({ expires }) {
  const end = new Date(expires);
  if (end.getTime() <= Date.now()) return `This token expired at ${clock(end)}. If you create it again, it gets a new secret and the lifetime in the form.`;
  return undefined;
}

/**
 * @param {AclObject} object
 * @returns {Fields}
 */
function fieldsOf(object) {
  const names = (/** @type {AclObject["Policies"]} */ links = []) => links.map(({ Name }) => Name).join(" ");
  const { services, nodes } = identities(object);
  return {
    name: object.Name ?? "", description: object.Description ?? "", rules: object.Rules ?? "", datacenters: object.Datacenters?.join(" ") ?? "",
    policies: names(object.Policies), roles: names(object.Roles), services: services.join(" "), nodes: nodes.join(" "),
    scope: object.Local ? "local" : "global", ttl: lifetimeOf(object), expires: object.ExpirationTime ?? "",
  };
}

/**
 * @param {string} kind
 * @param {Fields} fields
 * @param {boolean} isNew
 */
function bodyOf(kind, fields, isNew) {
  const [Name, Description] = [fields.name, fields.description];
  if (kind === "policy") return { Name, Description, Rules: fields.rules, Datacenters: words(fields.datacenters) };
  const pairs = (/** @type {string} */ text) => words(text).map(word => word.split(":"));
  const links = {
    Description,
    Policies: words(fields.policies).map(Name => ({ Name })),
    ServiceIdentities: pairs(fields.services).map(([ServiceName, list]) => ({ ServiceName, Datacenters: list?.split(",") })),
    NodeIdentities: pairs(fields.nodes).map(([NodeName, Datacenter]) => ({ NodeName, Datacenter })),
  };
  if (kind === "role") return { Name, ...links };
  const fixed = isNew ? { Local: fields.scope === "local", ExpirationTTL: checkedLifetime(fields.ttl) } : {};
  return { ...links, ...fixed, Roles: words(fields.roles).map(Name => ({ Name })) };
}

/**
 * @param {Draft} draft
 * @param {AclObject} object
 */
function setLabel(draft, { Name, Description, AccessorID, ID }) {
  draft.label = `${AccessorID ?? ID ? "" : "new "}${draft.form.noun} ${Name || Description || AccessorID || ""}`.trim();
}

/**
 * The API has no check-and-set for ACL objects, so a change in the instant between the read and the write is replaced.
 * @param {Draft} draft
 * @param {boolean} [overwrites]
 */
async function save(draft, overwrites) {
  const [{ dc, name: id }, kind] = [state.route.params, draft.form.noun];
  let { address } = draft;
  await draft.save(async () => (id ? readBeforeWrite(pathOf(kind, id), { dc }) : null), async (fields, current) => {
    // The form has no field for templated policies, and a PUT replaces the object.
    const body = JSON.stringify({ ...bodyOf(kind, fields, !current), TemplatedPolicies: current?.TemplatedPolicies });
    const saved = await (await write("PUT", current ? pathOf(kind, id) : `acl/${kind}`, { dc }, { body })).json();
    if (!current) address = link(kind, { dc, name: saved.AccessorID ?? saved.ID });
    draft.learn(saved);
    setLabel(draft, saved);
    return fieldsOf(saved);
  }, overwrites);
  if (!draft.isAt(address)) move(draft, address);
  return `The ${kind} was saved.`;
}

/**
 * @param {Draft} draft
 * @param {string} list
 */
async function remove(draft, list) {
  const [{ dc, name: id }, kind] = [state.route.params, draft.form.noun];
  const { Name, Description, AccessorID } = draft.latest ?? {};
  const effect = kind === "token" ? "Requests with this token will be refused." : `Tokens lose the rights that this ${kind} gives them.`;
  const isInUse = AccessorID !== undefined && AccessorID === identity().AccessorID;
  const text = [
    `This deletes the ${kind} “`, h("bdi", {}, Name || Description || AccessorID), "”. ",
    isInUse && h("strong", {}, "You are signed in with this token, and will need another one to go on. "),
    `${effect} It cannot be undone.`,
  ];
  if ((await ask({ title: `Delete ${kind}`, text, confirm: "Delete", danger: true })) === null) return undefined;
  await write("DELETE", pathOf(kind, id), { dc });
  forget(draft);
  followWith(draft.address, link(list, { dc }));
  return `The ${kind} was deleted.`;
}

/**
 * Only the characters of a UUID pass, so that the address cannot lead to another endpoint.
 * @param {string} kind
 * @param {string} id
 */
const pathOf = (kind, id) => `acl/${kind}/${id.replace(/[^\da-f-]/gi, "_")}`;

/** @param {string} text */
function secret(text) {
  if (text === "<hidden>") return "Hidden: it needs acl:write.";
  const toggle = () => {
    showsSecret = !showsSecret;
    redraw();
  };
  return h("span", { class: "copyable" },
    showsSecret && h("code", {}, text),
    h("button", { type: "button", onclick: toggle }, showsSecret ? "Hide secret" : "Show secret"),
    h("button", { type: "button", onclick: () => copy(text, "the secret") }, "Copy secret"));
}

/** @param {AclObject} object */
function summary({ ID, AccessorID, SecretID, Local, ExpirationTime, Policies, Roles, TemplatedPolicies }) {
  return facts([
    ["ID", ID && copyable(ID)], ["AccessorID", AccessorID && copyable(AccessorID)], ["SecretID", SecretID && secret(SecretID)],
    ["Scope", AccessorID && (Local ? "local" : "global")], ["Expires", ExpirationTime],
    ["Policies", linksTo("policy", Policies)], ["Roles", linksTo("role", Roles)],
    ["Templated policies", TemplatedPolicies && identities({ TemplatedPolicies }).templates.join(", ")],
  ]);
}

/**
 * @param {Draft} draft
 * @param {string[]} definition Its name and label.
 */
function field(draft, [name, label]) {
  const oninput = (/** @type {{target: HTMLInputElement}} */ { target }) => draft.edit({ [name]: target.value });
  const disabled = draft.isSaving && FIXED.includes(name);
  const common = { name, value: draft.fields[name], oninput, disabled, spellcheck: "false", autocomplete: "off" };
  const scope = () => h("select", common, ["global", "local"].map(value => h("option", { value }, value)));
  const control = name === "rules" ? h("textarea", { ...common, rows: 14 }) : name === "scope" ? scope() : h("input", common);
  return h("label", { class: "field", key: name }, label, control);
}

/**
 * @param {string} kind
 * @param {string} list
 * @param {string[][]} definitions The names and labels of the fields.
 * @returns {import("../types.js").View}
 */
function objectView(kind, list, definitions) {
  /** @type {import("../drafts.js").Form<AclObject, Fields>} */
  const form = { noun: kind, blank: fieldsOf({}), fieldsOf, areEqual: Object.is, whyGone };
  return {
    section: "tokens",
    path: ({ name }) => name && pathOf(kind, name),
    mayBeAbsent: true,
    title: ({ name }) => (name ? `ACL ${kind}` : `New ACL ${kind}`),
    onData: object => currentDraft(form).learn(object),
    draw(_, { name: id }) {
      const draft = currentDraft(form);
      const { latest, stored, fields } = draft;
      if (latest || !id) setLabel(draft, latest ?? { Name: fields.name, Description: fields.description });
      if (id && !stored && !draft.isEdited() && !draft.isSaving) {
        return empty(`This ${kind} does not exist.${kind === "token" ? " It may have expired." : ""}`);
      }
      const shown = definitions.filter(([name]) => !stored || !FIXED.includes(name));
      /** @returns {[string, string][]} */
      const differences = () => shown.filter(([name]) => stored?.[name] !== fields[name])
        .map(([name, label]) => [`Their ${label.replace(/ \(.*/, "").toLowerCase()}`, stored?.[name] ?? ""]);
      return [
        latest && summary(latest),
        h("form", { onsubmit: submitter(() => save(draft)), key: "form" },
          conflictPanel(draft, differences, () => save(draft, true)),
          shown.map(definition => field(draft, definition)),
          formActions(draft, "Save",
            latest && h("button", { type: "button", key: "delete", class: "danger", onclick: () => perform(() => remove(draft, list)) }, "Delete"),
            h("a", { class: "button", href: link(list) }, `All ${list}`))),
      ];
    },
  };
}

const [NAME, DESCRIPTION] = [["name", "Name"], ["description", "Description"]];

export const token = objectView("token", "tokens", [
  DESCRIPTION, ["roles", "Roles (names, separated by spaces)"], ...LINKS, ["scope", "Scope"], ["ttl", "Expires after (1m to 24h; empty: never)"],
]);
export const policy = objectView("policy", "policies", [
  NAME, DESCRIPTION, ["rules", "Rules (HCL or JSON)"], ["datacenters", "Datacenters (separated by spaces; empty: all)"],
]);
export const role = objectView("role", "roles", [NAME, DESCRIPTION, ...LINKS]);
