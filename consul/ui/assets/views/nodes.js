// All nodes, and one node.

import { cluster, pollMembers, readMembers } from "../cluster.js";
import { h } from "../dom.js";
import { counted, duration } from "../format.js";
import { maintenanceButton } from "../maintenance.js";
import { link } from "../route.js";
import { state } from "../state.js";
import { badge, empty, facts, failures, filters, metadata, more, nodeLink, nothing, paged, passing, section, table, total } from "../widgets.js";
import { checkList, instanceList } from "./instances.js";
import { sessionTable } from "./sessions.js";

/** @typedef {import("../types.js").CatalogNode} CatalogNode */
/** @typedef {{Nodes: number, Min: number, Median: number, Max: number, Nearest: {Node: string, Time: number}[]}} RoundTrips */

/**
 * @typedef {object} Details
 * @property {string} ID
 * @property {Record<string, string>} Meta
 * @property {import("../types.js").Some<import("../types.js").Check>} Checks
 * @property {import("../types.js").Instances} Services
 * @property {import("../types.js").Some<import("../types.js").Session>} Sessions
 * @property {RoundTrips | null} RoundTrips
 */

/**
 * The catalog's word, or that of gossip itself while the catalog stands still.
 * @param {CatalogNode} node
 */
function gossip({ Name, Gossip }) {
  const status = cluster.members?.get(Name) ?? Gossip;
  return badge(status, status === "external" ? "no agent" : status);
}

/** @type {import("../types.js").View["onData"]} Once it has read the members, they must not fall behind the catalog. */
const refreshMembers = (_, signal) => void (cluster.members && readMembers(signal));

/** @type {import("../types.js").View} */
export const nodes = {
  section: "nodes",
  summary: "nodes",
  needs: () => [["node"], ["service"]],
  title: () => "Nodes",
  start: pollMembers,
  onData: refreshMembers,
  /** @param {{Page: import("../types.js").Page<CatalogNode>}} data */
  draw: ({ Page }) => [
    filters("Search names, addresses and metadata", { status: true }),
    paged(Page, "No node is registered.", rows =>
      table(["Node", "Node checks", "Gossip", "Address", "Instances"], rows, row => row.Name, row => [
        nodeLink(row.Name),
        badge(row.Status),
        gossip(row),
        h("code", {}, row.Address),
        total(row.Instances) ? h("span", { class: "chips" }, passing(row.Instances), failures(row.Instances)) : state.hiding ? "none visible" : "none",
      ])),
  ],
};

/** @param {RoundTrips | null} times */
function roundTrips(times) {
  if (!times) return empty("No estimate yet: it needs the network coordinates of this node and of another one.");
  const ms = (/** @type {number} */ nanoseconds) => duration(nanoseconds / 1e6);
  return [
    h("p", { class: "soft" }, `Estimated from network coordinates, to ${counted(times.Nodes, "node")}.`),
    facts([["Minimum", ms(times.Min)], ["Median", ms(times.Median)], ["Maximum", ms(times.Max)]]),
    table(["Nearest nodes", "Round trip"], times.Nearest, row => row.Node, row => [nodeLink(row.Node), ms(row.Time)]),
  ];
}

/** @type {import("../types.js").View} */
export const node = {
  section: "nodes",
  summary: "node",
  needs: ({ name }) => [["node", name], ["service"], ["session", name]],
  limit: 20,
  title: ({ name }) => name ?? "Node",
  breadcrumbs: () => h("p", { class: "crumbs" }, h("a", { href: link("nodes") }, "Nodes")),
  start: pollMembers,
  onData: refreshMembers,
  /** @param {(CatalogNode & Details) | null} data */
  draw(data) {
    if (!data) return nothing("This node is not registered.");
    return [
      facts([
        ["Gossip", gossip(data)],
        ["Address", h("code", {}, data.Address)],
        ["ID", data.ID && h("code", {}, data.ID)],
        ["Metadata", metadata(data.Meta)],
        ["Maintenance", maintenanceButton({ node: data.Name, gossip: data.Gossip }, data.Checks.Items)],
      ]),
      section("Node checks", checkList(data.Checks)),
      section("Services", instanceList(data.Services, true)),
      section("Sessions", data.Sessions.Total ? sessionTable(data.Sessions.Items) : nothing("This node has no sessions."), more(data.Sessions)),
      section("Round-trip times", roundTrips(data.RoundTrips)),
    ];
  },
};
