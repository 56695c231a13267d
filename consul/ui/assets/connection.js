// Watches the agent and the leader. A blocking query cannot: it looks the same whether nothing changes or nobody answers.

import { ApiError, explain, get, request } from "./api.js";
import { sleep } from "./live.js";

/** Together they stay below the 3 s within which a loss must show. */
const INTERVAL_MS = 700;
const TIMEOUT_MS = 1500;

/**
 * @typedef {object} Connection
 * @property {"connecting" | "live" | "no-leader" | "no-servers" | "no-agent"} state
 * @property {string} leader Its address; empty without one.
 * @property {string} detail
 */

/**
 * Whether the agent itself answers. It does so without its servers.
 * @param {AbortSignal} signal
 */
async function agentAnswers(signal) {
  try {
    await request("OPTIONS", "status/leader", {}, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS / 3)]) });
    return true;
  } catch (error) {
    // A proxy answers for an agent that is gone with 502 to 504.
    return error instanceof ApiError && error.status < 502;
  }
}

/**
 * Empty for another datacenter, of which the agent does not know that.
 * @param {string} dc
 * @param {AbortSignal} signal
 * @returns {Promise<string>}
 */
async function whyServersWait(dc, signal) {
  const options = { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]), accept: 429 };
  const report = await get("status/ready", { dc }, options).catch(() => undefined);
  return report?.Waiting.length ? `The ${report.Waiting[0]} –` : "";
}

/**
 * @param {string} dc
 * @param {AbortSignal} signal
 * @returns {Promise<Connection>}
 */
async function probe(dc, signal) {
  try {
    const leader = await get("status/leader", { dc }, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) });
    return { state: leader ? "live" : "no-leader", leader, detail: leader ? "" : await whyServersWait(dc, signal) };
  } catch (error) {
    const state = (await agentAnswers(signal)) ? "no-servers" : "no-agent";
    return { state, leader: "", detail: state === "no-servers" && error instanceof ApiError ? explain(error) : "" };
  }
}

/**
 * @param {string} dc
 * @param {AbortSignal} signal Ends it.
 * @param {(connection: Connection) => void} onProbe
 */
export async function watchConnection(dc, signal, onProbe) {
  while (!signal.aborted) {
    const connection = await probe(dc, signal);
    if (!signal.aborted) onProbe(connection);
    await sleep(INTERVAL_MS, signal);
  }
}
