// Finds out whether ACLs may hide rows of a view, and which rights are missing. A filtered reply does not name them, and a caller
// without a token is not even told that it is filtered.

import { signInButton } from "./account.js";
import { get } from "./api.js";
import { HAS_ACLS, isSignedIn } from "./credentials.js";
import { h } from "./dom.js";
import { state } from "./state.js";

/** @typedef {import("./types.js").Right} Right */

/** A busy view gets several replies a second. The time is shorter than the wait of a view that lacks rights, so that it notices a grant. */
const REMEMBER_MS = 2000;
const TIMEOUT_MS = 2000;

/** @type {Map<string, {isAllowed: boolean, at: number}>} */
const verdicts = new Map();
addEventListener("account", () => verdicts.clear());

/**
 * False also if the agent does not say.
 * @param {Right} right
 * @param {AbortSignal} signal
 */
async function lacks([resource, name = ""], signal) {
  const params = { dc: state.route.params.dc, resource, name, access: "read", stale: "1" };
  const id = JSON.stringify(params);
  const known = verdicts.get(id);
  if (known && performance.now() - known.at < REMEMBER_MS) return !known.isAllowed;
  const answer = await get("acl/explain", params, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) }).catch(() => undefined);
  if (!answer || signal.aborted) return false;
  verdicts.set(id, { isAllowed: answer.Allowed, at: performance.now() });
  return !answer.Allowed;
}

/**
 * @param {Right[]} needs Those of the view.
 * @param {boolean} isFiltered The reply says that it is.
 * @param {AbortSignal} signal
 * @returns {Promise<typeof state.hiding>}
 */
export async function findHiding(needs, isFiltered, signal) {
  if (!isFiltered && (isSignedIn() || !HAS_ACLS || needs.length === 0)) return null;
  const lacking = await Promise.all(needs.map(right => lacks(right, signal)));
  return { isFiltered, missing: needs.filter((_, at) => lacking[at]) };
}

/** @param {Right} right */
const inWords = ([resource, name]) => `${resource}:read on ${name ? `“${name}”` : `all ${resource}s`}`;

/**
 * Says why a view may show less than there is.
 * @param {boolean} isDenied The whole view is refused.
 */
export function accessNote(isDenied) {
  const { hiding } = state;
  if (!hiding && (isSignedIn() || !isDenied)) return false;
  const missing = hiding?.missing.map(inWords).join(", ");
  return h("p", { key: "access", class: missing ? "caution" : "soft", role: "note" },
    hiding?.isFiltered && "This view is filtered by ACLs. ",
    !isSignedIn() && (hiding && !hiding.isFiltered ? "You are not signed in, so ACLs may hide rows. " : "You are not signed in. "),
    missing ? h("bdi", {}, `Missing rights: ${missing}. `) : hiding?.isFiltered && "The token lacks read access to some of the names in it. ",
    !isSignedIn() && !HAS_ACLS && signInButton());
}
