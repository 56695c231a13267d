// The text around the picture: menus, legend, servers, `why`, and the state of the run.

/** @import {Frame} from "./tape.js" */
import { look } from "./cluster.js";
import { byId, field, h, isStale, seconds, setText } from "./dom.js";
import { currentPool, hasWork, horizon, isComputing, isInquiring, resume, showPool, showView, state, stop, update } from "./session.js";
import { ROLES } from "./tape.js";

/** What changes only with the scenario or the pool. */
export function drawPool() {
  const [{ title, description, pools }, { shortNames: names, timeline, omitted, hasServers }] = [state.scenario, currentPool()];
  setText("title", title);
  setText("description", description);
  byId("servers").hidden = !hasServers;
  byId("pool").hidden = pools.length === 1;
  byId("pool").replaceChildren(...pools.map((pool, index) => new Option(pool.name, `${index}`, false, index === state.pool)));
  if (isStale("names", JSON.stringify(names))) {
    byId("node").replaceChildren(...names.map((name, node) => new Option(name, `${node}`, false, node === state.selected)));
    const views = names.map((name, node) => new Option(`${name}’s view`, `${node}`, false, node === state.observer));
    byId("observer").replaceChildren(new Option("the truth", "-1"), ...views);
  }
  const entries = timeline.map(([time, label]) => h("button", { onclick: () => update({ time }) }, h("span", {}, seconds(time)), label));
  byId("timeline").replaceChildren(...[...entries, ...(omitted ? [`and ${omitted} more`] : [])].map(it => h("li", {}, it)));
}

/** @param {Frame} frame */
function drawLegend(frame) {
  /** @type {Map<string, {tone: string, count: number}>} */
  const counts = new Map();
  frame.power.forEach((_, node) => {
    const { label, tone } = look(frame, node);
    counts.set(label, { tone, count: (counts.get(label)?.count ?? 0) + 1 });
  });
  if (state.observer < 0) {
    counts.set("suspected", { tone: "ring suspect", count: frame.suspected.filter(Boolean).length });
    counts.set("declared failed", { tone: "ring failed", count: frame.failed.filter(Boolean).length });
  }
  const entries = [...counts].map(([label, { tone, count }]) => [tone, `${count} ${label}`]);
  const sides = new Set(frame.side).size;
  if (frame.cuts[0]) entries.push(["", sides > 1 ? `partitioned into ${sides} groups` : "some links are cut"]);
  if (state.time > horizon()) entries.splice(0, Infinity, ["", `The run has reached ${seconds(Math.max(0, horizon()), 1)}…`]);
  if (!isStale("legend", entries.join())) return;
  byId("legend").replaceChildren(...entries.map(([className, text]) => h("li", {}, className && h("i", { className }), text)));
}

/** @param {Frame} frame */
function servers(frame) {
  const { names, keys } = currentPool();
  const leaders = names.filter((_, node) => ROLES[frame.role[node]] === "leader");
  const holders = names.flatMap((name, node) => (frame.lock[node] ? [`${name} holds the lock “${keys[frame.lock[node] - 1]}”`] : []));
  const writers = `${names.filter((_, node) => frame.canWrite(node)).length} of ${names.length} hosts can write`;
  return [leaders.length ? `Leader: ${leaders.join(", ")}` : "No leader", writers, ...holders.slice(0, 4)].join(" · ");
}

function status() {
  const { result, isStopped, scenario } = state;
  if (result) return `The cluster ended ${result.ended}. Trace hash ${result.hash}.${result.problems.length ? "" : " No check failed."}`;
  return `${isStopped ? "Stopped at" : "Computed"} ${seconds(Math.max(0, horizon()), 1)} of ${seconds(scenario.duration, 1)}.`;
}

/** Marks the verdict that the answer explains, and brings it into view within the panel. The page itself never scrolls. */
function drawAnswer() {
  const [before, verdict = "", ...after] = state.why.split(/^(.* <- why\?)$/m);
  const [text, mark] = [byId("why"), h("mark", {}, verdict)];
  text.replaceChildren(before, mark, ...after);
  byId("answer").hidden = text.hidden = !state.why;
  text.ariaBusy = String(isInquiring());
  text.scrollTop = mark.offsetTop - text.clientHeight / 2;
}

/** @param {Frame} frame */
export function drawPanels(frame) {
  drawLegend(frame);
  if (currentPool().hasServers) setText("servers", servers(frame));
  if (isStale("selected", state.selected)) field("node").value = `${state.selected}`;
  if (isStale("observer", state.observer)) field("observer").value = `${state.observer}`;
  setText("status", status());
  setText("stop", hasWork() && !isComputing() ? "Continue" : "Stop");
  byId("stop").ariaDisabled = String(!hasWork() && !isComputing());
  const problems = state.result ? [...(state.result.outage ? [state.result.outage] : []), ...state.result.problems] : [];
  if (isStale("result", state.result)) byId("problems").replaceChildren(...problems.map(it => h("li", {}, it)));
  setText("answer-title", `Why, at ${seconds(state.whyAt)}?`);
  if (isStale("why", state.why)) drawAnswer();
}

export function setUpPanels() {
  byId("pool").onchange = () => showPool(Number(field("pool").value));
  byId("observer").onchange = () => showView(Number(field("observer").value));
  byId("node").onchange = () => update({ selected: Number(field("node").value), why: "" });
  byId("stop").onclick = () => (isComputing() ? stop() : hasWork() && resume());
  byId("answer-close").onclick = () => update({ why: "" });
  byId("dismiss").onclick = () => update({ message: "" });
}
