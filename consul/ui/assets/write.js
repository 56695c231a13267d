// Changes: sends them with the write token, asks for that when the agent wants one, and reports what came of them.

import { ACL_TOKEN, ApiError, explain, request } from "./api.js";
import { ask } from "./dialog.js";
import { notify, redraw, state } from "./state.js";

const TOKEN = "uwasa-write-token";
const TIMEOUT_MS = 15_000;

let isBusy = false;

/**
 * @param {string} method
 * @param {string} path
 * @param {import("./api.js").Params} params
 * @param {{body?: BodyInit, accept?: number}} [options]
 * @returns {Promise<Response>}
 */
export async function write(method, path, params, options = {}) {
  try {
    const token = sessionStorage.getItem(ACL_TOKEN) ?? sessionStorage.getItem(TOKEN) ?? "";
    return await request(method, path, params, { ...options, token, signal: AbortSignal.timeout(TIMEOUT_MS) });
  } catch (error) {
    if (!(error instanceof ApiError)) throw new Error("The agent did not answer. The change may or may not have been made.");
    if (error.status !== 403 || !error.message.includes("write_token") || sessionStorage.getItem(ACL_TOKEN)) throw error;
    sessionStorage.removeItem(TOKEN);
    const text = "Changes through this agent need its write token. It is kept until you close this tab.";
    const token = await ask({ title: "Write token", text, field: "Token", secret: true, confirm: "Continue" });
    if (token === null) throw error;
    if (/[^ -~]/.test(token)) throw new Error("A token has only printable ASCII characters.");
    sessionStorage.setItem(TOKEN, token);
    return write(method, path, params, options);
  }
}

/**
 * Runs one action at a time, and shows the text that it returns or its error.
 * @param {() => Promise<string | undefined>} action
 */
export async function perform(action) {
  if (isBusy) return;
  [isBusy, state.notice] = [true, null];
  redraw();
  try {
    const text = await action();
    if (text) notify(text);
  } catch (error) {
    notify(explain(error), true);
  } finally {
    isBusy = false;
  }
}
