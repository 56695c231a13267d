// The lists of ACL tokens, policies and roles.

import { h } from "../dom.js";
import { link } from "../route.js";
import { filters, paged, table } from "../widgets.js";

/**
 * A token, policy or role as the API has it.
 * @typedef {object} AclObject
 * @property {string} ID Of a policy or role.
 * @property {string} Name
 * @property {string} AccessorID Of a token.
 * @property {string} [SecretID]
 * @property {string} Description
 * @property {string} [Rules]
 * @property {string[] | null} [Datacenters]
 * @property {{ID: string, Name: string}[]} [Policies]
 * @property {{ID: string, Name: string}[]} [Roles]
 * @property {{ServiceName: string, Datacenters?: string[]}[]} [ServiceIdentities]
 * @property {{NodeName: string, Datacenter: string}[]} [NodeIdentities]
 * @property {{TemplateName: string, TemplateVariables?: {Name: string}}[]} [TemplatedPolicies]
 * @property {boolean} [Local]
 * @property {string} [CreateTime]
 * @property {string} [ExpirationTime]
 * @property {number} ModifyIndex
 */

const LIMIT = 50;
const LISTS = [["tokens", "Tokens"], ["policies", "Policies"], ["roles", "Roles"]];

/** @param {Partial<AclObject>} object Its identities, written as on the command line. */
export const identities = ({ ServiceIdentities = [], NodeIdentities = [], TemplatedPolicies = [] }) => ({
  services: ServiceIdentities.map(({ ServiceName, Datacenters }) => (Datacenters ? `${ServiceName}:${Datacenters.join(",")}` : ServiceName)),
  nodes: NodeIdentities.map(({ NodeName, Datacenter }) => `${NodeName}:${Datacenter}`),
  templates: TemplatedPolicies.map(({ TemplateName, TemplateVariables }) => `${TemplateName} ${TemplateVariables?.Name ?? ""}`.trim()),
});

/** @typedef {{text: string, href?: string}} Chip */

/**
 * @param {AclObject} object
 * @returns {Chip[] | string}
 */
function links(object) {
  const to = (/** @type {string} */ view, /** @type {AclObject["Policies"]} */ targets = []) =>
    targets.map(({ ID, Name }) => ({ text: `${view} ${Name}`, href: link(view, { name: ID }) }));
  const { services, nodes, templates } = identities(object);
  const plain = [...services.map(text => `service ${text}`), ...nodes.map(text => `node ${text}`), ...templates];
  const all = [...to("policy", object.Policies), ...to("role", object.Roles), ...plain.map(text => ({ text }))];
  return all.length > 0 ? all : "none";
}

/** @param {Chip[] | string} cell */
const drawCell = cell =>
  (typeof cell === "string" ? cell : h("span", { class: "chips" }, cell.map(({ text, href }) => h(href ? "a" : "span", { class: "tag", href }, text))));

/**
 * @param {"policy" | "role"} view
 * @param {AclObject["Policies"]} targets
 */
export const linksTo = (view, targets = []) =>
  targets.length > 0 && h("span", { class: "chips" }, targets.map(({ ID, Name }) => h("a", { href: link(view, { name: ID }) }, Name)));

/** @param {Chip[] | string} cell */
const cellText = cell => (typeof cell === "string" ? cell : cell.map(({ text }) => text).join(" "));

/**
 * @param {string} kind
 * @param {string} list
 * @param {string[]} head
 * @param {(row: AclObject) => (Chip[] | string)[]} cells Those after the name and the description.
 * @returns {import("../types.js").View}
 */
function listView(kind, list, head, cells) {
  const id = (/** @type {AclObject} */ row) => row.AccessorID ?? row.ID;
  const line = (/** @type {AclObject} */ row) =>
    [h("a", { href: link(kind, { name: id(row) }) }, row.Name ?? h("code", {}, id(row))), h("bdi", {}, row.Description), ...cells(row).map(drawCell)];
  return {
    section: "tokens",
    path: () => `acl/${list}`,
    title: () => `ACL ${list}`,
    /** @param {AclObject[]} all */
    draw: (all, { search = "", offset }) => {
      const words = (/** @type {AclObject} */ row) => [id(row), row.Name, row.Description, ...cells(row).map(cellText)].join(" ").toLowerCase();
      const rows = search ? all.filter(row => words(row).includes(search.trim().toLowerCase())) : all;
      const Offset = Math.max(0, Math.min(Math.trunc(Number(offset)) || 0, rows.length - 1));
      return [
        h("div", { class: "actions", key: "actions" },
          LISTS.map(([view, text]) => h("a", { class: "button", href: link(view), "aria-current": view === list && "page" }, text)),
          h("a", { class: "button primary", href: link(kind) }, `New ${kind}`)),
        filters(`Search ${list}`),
        paged({ Matching: rows.length, Offset, Limit: LIMIT, Rows: rows.slice(Offset, Offset + LIMIT) }, `There are no ${list}.`,
          page => table(head, page, id, line)),
      ];
    },
  };
}

export const tokens = listView("token", "tokens", ["AccessorID", "Description", "Links", "Scope", "Expires"],
  row => [links(row), row.Local ? "local" : "global", row.ExpirationTime?.replace(/T(.{8}).*/, " $1 UTC") ?? "never"]);
export const policies = listView("policy", "policies", ["Policy", "Description", "Datacenters"], row => [row.Datacenters?.join(", ") ?? "all"]);
export const roles = listView("role", "roles", ["Role", "Description", "Links"], row => [links(row)]);
