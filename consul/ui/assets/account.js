// Signing in with an ACL token, which is kept until the tab closes.

import { ACL_TOKEN, request } from "./api.js";
import { ask } from "./dialog.js";
import { h } from "./dom.js";
import { perform } from "./write.js";

/** Whether the agent that serves the page has ACLs on. */
export const HAS_ACLS = document.querySelector("meta[name=acl]")?.getAttribute("content") === "on";

const isSignedIn = () => sessionStorage.getItem(ACL_TOKEN) !== null;

async function signIn() {
  const text = "The SecretID of an ACL token. It is kept until you sign out or close this tab.";
  const token = (await ask({ title: "Sign in", text, field: "Token", secret: true, confirm: "Sign in" }))?.trim();
  if (!token) return undefined;
  if (/[^ -~]/.test(token)) throw new Error("A token has only printable ASCII characters.");
  // An agent that has ACLs off answers 401, and leaves the verdict to the servers.
  await request("GET", "acl/token/self", { stale: "1" }, { token, accept: 401 });
  sessionStorage.setItem(ACL_TOKEN, token);
  // Nothing that was read with other rights may stay on the page.
  location.reload();
  return undefined;
}

function signOut() {
  sessionStorage.removeItem(ACL_TOKEN);
  location.reload();
}

const signInButton = () => h("button", { type: "button", onclick: () => perform(signIn) }, "Sign in");

export function account() {
  return isSignedIn() ? h("button", { type: "button", onclick: signOut }, "Sign out") : HAS_ACLS && signInButton();
}

/**
 * Says why a view may show less than there is.
 * @param {boolean} isFiltered
 * @param {boolean} isDenied
 */
export function accessNote(isFiltered, isDenied) {
  const note = (/** @type {import("./dom.js").Child} */ text) => h("p", { key: "access", class: "soft", role: "note" }, text);
  if (isFiltered) return note("This view is filtered by ACLs: the token may not read everything.");
  if (isSignedIn() || !(HAS_ACLS || isDenied)) return false;
  return note(["You are not signed in, so ACLs may hide rows. ", !HAS_ACLS && signInButton()]);
}
