// Instances with their checks, as a service and a node list them.

import { h } from "../dom.js";
import { hostAndPort } from "../format.js";
import { maintenanceButton } from "../maintenance.js";
import { badge, filters, metadata, more, nodeLink, paged, serviceLink, tagList } from "../widgets.js";

/** Longer text is folded. */
const INLINE_CHARS = 200;

/**
 * The output and the notes of a check.
 * @param {import("../types.js").Check} check
 */
export function output({ Output, Notes }) {
  const text = [Notes, Output.trimEnd()].filter(Boolean).join("\n");
  const lines = text.split("\n");
  if (text.length <= INLINE_CHARS && lines.length <= 3) return text && h("code", { class: "lines" }, text);
  return h("details", {}, h("summary", {}, h("code", {}, `${lines[0].slice(0, INLINE_CHARS / 2)}…`)), h("code", { class: "lines" }, text));
}

/** @param {import("../types.js").Some<import("../types.js").Check>} checks */
export function checkList(checks) {
  if (!checks.Total) return h("p", { class: "soft" }, "No checks.");
  const item = (/** @type {import("../types.js").Check} */ check) =>
    h("li", { key: check.ID }, badge(check.Status), h("bdi", {}, check.Name || check.ID), h("div", {}, output(check)));
  return [h("ul", { class: "checks" }, checks.Items.map(item)), more(checks)];
}

/**
 * @param {import("../types.js").Instance} instance
 * @param {boolean} isOnNodePage
 */
function card({ ID, Service, Node, Address, Port, Tags, Meta, Status, Gossip, Checks }, isOnNodePage) {
  return h("li", { class: "card", key: JSON.stringify([Node, ID]) },
    h("div", { class: "row" },
      badge(Status),
      h("strong", {}, isOnNodePage ? serviceLink(Service) : nodeLink(Node)),
      h("code", {}, hostAndPort(Address, Port)),
      ID !== Service && h("span", { class: "soft" }, "ID ", h("bdi", {}, ID)),
      tagList(Tags),
      maintenanceButton({ node: Node, gossip: Gossip, serviceId: ID }, Checks.Items)),
    metadata(Meta),
    checkList(Checks));
}

/**
 * @param {import("../types.js").Instances} instances
 * @param {boolean} isOnNodePage
 */
export function instanceList({ Tags, Page }, isOnNodePage) {
  const none = isOnNodePage ? "This node has no services." : "No instance of this service is registered.";
  return [
    filters("Search instances", { status: true, tags: Tags.Items }),
    paged(Page, none, rows => h("ul", { class: "cards" }, rows.map(row => card(row, isOnNodePage)))),
  ];
}
