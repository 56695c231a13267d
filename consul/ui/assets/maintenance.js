// Maintenance of instances and nodes. The agent that has registered one owns its checks, and would undo a change that is
// made in the catalog. So this page can switch those of its own agent and of external nodes, and shows the command for others.

import { describeAgent } from "./agent.js";
import { isSafePath } from "./api.js";
import { ask } from "./dialog.js";
import { h } from "./dom.js";
import { shellWord } from "./format.js";
import { state } from "./state.js";
import { perform, write } from "./write.js";

/** @typedef {{node: string, gossip: string, serviceId?: string}} Target */

const TIMEOUT_MS = 5000;

/** @param {Target} target */
const checkId = ({ serviceId }) => (serviceId === undefined ? "_node_maintenance" : `_service_maintenance:${serviceId}`);

/**
 * @param {string} dc
 * @param {Target} target
 * @param {boolean} enable
 * @param {string} reason
 */
function inCatalog(dc, target, enable, reason) {
  const [Node, CheckID] = [target.node, checkId(target)];
  const Name = target.serviceId === undefined ? "Node Maintenance Mode" : "Service Maintenance Mode";
  const Check = { CheckID, Name, Status: "critical", Notes: reason, ServiceID: target.serviceId };
  const body = JSON.stringify(enable ? { Node, SkipNodeUpdate: true, Check } : { Node, CheckID });
  return write("PUT", enable ? "catalog/register" : "catalog/deregister", { dc }, { body });
}

/**
 * @param {Target} target
 * @param {boolean} enable
 */
async function change(target, enable) {
  const [{ node, gossip, serviceId }, { dc }] = [target, state.route.params];
  const what = serviceId === undefined ? node : `${serviceId} on ${node}`;
  const id = encodeURIComponent(serviceId ?? "");
  // The token may have got the right to read the agent's name since the page asked.
  if (!state.agent.node) await describeAgent(AbortSignal.timeout(TIMEOUT_MS)).catch(() => {});
  const isOwn = (!dc || dc === state.agent.dc) && node === state.agent.node && (serviceId === undefined || isSafePath(id));
  if (!isOwn && gossip !== "external") {
    const words = ["consul", "maint", enable ? "-enable" : "-disable", ...(serviceId === undefined ? [] : [`-service=${serviceId}`])];
    const text = [`Only the agent on ${node} can change this. Open its web UI, or run there: `, h("code", {}, words.map(shellWord).join(" "))];
    await ask({ title: "Maintenance on another agent", text, confirm: "OK" });
    return undefined;
  }
  const text = `${what} will be left out of DNS and of healthy results until maintenance ends.`;
  const reason = enable ? await ask({ title: "Start maintenance", text, field: "Reason", confirm: "Start maintenance" }) : "";
  if (reason === null) return undefined;
  const path = serviceId === undefined ? "agent/maintenance" : `agent/service/maintenance/${id}`;
  await (isOwn ? write("PUT", path, { enable: String(enable), reason }) : inCatalog(dc, target, enable, reason));
  return `Maintenance of ${what} has ${enable ? "started" : "ended"}.`;
}

/**
 * @param {Target} target
 * @param {import("./types.js").Check[]} checks
 */
export function maintenanceButton(target, checks) {
  const isOn = checks.some(check => check.ID === checkId(target));
  const text = isOn ? "End maintenance" : "Start maintenance";
  const onclick = () => perform(() => change(target, !isOn), JSON.stringify([target.node, target.serviceId]));
  return h("button", { type: "button", onclick, "aria-label": `${text} of ${target.serviceId ?? target.node}` }, text);
}
