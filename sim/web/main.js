// Starts the page, and draws it in each frame in which its state has changed.

import { drawActions } from "./actions.js";
import { drawCluster, setUpCluster } from "./cluster.js";
import { drawCourse } from "./course.js";
import { byId, field, isStale, setText } from "./dom.js";
import { drawEditor, openText, setUpEditor } from "./editor.js";
import { ask } from "./engine.js";
import { drawInputs, setUpInputs } from "./inputs.js";
import { fromFragment, viewOf } from "./link.js";
import { drawPanels, drawPool, setUpPanels } from "./panels.js";
import { drawPlot } from "./plot.js";
import { currentPool, horizon, request, showPool, showView, state, update } from "./session.js";
import { drawTransport, setUpTransport, tick } from "./transport.js";

/** A tab that was hidden goes on where it was. */
const FRAME_MS_MAX = 250;

function draw() {
  state.needsDrawing = false;
  byId("notice").hidden = !state.message;
  setText("message", state.message);
  byId("live").ariaBusy = String(state.pending > 0 || (currentPool() !== undefined && state.time > horizon()));
  if (!currentPool()) return;
  if (isStale("scenario", state.scenario)) {
    drawEditor(state.scenario.text);
    field("download").disabled = field("share").disabled = false;
  }
  if (isStale("pool", currentPool())) {
    drawPool();
    drawInputs();
  }
  if (isStale("plot", state.plot)) drawPlot();
  const frame = state.tape.at(state.time);
  drawCluster(frame);
  drawCourse();
  drawPanels(frame);
  drawActions(frame);
  drawTransport();
}

/** @type {(now: number, before?: number) => void} */
function animate(now, before = now) {
  requestAnimationFrame(next => animate(next, now));
  tick(1000 * Math.min(now - before, FRAME_MS_MAX));
  if (state.needsDrawing) draw();
}

async function start() {
  const { text, library } = await ask("hello");
  const openLink = async () => {
    const { time, pool, observer } = viewOf(location.hash);
    await openText((await fromFragment(location.hash)) ?? text, time);
    // The link is about this moment, which would pass at once.
    if (time > 0) update({ isPlaying: false });
    if (pool !== state.pool) showPool(pool);
    if (observer !== state.observer) showView(observer);
  };
  setUpEditor([["start", text], ...library]);
  setText("title", "Open a scenario");
  addEventListener("hashchange", () => request(openLink));
  await openLink();
}

const repaint = () => update({ plot: { ...state.plot } });

setUpCluster();
setUpInputs();
setUpPanels();
setUpTransport();
new ResizeObserver(repaint).observe(byId("cluster"));
matchMedia("(prefers-color-scheme: dark)").onchange = repaint;
request(start);
requestAnimationFrame(animate);
