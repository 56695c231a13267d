// Signing in with an ACL token, and out. Both send the event "account", on which the page drops all that it has read.

import { get, isUnknownToken, request } from "./api.js";
import { HAS_ACLS, aclToken, forgetTokens, identity, isSignedIn, keepAclToken, tokenName } from "./credentials.js";
import { ask } from "./dialog.js";
import { h } from "./dom.js";
import { editedDrafts, forgetDrafts } from "./drafts.js";
import { counted } from "./format.js";
import { perform } from "./write.js";

/**
 * @param {string} token
 * @returns {Promise<import("./credentials.js").Identity>}
 */
async function identify(token) {
  try {
    // An agent that has ACLs off answers 401, and leaves the verdict to the servers.
    const response = await request("GET", "acl/token/self", { stale: "1" }, { token, accept: 401 });
    return response.ok ? await response.json() : {};
  } catch (error) {
    // Only the agent knows its agent_recovery token, which works without servers.
    if (await request("GET", "agent/self", {}, { token }).catch(() => false)) return {};
    if (!isUnknownToken(error)) throw error;
    const text = "No token has this secret (ACL not found). It is mistyped, it is an AccessorID, or its token has expired or was deleted.";
    throw new Error(text, { cause: error });
  }
}

async function signIn() {
  const text = "The SecretID of an ACL token. It is kept until you sign out or close this tab.";
  const token = (await ask({ title: "Sign in", text, field: "Token", secret: true, confirm: "Sign in" }))?.trim();
  if (!token) return undefined;
  if (/[^ -~]/.test(token)) throw new Error("A token has only printable ASCII characters.");
  keepAclToken(token, await identify(token));
  dispatchEvent(new Event("account"));
  return undefined;
}

/** Drafts hold what the token has read, so they go with it. */
async function signOut() {
  const names = editedDrafts().map(draft => draft.title());
  const text = `Signing out discards ${counted(names.length, "unsaved edit")}: ${names.join(", ")}.`;
  if (names.length > 0 && (await ask({ title: "Sign out", text, confirm: "Discard and sign out", danger: true })) === null) return;
  forgetTokens();
  forgetDrafts();
  dispatchEvent(new Event("account"));
}

/**
 * Reads the description of the token in use again, because it may have been changed since the sign-in.
 * @param {AbortSignal} signal
 */
export async function describeToken(signal) {
  const secret = aclToken();
  if (!secret) return;
  const token = await get("acl/token/self", { stale: "1" }, { signal });
  if (!signal.aborted) keepAclToken(secret, token);
}

export const signInButton = () => h("button", { type: "button", onclick: () => perform(signIn, "account") }, "Sign in");

export function account() {
  if (!isSignedIn()) return HAS_ACLS && signInButton();
  const { AccessorID } = identity();
  const title = `${tokenName()}${AccessorID ? ` (AccessorID ${AccessorID})` : ""}. Click to enter another token.`;
  return [
    h("button", { type: "button", id: "token-name", title, onclick: () => perform(signIn, "account") }, "Token: ", h("bdi", {}, tokenName())),
    h("button", { type: "button", key: "out", onclick: signOut }, "Sign out"),
  ];
}
