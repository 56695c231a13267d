// Changes: sends them with the write token, asks for that when the agent wants one, and reports what came of them.

import { ApiError, explain, request } from "./api.js";
import { aclToken, isSignedIn, keepWriteToken, writeToken } from "./credentials.js";
import { ask } from "./dialog.js";
import { addressOf } from "./route.js";
import { notify, redraw, state } from "./state.js";

const TIMEOUT_MS = 15_000;

/** @type {Set<string>} The subjects of the actions that are under way. */
const busy = new Set();

/** @param {Promise<Response>} response */
async function showingProgress(response) {
  state.pendingWrites += 1;
  redraw();
  try {
    return await response;
  } finally {
    state.pendingWrites -= 1;
    redraw();
  }
}

/**
 * @param {string} method
 * @param {string} path
 * @param {import("./api.js").Params} params
 * @param {{body?: BodyInit, accept?: number}} [options]
 * @returns {Promise<Response>}
 */
export async function write(method, path, params, options = {}) {
  try {
    const token = aclToken() ?? writeToken() ?? "";
    return await showingProgress(request(method, path, params, { ...options, token, signal: AbortSignal.timeout(TIMEOUT_MS) }));
  } catch (error) {
    if (!(error instanceof ApiError)) throw new Error("The agent did not answer. The change may or may not have been made.", { cause: error });
    // The proxy may have passed the request on before it gave up.
    if (error.isFromProxy && error.status >= 500) throw new Error(`${error.message} The change may or may not have been made.`, { cause: error });
    if (error.status !== 403 || !error.message.includes("write_token") || isSignedIn()) throw error;
    const text = "Changes through this agent need its write token. It is kept until you close this tab.";
    const token = await ask({ title: "Write token", text, field: "Token", secret: true, confirm: "Continue" });
    if (token === null) throw error;
    if (/[^ -~]/.test(token)) throw new Error("A token has only printable ASCII characters.", { cause: error });
    keepWriteToken(token);
    return write(method, path, params, options);
  }
}

/**
 * Reads from the leader what a change is about to replace.
 * @param {string} path
 * @param {import("./api.js").Params} params
 * @returns {Promise<any>} null if it does not exist.
 */
export async function readBeforeWrite(path, params) {
  try {
    return await (await showingProgress(request("GET", path, params, { signal: AbortSignal.timeout(TIMEOUT_MS) }))).json();
  } catch (error) {
    if (!(error instanceof ApiError)) throw new Error("The agent did not answer. Nothing was saved.", { cause: error });
    if (error.isFromProxy) throw new Error(`${error.message} Nothing was saved.`, { cause: error });
    if (error.status === 404) return null;
    throw error;
  }
}

/**
 * Shows the result of an action. An action that has ended meanwhile keeps its text, so that a success never hides an error.
 * @param {string} text
 * @param {boolean} isError
 */
function report(text, isError) {
  const earlier = state.notice;
  notify(earlier ? `${earlier.text} · ${text}` : text, isError || earlier?.isError);
}

/**
 * Runs an action, and shows the text that it returns or its error. A second action on the same subject, such as that of a double
 * click, is dropped while the first is under way.
 * @param {() => Promise<string | undefined>} action
 * @param {string} [subject] What the action changes; by default the object of the view.
 */
export async function perform(action, subject = addressOf(state.route)) {
  if (busy.has(subject)) return;
  busy.add(subject);
  state.notice = null;
  redraw();
  try {
    const text = await action();
    if (text) report(text, false);
  } catch (error) {
    report(explain(error), true);
  } finally {
    busy.delete(subject);
  }
}
