// The times at which instances of a service were out of discovery, as `consul health -since` lists them.

import { explain, get, hasStatus, isSafePath } from "../api.js";
import { h } from "../dom.js";
import { clock, counted, shellWord } from "../format.js";
import { sleep } from "../live.js";
import { redraw, state } from "../state.js";
import { badge, empty, nodeLink, nothing, section, table } from "../widgets.js";

const HOURS = 24;
const ROWS_SHOWN = 50;
/** The least time between two requests, which bounds what a flapping service costs. */
const PAUSE_MS = 1000;
/** The interval while an outage lasts, so that its duration grows, and after a failure. */
const INTERVAL_MS = 5000;
const TIMEOUT_MS = 15_000;

/**
 * @typedef {object} Outage
 * @property {string} Node
 * @property {string} ServiceID
 * @property {string | null} Start null if it began before the server's knowledge.
 * @property {string | null} End null while it lasts.
 * @property {number} Seconds
 * @property {string} Why
 */

/**
 * @typedef {object} Past
 * @property {string} KnownSince
 * @property {string} KnownSinceReason
 * @property {{IncompleteUntil: string | null}[]} [Services] The time is set if the server has dropped changes of a flapping instance.
 * @property {{Node: string, ServiceID: string, Status: string}[]} Instances
 * @property {Outage[]} Outages Oldest first.
 */

/** @type {{past?: Past, failure?: string}} Empty before the first answer, and with agents or servers of an older release. */
let last = {};
let isDue = false;

/** The endpoint cannot block, so it is read again whenever the service's instances change. */
export const refreshOutages = () => void (isDue = true);

/** @param {AbortSignal} signal */
export async function followOutages(signal) {
  const { dc, name = "" } = state.route.params;
  const service = encodeURIComponent(name);
  [last, isDue] = [{}, true];
  if (!isSafePath(service)) return;
  let againAt = Infinity;
  while (!signal.aborted) {
    if (isDue || performance.now() >= againAt) {
      isDue = false;
      const limited = AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]);
      /** @type {typeof last} */
      const next = await get(`uwasa/health/${service}`, { dc, since: `${HOURS}h`, stale: "1" }, { signal: limited })
        .then(past => ({ past }), error => (hasStatus(error, 404) || hasStatus(error, 501) ? {} : { past: last.past, failure: explain(error) }));
      if (signal.aborted) return;
      last = next;
      againAt = next.failure || next.past?.Outages.some(({ End }) => !End) ? performance.now() + INTERVAL_MS : Infinity;
      redraw();
    }
    await sleep(PAUSE_MS, signal);
  }
}

/**
 * Such as "6 s", "2 min 5 s" or "3 h 20 min".
 * @param {number} seconds
 */
function span(seconds) {
  const whole = Math.floor(seconds);
  if (whole < 60) return whole < 1 ? "under 1 s" : `${whole} s`;
  return whole < 3600 ? `${Math.floor(whole / 60)} min ${whole % 60} s` : `${Math.floor(whole / 3600)} h ${Math.floor(whole / 60) % 60} min`;
}

/**
 * Spells out the characters that could reorder or hide the words around them, as `consul health` does.
 * @param {string} text
 */
const escaped = text => text.replace(/[^\P{Cc}\n\t]|\p{Bidi_Control}/gu, found => `\\u${found.charCodeAt(0).toString(16).padStart(4, "0")}`);

/** @param {string} time */
const moment = time => h("time", { datetime: time }, clock(new Date(time)));

/**
 * @param {Past} past
 * @param {string} name
 */
function rows({ KnownSince, Instances, Outages }, name) {
  if (Outages.length === 0) return nothing("No instance is known to have been out of DNS.");
  // The outage of a deregistered instance never ends, but is no alarm: deployments leave many of them.
  const gone = new Set(Instances.filter(({ Status }) => Status === "deregistered").map(({ Node, ServiceID }) => JSON.stringify([Node, ServiceID])));
  const isAcute = (/** @type {Outage} */ { Node, ServiceID, End }) => !End && !gone.has(JSON.stringify([Node, ServiceID]));
  const newest = [...Outages].reverse();
  const shown = [...newest.filter(isAcute), ...newest.filter(row => !isAcute(row))].slice(0, ROWS_SHOWN);
  const command = ["consul", "health", `-since=${HOURS}h`, state.route.params.dc && `-datacenter=${state.route.params.dc}`, name];
  return [
    table(["Node", "Out of DNS", "For", "Why"], shown, row => JSON.stringify([row.Node, row.ServiceID, row.Start]), row => [
      h("span", { class: "chips" }, nodeLink(row.Node), row.ServiceID !== name && h("span", { class: "soft" }, "ID ", h("bdi", {}, row.ServiceID))),
      row.Start ? moment(row.Start) : h("span", {}, "before ", moment(KnownSince)),
      h("span", { class: "chips" }, `${row.Start ? "" : "at least "}${span(row.Seconds)}`, !row.End && badge(isAcute(row) ? "critical" : "", "still out")),
      h("code", { class: "lines" }, escaped(row.Why)),
    ]),
    Outages.length > shown.length && h("p", { class: "footnote", key: "more" },
      "To see all ", counted(Outages.length, "outage"), ", run ", h("code", {}, command.filter(Boolean).map(shellWord).join(" "))),
  ];
}

/** @param {string} name That of the service. */
export function outages(name) {
  const { past, failure } = last;
  if (!past && !failure) return false;
  const incompleteUntil = past?.Services?.[0]?.IncompleteUntil;
  return section(`Outages in the last ${HOURS} hours`,
    failure && empty(`${past ? "The list may be out of date" : "The list cannot be read"}: ${failure}`),
    past && rows(past, name),
    past && h("p", { class: "footnote", key: "since" }, "Known since ", moment(past.KnownSince), ", ", h("bdi", {}, past.KnownSinceReason), ".",
      incompleteUntil && [" Some outages of a flapping instance before ", moment(incompleteUntil), " are missing."]));
}
