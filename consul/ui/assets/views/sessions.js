// Sessions, and the locks that they hold.

import { ask } from "../dialog.js";
import { h } from "../dom.js";
import { age, counted } from "../format.js";
import { state } from "../state.js";
import { filters, keyLink, more, nodeLink, paged, table } from "../widgets.js";
import { perform, write } from "../write.js";

/** @typedef {import("../types.js").Session} Session */

/** @param {Session} session */
async function destroy({ ID, Name, Node, Locks, Behavior }) {
  const keys = `Its ${counted(Locks.Total, "locked key")} will be ${Behavior === "delete" ? "deleted" : "released"}, and the holder may still be working.`;
  const text = `${Name || ID} on ${Node} will end. ${Locks.Total ? keys : state.hiding ? "ACLs may hide locks that it holds." : "It holds no lock."}`;
  if ((await ask({ title: "Destroy session", text, confirm: "Destroy", danger: true })) === null) return undefined;
  await write("PUT", `session/destroy/${ID}`, { dc: state.route.params.dc });
  return `Session ${ID} was destroyed.`;
}

/** @param {Session} session */
function lifetime({ TTL, NodeChecks, ServiceChecks }) {
  const checks = [...NodeChecks, ...(ServiceChecks ?? []).map(check => check.ID)];
  return [TTL && `TTL ${TTL}`, checks.length > 0 && `checks: ${checks.join(", ")}`].filter(Boolean).join("; ") || "only when destroyed";
}

/** @param {Session[]} rows */
export function sessionTable(rows) {
  return table(["Session", "Node", "Locks", "Ends by", "Then", "Action"], rows, row => row.ID, row => [
    h("div", {}, row.Name && h("bdi", {}, row.Name), h("code", { class: "lines soft" }, row.ID)),
    nodeLink(row.Node),
    row.Locks.Total ? h("span", { class: "chips" }, row.Locks.Items.map(keyLink), more(row.Locks)) : state.hiding ? "none visible" : "none",
    lifetime(row),
    `${row.Behavior} keys; lock delay ${age(row.LockDelay / 1e6)}`,
    h("button", { type: "button", onclick: () => perform(() => destroy(row), row.ID), "aria-label": `Destroy session ${row.Name || row.ID}` }, "Destroy"),
  ]);
}

/** @type {import("../types.js").View} */
export const sessions = {
  section: "sessions",
  summary: "sessions",
  needs: () => [["session"], ["key"]],
  limit: 25,
  title: () => "Sessions and locks",
  /** @param {{Page: import("../types.js").Page<Session>}} data */
  draw: ({ Page }) => [filters("Search sessions, nodes and locked keys"), paged(Page, "There are no sessions.", sessionTable)],
};
