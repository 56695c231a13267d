// The findings of `consul doctor`. An examination queries every member, so the page asks seldom, and keeps the result across views.

import { explain, get, hasStatus, isUnknownToken } from "../api.js";
import { failureVerdicts, serverStates } from "../cluster.js";
import { h } from "../dom.js";
import { clock, counted } from "../format.js";
import { sleep } from "../live.js";
import { redraw, state } from "../state.js";
import { badge, empty, more, nodeLink, section } from "../widgets.js";

const INTERVAL_MS = 120_000;
/** The interval while there are findings, and after the leader or the agent was lost or has returned. */
const SHORT_INTERVAL_MS = 30_000;
/** The pause before the examination that follows the loss or the return of a server. */
const PAUSE_MS = 3000;
/** The interval while the token lacks a right. A refused examination queries nobody. */
const REFUSED_INTERVAL_MS = 5000;
/** The agent answers within 10 s. */
const TIMEOUT_MS = 20_000;
const TICK_MS = 500;
const NAMES_SHOWN = 10;

/** @typedef {{code: string, severity: string, nodes: string[], message: string, remedy: string}} Finding */
/** @typedef {{status: string, findings: Finding[], unexamined: string[]}} Diagnosis */

/** @type {{at: Date, situation: string, servers?: string, diagnosis?: Diagnosis, failure?: string, isRefused?: boolean} | undefined} The last examination. */
let last;
/** @type {{controller: AbortController, failed: number} | undefined} The examination that is under way. */
let running;

addEventListener("account", () => {
  running?.controller.abort();
  [last, running] = [undefined, undefined];
});

const situation = () => (state.connection.state === "connecting" ? "live" : state.connection.state);
const ageMs = () => (last ? Date.now() - last.at.getTime() : Infinity);

/** Whether a server was lost or has returned since the last examination began. */
const haveServersChanged = () => [last?.servers, serverStates()].every(it => it !== undefined) && last?.servers !== serverStates();

function intervalMs() {
  if (haveServersChanged()) return PAUSE_MS;
  if (last?.isRefused) return REFUSED_INTERVAL_MS;
  return last?.situation === situation() && !last.diagnosis?.findings.length ? INTERVAL_MS : SHORT_INTERVAL_MS;
}

/** An agent examines only its own datacenter. */
const isExaminable = () => !state.route.params.dc || state.route.params.dc === state.agent.dc;

/** @param {unknown} error */
const isRefusal = error => hasStatus(error, 403) && !isUnknownToken(error) && error.message.startsWith("Permission denied");

/** @param {unknown} error */
function describe(error) {
  if (error instanceof DOMException && error.name === "TimeoutError") return "The agent did not answer in time.";
  return `${isRefusal(error) ? "It needs agent:read on this agent, and node:read on all nodes. " : ""}${explain(error)}`;
}

/**
 * Whether to begin the running examination anew. One that began before gossip declared a dead server failed waits 7 s for that server's
 * report, and a new one does not.
 */
const isOvertaken = () => running !== undefined && failureVerdicts() > running.failed;

async function examine() {
  if (running && !isOvertaken()) return;
  running?.controller.abort();
  // A page that has just opened knows no server yet, and must not take an old failure for a new one.
  running = { controller: new AbortController(), failed: serverStates() === undefined ? Infinity : failureVerdicts() };
  const [{ signal }, before, servers] = [running.controller, situation(), serverStates()];
  redraw();
  /** @type {{diagnosis?: Diagnosis, failure?: string, isRefused?: boolean}} */
  const result = await get("agent/doctor", {}, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) })
    .then(diagnosis => ({ diagnosis }), error => ({ failure: describe(error), isRefused: isRefusal(error) }));
  if (signal.aborted) return;
  // A page that has just opened may not have noticed the loss of the leader yet.
  const isLeaderless = before === "live" && result.diagnosis?.findings.some(({ code }) => code === "no_leader");
  [last, running] = [{ at: new Date(), situation: isLeaderless ? "no-leader" : before, servers: servers ?? serverStates(), ...result }, undefined];
  redraw();
}

/** @param {AbortSignal} signal Ends the schedule. An examination that has begun goes on, because the members answer it anyway. */
export async function examineRegularly(signal) {
  while (!signal.aborted) {
    if (last && isExaminable()) last.servers ??= serverStates();
    if (isExaminable() && (ageMs() >= intervalMs() || isOvertaken())) examine();
    await sleep(TICK_MS, signal);
  }
}

/** @param {string[]} names */
function nodeList(names) {
  const Items = names.slice(0, NAMES_SHOWN);
  return [...Items.map(nodeLink), more({ Total: names.length, Items })];
}

/** @param {Finding} finding */
function card({ code, severity, nodes, message, remedy }) {
  return h("li", { class: "card" },
    h("div", { class: "row" }, badge(severity), h("code", {}, code), nodeList(nodes)),
    h("p", {}, h("bdi", {}, message), " ", h("strong", {}, h("bdi", {}, remedy))));
}

/** Green needs an answer that is recent, and that no loss has overtaken. */
function result() {
  if (!last || ageMs() > INTERVAL_MS + TIMEOUT_MS) return empty("Examining the datacenter…");
  if (!last.diagnosis) return h("p", { class: "empty" }, badge("", "Not examined"), " ", last.failure);
  const { status, findings } = last.diagnosis;
  if (findings.length > 0) return h("ul", { class: "cards" }, findings.map(card));
  const isCurrent = status === "ok" && last.situation === situation() && !haveServersChanged();
  return h("p", { class: "empty" }, isCurrent ? badge("healthy", "No findings") : "The last examination found nothing, but the state has changed since.");
}

export function findings() {
  if (!isExaminable()) return section("Doctor", empty("An agent examines only its own datacenter. Open the web UI of an agent in this one."));
  const unexamined = last?.diagnosis?.unexamined ?? [];
  return section("Doctor", result(),
    h("div", { class: "row footnote", key: "footnote" },
      last && h("span", {}, `${last.diagnosis ? "Examined" : "Tried"} at ${clock(last.at)}.`),
      unexamined.length > 0 && [h("span", {}, `No report from ${counted(unexamined.length, "live agent")}:`), ...nodeList(unexamined)],
      h("button", { type: "button", onclick: examine, "aria-disabled": running && "true" }, running ? "Examining…" : "Examine again")));
}
