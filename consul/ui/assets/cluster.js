// The servers and the gossip members. Their endpoints cannot block, so they are polled, and only while a view shows them.

import { explain, get, hasStatus } from "./api.js";
import { sleep } from "./live.js";
import { redraw, state } from "./state.js";

const INTERVAL_MS = 2000;
/** The page's agent may hear of a failure this much later than the catalog. */
const GOSSIP_DELAY_MS = 10_000;
const MEMBER_STATUSES = ["unknown", "alive", "leaving", "left", "failed"];

/**
 * @typedef {object} Server Only the leader knows the optional fields.
 * @property {string} ID
 * @property {string} Name
 * @property {string} Address
 * @property {boolean} Leader
 * @property {boolean} Voter
 * @property {boolean} [Healthy]
 * @property {boolean} [Diverged]
 * @property {string} [SerfStatus]
 * @property {string} [LastContact]
 * @property {number} [LastTerm]
 * @property {number} [LastIndex]
 */

export const cluster = {
  /** @type {{Servers: Server[], FailureTolerance?: number} | undefined} */
  raft: undefined,
  failure: "",
  isDenied: false,
  /** @type {Map<string, string> | undefined} The gossip status of each member, as the page's agent sees it. */
  members: undefined,
};

/** Until this time the members are read again. */
let membersDueUntil = 0;

/** A text that changes when a server is lost or returns; undefined while the servers are unknown. */
export const serverStates = () => cluster.raft?.Servers.map(({ Name, SerfStatus, Healthy }) => [Name, SerfStatus, Healthy]).join(" ");

/** Counts the verdicts that a server has failed: those of the leader, and those of the page's agent, which can come seconds apart. */
export function failureVerdicts() {
  const statuses = cluster.raft?.Servers.flatMap(({ Name, SerfStatus }) => [SerfStatus, cluster.members?.get(Name)]);
  return statuses?.filter(status => status === "failed").length ?? 0;
}

/**
 * Reads the members now, and again until gossip has had time to agree with the catalog.
 * @param {AbortSignal} signal
 */
export function followMembers(signal) {
  membersDueUntil = Date.now() + GOSSIP_DELAY_MS;
  readMembers(signal);
}

/**
 * @param {string} dc
 * @param {AbortSignal} signal
 */
async function readServers(dc, signal) {
  const limited = () => ({ signal: AbortSignal.any([signal, AbortSignal.timeout(INTERVAL_MS)]), accept: 429 });
  if (state.connection.state !== "no-leader") {
    const health = await get("operator/autopilot/health", { dc }, limited()).catch(() => undefined);
    if (health) return health;
  }
  const { Servers } = await get("operator/raft/configuration", { dc, stale: "1" }, limited());
  return { Servers: Servers.map((/** @type {Server & {Node: string}} */ server) => ({ ...server, Name: server.Node })) };
}

/**
 * Members are known only for the own datacenter.
 * @param {AbortSignal} signal
 */
export async function readMembers(signal) {
  const { dc } = state.route.params;
  if (dc && dc !== state.agent.dc) return;
  /** @type {{Name: string, Status: number}[] | undefined} */
  const members = await get("agent/members", {}, { signal }).catch(() => undefined);
  if (!members || signal.aborted) return;
  cluster.members = new Map(members.map(({ Name, Status }) => [Name, MEMBER_STATUSES[Status] ?? "unknown"]));
  redraw();
}

/**
 * Reads the members shortly after a change, and without a leader: then the catalog stands still, and only gossip says who has failed.
 * @param {AbortSignal} signal
 */
export async function pollMembers(signal) {
  cluster.members = undefined;
  while (!signal.aborted) {
    await sleep(INTERVAL_MS, signal);
    if (Date.now() < membersDueUntil || ["no-leader", "no-servers"].includes(state.connection.state)) await readMembers(signal);
  }
}

/** @param {AbortSignal} signal */
export async function pollServers(signal) {
  [cluster.raft, cluster.failure, cluster.isDenied] = [undefined, "", false];
  while (!signal.aborted) {
    const result = await readServers(state.route.params.dc, signal).then(raft => ({ raft, failure: "", isDenied: false }), error => {
      const isDenied = hasStatus(error, 403);
      return { raft: isDenied ? undefined : cluster.raft, failure: explain(error), isDenied };
    });
    if (signal.aborted) return;
    Object.assign(cluster, result);
    redraw();
    await sleep(INTERVAL_MS, signal);
  }
}
