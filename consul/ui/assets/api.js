// Requests to the HTTP API of the agent that serves this page.

import { aclToken, isSignedIn, whyTokenIsUnknown } from "./credentials.js";

const ROOT = new URL(document.querySelector("meta[name=api]")?.getAttribute("content") ?? "/v1/", location.href);

/** @typedef {Record<string, string | undefined>} Params */

/** The agent has answered with an error. */
export class ApiError extends Error {
  /**
   * @param {number} status
   * @param {string} text
   * @param {boolean} [isFromProxy] A proxy has answered in the agent's place. Its text is a web page, and is not shown.
   */
  constructor(status, text, isFromProxy = false) {
    super(isFromProxy ? `A proxy answered with HTTP ${status}.` : text.trim() || `HTTP ${status}`);
    this.status = status;
    this.isFromProxy = isFromProxy;
  }
}

/**
 * @param {unknown} error
 * @param {number} status
 * @returns {error is ApiError}
 */
export const hasStatus = (error, status) => error instanceof ApiError && error.status === status;

/** @param {unknown} error */
export const isUnknownToken = error => hasStatus(error, 403) && error.message.startsWith("ACL not found");

/**
 * @param {string} method
 * @param {string} path Below /v1/. Only `isSafePath` names may go into it.
 * @param {Params} params Empty ones are left out.
 * @param {{body?: BodyInit, signal?: AbortSignal, token?: string, accept?: number}} [options] `token` replaces that of the
 *   sign-in. `accept`: another good status.
 */
export async function request(method, path, params, { body, signal, token, accept } = {}) {
  const url = new URL(path, ROOT);
  for (const [name, value] of Object.entries(params)) if (value) url.searchParams.set(name, value);
  token ||= aclToken() ?? "";
  const headers = token ? { "X-Consul-Token": token } : undefined;
  // The agent redirects paths that it would clean, which could lead a write to another endpoint.
  const response = await fetch(url, { method, body, signal, headers, redirect: "error", cache: "no-store" });
  if (response.ok || response.status === accept) return response;
  const text = await response.text();
  const isHtml = response.headers.get("Content-Type")?.startsWith("text/html") || /^\s*<(!doctype|html)/i.test(text);
  const error = new ApiError(response.status, text, isHtml || [502, 504].includes(response.status));
  if (isUnknownToken(error) && /^acl\/(token|policy)\/(?!self$)/.test(path)) {
    // The API gives this answer also for an object that does not exist. The next request throws if the caller's token is to blame.
    await request("GET", "acl/explain", { dc: params.dc, resource: "acl", access: "read", stale: "1" }, { signal, token });
    throw new ApiError(404, `This ${path.split("/")[1]} does not exist.`);
  }
  throw error;
}

/**
 * @param {string} path
 * @param {Params} [params]
 * @param {{signal?: AbortSignal, accept?: number}} [options]
 */
export const get = async (path, params = {}, options = {}) => (await request("GET", path, params, options)).json();

/**
 * Whether a percent-encoded name stays as it is in a path: browser and agent resolve empty and dot segments, and the agent
 * refuses control characters.
 * @param {string} encoded
 */
export function isSafePath(encoded) {
  const segments = encoded.replace(/%2F/gi, "/").replace(/%2E/gi, ".").replace(/\/$/, "").split("/");
  return segments.every(segment => !["", ".", ".."].includes(segment)) && !/%([01][0-9A-F]|7F)/i.test(encoded);
}

/** @param {unknown} error */
export function explain(error) {
  if (isUnknownToken(error) && isSignedIn()) return `${whyTokenIsUnknown()} Click its name at the top to enter another.`;
  if (error instanceof ApiError) return error.message;
  if (error instanceof TypeError) return "The agent cannot be reached.";
  return error instanceof Error ? error.message : String(error);
}
