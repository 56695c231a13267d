// Follows an endpoint with blocking queries.

import { request } from "./api.js";

/** The least time between two queries, which bounds what a busy cluster costs. */
const INTERVAL_MS = 400;
const RETRY_MS = 1000;
/** Below the 60 s after which proxies commonly give up. */
const WAIT_S = 50;
/** The wait while ACLs hide rows. A change of rights wakes no blocking query. */
const SHORT_WAIT_S = 3;

/**
 * Resolves after this time, or at once when `signal` aborts.
 * @param {number} ms
 * @param {AbortSignal} signal
 * @returns {Promise<void>}
 */
export function sleep(ms, signal) {
  return new Promise(resolve => {
    const end = () => {
      clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    };
    const timer = setTimeout(end, signal.aborted ? 0 : ms);
    signal.addEventListener("abort", end);
  });
}

/**
 * Reads are stale, so that there is something to see without a leader. Every reply is passed on, whatever its index: after a restore or a
 * change of rights, an equal or lower index can come with other data.
 * @param {string} path
 * @param {import("./api.js").Params} params
 * @param {AbortSignal} signal Ends it.
 * @param {(data: any, ageMs: number, isFiltered: boolean) => Promise<boolean>} onData `ageMs`: since the answering server heard from a leader.
 *   Resolves to whether ACLs hide rows.
 * @param {(error: unknown) => unknown} onError
 */
export async function follow(path, params, signal, onData, onError) {
  let [index, isHiding] = ["", false];
  while (!signal.aborted) {
    const began = performance.now();
    try {
      const limited = AbortSignal.any([signal, AbortSignal.timeout((WAIT_S + 15) * 1000)]);
      const query = { ...params, stale: "1", index, wait: index && `${isHiding ? SHORT_WAIT_S : WAIT_S}s` };
      const response = await request("GET", path, query, { signal: limited });
      const data = await response.json();
      if (signal.aborted) return;
      const next = response.headers.get("X-Consul-Index") ?? "";
      const isFiltered = response.headers.has("X-Consul-Results-Filtered-By-ACLs");
      isHiding = await onData(data, Number(response.headers.get("X-Consul-LastContact")), isFiltered);
      const wasFirst = !index && next;
      index = Number(next) < Number(index) ? "" : next;
      if (!wasFirst) await sleep(INTERVAL_MS - (performance.now() - began), signal);
    } catch (error) {
      if (signal.aborted) return;
      // The servers may have been rebuilt meanwhile, and would hold a query with the old index until it times out.
      index = "";
      onError(error);
      await sleep(RETRY_MS, signal);
    }
  }
}
