// What is failing now, the state of the cluster, and what has changed lately.

import { get } from "../api.js";
import { cluster, followMembers, pollMembers, pollServers, readMembers } from "../cluster.js";
import { h } from "../dom.js";
import { clock, counted, number } from "../format.js";
import { link } from "../route.js";
import { redraw, state } from "../state.js";
import { badge, empty, facts, failures, more, nodeLink, nothing, paged, passing, section, serviceLink, table } from "../widgets.js";
import { examineRegularly, findings } from "./findings.js";
import { output } from "./instances.js";
import { raftFacts } from "./servers.js";

const CHANGES_SHOWN = 15;

/** @typedef {{UnixMs: number, Index: number, Kind: string, Node: string, Service: string, Check: string, CheckID: string, From: string, To: string}} Change */

/**
 * @typedef {object} Overview
 * @property {number} Services
 * @property {import("../types.js").Some<import("../types.js").Service>} FailingServices
 * @property {import("../types.js").Counts} Instances
 * @property {Record<string, number>} Members
 * @property {import("../types.js").Page<import("../types.js").Check & {Node: string, Service: string}>} Page
 */

/** @type {Change[] | undefined} */
let changes;
/** The catalog's members when gossip was last read. */
let membersRead = "";

/** @param {Overview} data */
function failing({ FailingServices, Members, Page }) {
  if (!Page.Matching) {
    if (Object.keys(Members).length === 0) return empty("No node is visible, so the state of the checks is unknown.");
    if (state.hiding) return empty("No visible check is failing, but ACLs may hide others.");
    if (!["live", "connecting"].includes(state.connection.state)) return empty("No check was failing at the last update.");
    return h("p", { class: "empty" }, badge("passing", "Every check is passing"));
  }
  const tile = (/** @type {import("../types.js").Service} */ { Name, Status, Instances }) =>
    h("li", { key: Name }, h("strong", {}, serviceLink(Name)), badge(Status, passing(Instances)));
  return [
    FailingServices.Total > 0 && h("ul", { class: "tiles" }, FailingServices.Items.map(tile),
      more(FailingServices) && h("li", { key: "" }, h("a", { href: link("services") }, more(FailingServices)))),
    paged(Page, "", rows =>
      table(["Check", "Status", "Node", "Service", "Output"], rows, row => JSON.stringify([row.Node, row.ID]), row => [
        h("bdi", {}, row.Name || row.ID), badge(row.Status), nodeLink(row.Node), row.Service ? serviceLink(row.Service) : "whole node", output(row),
      ])),
  ];
}

/**
 * Gossip also knows who has left. For another datacenter, the catalog tells.
 * @param {Overview["Members"]} ofCatalog
 */
function members({ external, ...ofCatalog }) {
  const counts = new Map(cluster.members ? [] : Object.entries(ofCatalog));
  for (const status of cluster.members?.values() ?? []) counts.set(status, (counts.get(status) ?? 0) + 1);
  const badges = [...counts].sort().map(([status, count]) => badge(status, `${number(count)} ${status}`));
  if (badges.length === 0 && !external) return "none";
  return h("span", { class: "chips" }, badges, external > 0 && badge("", `${number(external)} without an agent`));
}

/** @param {Change} change */
function what({ Kind, Check, CheckID, From, To }) {
  if (Kind !== "check") return Kind.replace("_", " ");
  if (/^_(node_maintenance$|service_maintenance:)/.test(CheckID)) return badge("maintenance", To ? "maintenance started" : "maintenance ended");
  return h("span", { class: "chips" }, To ? badge(To) : "removed:", h("bdi", {}, Check || CheckID), From && h("span", { class: "soft" }, `was ${From}`));
}

function recent() {
  if (!changes?.length) return changes ? nothing("Nothing has changed since the answering server started.") : empty("Loading…");
  return table(["Time", "Change", "Node", "Service"], changes.slice(0, CHANGES_SHOWN), change => JSON.stringify(change), change => {
    const date = new Date(change.UnixMs);
    return [h("time", { datetime: date.toISOString() }, clock(date)), what(change), nodeLink(change.Node), change.Service && serviceLink(change.Service)];
  });
}

/** @type {import("../types.js").View} */
export const overview = {
  section: "overview",
  summary: "overview",
  needs: () => [["node"], ["service"]],
  limit: 10,
  title: () => "Overview",
  start(signal) {
    [changes, membersRead] = [undefined, ""];
    examineRegularly(signal);
    pollServers(signal);
    pollMembers(signal);
  },
  /** @param {Overview} data */
  async onData({ Members }, signal) {
    if (membersRead !== JSON.stringify(Members)) (membersRead ? followMembers : readMembers)(signal);
    membersRead = JSON.stringify(Members);
    // After a failure the list stays as it is, until the next change.
    const next = await get("internal/ui/changes", { dc: state.route.params.dc }, { signal }).catch(() => changes);
    if (signal.aborted) return;
    changes = next;
    redraw();
  },
  lead: findings,
  /** @param {Overview} data */
  draw: data => [
    section("Failing now", failing(data)),
    section("Cluster", facts([
      ...raftFacts(),
      [state.hiding ? "Visible members" : "Members", members(data.Members)],
      [`Instances of ${counted(data.Services, state.hiding ? "visible service" : "service")}`, h("span", { class: "chips" }, passing(data.Instances), failures(data.Instances))],
    ])),
    section("Recent changes", recent()),
  ],
};
