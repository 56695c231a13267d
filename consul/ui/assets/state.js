// What all views share, and how they ask for a redraw.

import { currentRoute } from "./route.js";

/** @typedef {{node: string, dc: string, domain: string}} AgentInfo `node` is empty without the right to read it. */

/** An error stays until the next action, but a success soon stops being true. */
const SUCCESS_MS = 8000;

export const state = {
  route: currentRoute(),
  /** @type {AgentInfo} The agent that serves the page; empty until it has answered. */
  agent: { node: "", dc: "", domain: "consul" },
  /** @type {string[]} */
  datacenters: [],
  /** @type {import("./connection.js").Connection} */
  connection: { state: "connecting", leader: "", detail: "" },
  /** When the data on the page was last known to be current; 0: never. */
  currentAt: 0,
  /** @type {{text: string, isError: boolean} | null} The result of the last action. */
  notice: null,
  /** How many changes have been sent, and are not answered yet. */
  pendingWrites: 0,
  /** @type {{isFiltered: boolean, missing: import("./types.js").Right[]} | null} Set if ACLs may hide rows of the view. */
  hiding: null,
};

export const redraw = () => void dispatchEvent(new Event("redraw"));

/**
 * @param {string} text
 * @param {boolean} [isError]
 */
export function notify(text, isError = false) {
  const notice = { text, isError };
  state.notice = notice;
  redraw();
  if (isError) return;
  setTimeout(() => {
    if (state.notice === notice) state.notice = null;
    redraw();
  }, SUCCESS_MS);
}

/** The datacenter that the page shows. */
export const datacenter = () => state.route.params.dc || state.agent.dc;

export const isOwnDatacenter = () => datacenter() === state.agent.dc;
