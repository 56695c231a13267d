// The Raft servers.

import { cluster, pollMembers, pollServers } from "../cluster.js";
import { h } from "../dom.js";
import { duration, number, parseDuration } from "../format.js";
import { state } from "../state.js";
import { badge, empty, facts, nodeLink, table } from "../widgets.js";

/** @typedef {import("../cluster.js").Server} Server */

/** @returns {[string, import("../dom.js").Child][]} The leader, the failure tolerance, and servers that have diverged. */
export function raftFacts() {
  const { state: how, leader: address } = state.connection;
  const leader = cluster.raft?.Servers.find(server => server.Address === address);
  const [voters, tolerance] = [cluster.raft?.Servers.filter(server => server.Voter).length ?? 0, cluster.raft?.FailureTolerance];
  if (how === "no-leader") return [["Leader", badge("critical", "none")], ["Failure tolerance", badge("critical", "no quorum")]];
  const diverged = cluster.raft?.Servers.filter(server => server.Diverged).map(server => server.Name).join(", ");
  /** @type {[string, import("../dom.js").Child][]} */
  const mismatch = diverged ? [["State check", [badge("critical", `diverged: ${diverged}`), " Run ", h("code", {}, "consul operator raft verify")]]] : [];
  return [
    ["Leader", leader ? nodeLink(leader.Name) : address || "unknown"],
    ["Failure tolerance", tolerance === undefined || how !== "live" ? (cluster.isDenied ? "unknown without operator:read" : "unknown")
      : badge(tolerance ? "healthy" : "warning", `${tolerance} of ${voters} ${voters === 1 ? "server" : "servers"} may fail`)],
    ...mismatch,
  ];
}

/**
 * @param {Server} server
 * @param {number} lastIndex That of the leader.
 */
function cells({ Name, Address, Leader, Voter, Healthy, Diverged, SerfStatus, LastContact, LastTerm, LastIndex }, lastIndex) {
  const gossip = SerfStatus ?? cluster.members?.get(Name);
  // A leader reports term 0 and index 0 for a server that has not answered it yet, such as the dead leader before it.
  const lag = !LastTerm || LastIndex === undefined ? undefined : Math.max(0, lastIndex - LastIndex);
  const contact = LastTerm === 0 || LastContact?.startsWith("-") ? "none with this leader" : LastContact && `${duration(parseDuration(LastContact))} ago`;
  return [
    nodeLink(Name),
    Leader ? h("strong", {}, "leader") : Voter ? "follower" : "non-voter",
    Healthy === undefined ? "unknown" : Diverged ? badge("critical", "diverged") : badge(Healthy ? "healthy" : "unhealthy"),
    gossip ? badge(gossip) : "unknown",
    h("code", {}, Address),
    LastTerm || "unknown",
    lag === undefined ? "unknown" : `${number(lag)} ${lag === 1 ? "entry" : "entries"}`,
    Leader ? "–" : contact ?? "unknown",
  ];
}

/** @type {import("../types.js").View} */
export const servers = {
  section: "servers",
  title: () => "Servers",
  start(signal) {
    pollServers(signal);
    pollMembers(signal);
  },
  draw() {
    if (!cluster.raft) return empty(cluster.failure || "Loading…");
    const { Servers, FailureTolerance } = cluster.raft;
    const lastIndex = Servers.find(server => server.Leader)?.LastIndex ?? 0;
    const head = ["Server", "Role", "Health", "Gossip", "Address", "Term", "Lag", "Last contact"];
    return [
      facts(raftFacts()),
      table(head, Servers, server => server.ID, server => cells(server, lastIndex)),
      h("p", { class: "soft" }, FailureTolerance === undefined
        ? "Only a leader knows health, term, lag and last contact. The list is the Raft configuration of the server that answered."
        : "Term is that of a server's last log entry. Lag and last contact are measured by the leader."),
    ];
  },
};
