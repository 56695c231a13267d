// The state of the page, and the requests that change it. They run one after the other, between slices of the jobs.

/** @import {Edit, News, Result, Scenario} from "./types.js" */
import { seconds } from "./dom.js";
import { ask, lastRequest } from "./engine.js";
import { toFragment } from "./link.js";
import { Tape } from "./tape.js";

const SLICE_MS = 30;
/** On a slow link a slice takes this many round trips, so that the engine does not mostly wait. */
const SLICE_TRIPS = 4;
/** A slice grows at most this many times for a slow link, or Stop would take too long. */
const STRETCH_MAX = 10;
const STEPS = { min: 250, first: 4_000, max: 20_000 };
/** Up to this size the plot is quick, and goes before the run. */
const QUICK_PLOT_NODES = 200;

export const state = {
  /** @type {Scenario} */
  scenario: { text: "", title: "", description: "", note: "", seed: "", duration: 0, pools: [] },
  pool: 0,
  /** What the picture shows. After an action it is the former run, until the new one has reached `time`. */
  tape: new Tape(0),
  time: 0,
  isPlaying: !matchMedia("(prefers-reduced-motion: reduce)").matches,
  isStopped: false,
  /** Whose view the picture shows; -1: the truth. */
  observer: -1,
  selected: 0,
  /** @type {Result | null} */
  result: null,
  /** The sorted delays of each trial, which ends at `limit`. Uwasa's rules and Serf's alternate. */
  plot: { trials: /** @type {number[][]} */ ([]), nodes: 0, limit: 0, isDone: true },
  /** @type {string[]} */
  undo: [],
  why: "",
  /** The time that `why` is about. */
  whyAt: 0,
  message: "",
  /** Requests of the user that wait or run. */
  pending: 0,
  needsDrawing: true,
};

const tab = crypto.getRandomValues(new Uint32Array(2)).join("-");
const run = { job: `${tab}/run`, steps: STEPS.first };
const plot = { job: `${tab}/plot`, steps: STEPS.first };
/** Repeats the run up to `at` for a `why` beyond the history. It goes on while the page shows its `progress`. */
const inquiry = { job: `${tab}/why`, steps: STEPS.first, at: 0, progress: "-", isOpen: false };
let recording = state.tape;
let queue = Promise.resolve();
let isPumping = false;
/** The engine may no longer have the jobs. */
let isBroken = false;

export const isInquiring = () => state.why === inquiry.progress;
export const currentPool = () => state.scenario.pools[state.pool];
export const horizon = () => recording.horizon;
export const hasWork = () => state.scenario.pools.length > 0 && (!state.result || !state.plot.isDone || isBroken);
export const isComputing = () => isInquiring() || (hasWork() && !state.isStopped);

/** @param {Partial<typeof state>} changes */
export function update(changes = {}) {
  Object.assign(state, changes, { needsDrawing: true });
  // At an earlier time the answer would explain what has not happened yet.
  if (state.time < state.whyAt) state.why = "";
  if (recording.horizon >= state.time) state.tape = recording;
}

/** @param {Error} error */
export const report = error => update({ message: error.message.split("\n").slice(0, 3).join("\n") });

/**
 * Runs a task when the engine is free, and shows its error.
 * @param {() => Promise<unknown>} task
 */
export function request(task) {
  update({ pending: state.pending + 1 });
  queue = queue.then(task).catch(report).then(() => {
    update({ pending: state.pending - 1 });
    pump();
  });
}

async function pump() {
  if (isPumping) return;
  isPumping = true;
  for (let turn = 0; isComputing() || inquiry.isOpen; turn++) {
    await (queue = queue.then(() => slice(turn)).catch(report));
  }
  isPumping = false;
}

/** @param {number} turn */
async function slice(turn) {
  if (inquiry.isOpen && !isInquiring()) {
    inquiry.isOpen = false;
    await ask("close", inquiry);
  }
  if (!isComputing()) return;
  const isPlot = !state.plot.isDone && (state.plot.nodes <= QUICK_PLOT_NODES || state.result || turn % 2);
  const [job, began] = [isInquiring() ? inquiry : isPlot ? plot : run, performance.now()];
  await (job === inquiry ? advanceInquiry() : isPlot ? advancePlot() : advanceRun(run.steps));
  const work = Math.max(0.1, performance.now() - began - lastRequest.travel);
  const stretch = Math.min(STRETCH_MAX, Math.max(1, (SLICE_TRIPS * lastRequest.travel) / SLICE_MS));
  const fitting = job.steps * Math.min(2 * stretch, (stretch * SLICE_MS) / work);
  job.steps = Math.round(Math.min(stretch * STEPS.max, Math.max(STEPS.min, fitting)));
}

/** @type {typeof ask} */
function askJob(op, fields) {
  return ask(op, fields).catch(error => {
    isBroken = state.isStopped = true;
    throw error;
  });
}

/** @param {number} steps With 0 it only fetches what is recorded. */
async function advanceRun(steps) {
  /** @type {News} */
  const news = await askJob("advance", { ...run, steps, pool: state.pool, observer: state.observer, ...recording.lengths });
  const before = horizon();
  recording.append(news);
  // A large world needs many slices for one sample. Drawing after each would use up their time, and shrink them to the minimum.
  if (horizon() > before || news.result) update({ result: news.result });
}

async function advancePlot() {
  const { trials, isDone, limit } = await askJob("advance", plot);
  if (trials.length) update({ plot: { ...state.plot, trials: state.plot.trials.concat(trials), isDone, limit } });
}

/** @param {Error} error */
function abandonInquiry(error) {
  update({ why: "" });
  throw error;
}

async function advanceInquiry() {
  const { text, reached } = await ask("advance", inquiry).catch(abandonInquiry);
  if (!isInquiring()) return;
  if (text) update({ why: `${text}\nThis covers the run up to ${seconds(inquiry.at)}.` });
  else showProgress(reached);
}

/** @param {number} reached */
function showProgress(reached) {
  inquiry.progress = `The history ends before this time. Repeating the run for this node: ${seconds(reached, 0)} of ${seconds(inquiry.at, 0)}.`;
  if (!isInquiring()) update({ why: inquiry.progress });
}

async function startPlot() {
  const isDone = await ask("plot", { ...plot, text: state.scenario.text, pool: state.pool }).then(() => false, error => {
    report(error);
    return true;
  });
  plot.steps = STEPS.first;
  update({ plot: { trials: [], nodes: currentPool().members, limit: 0, isDone } });
}

function startTape() {
  const hosts = currentPool().names.length;
  recording = new Tape(hosts);
  if (state.observer >= hosts) state.observer = -1;
  if (state.selected >= hosts) state.selected = 0;
}

/**
 * Runs a scenario instead of the current one. If the engine refuses it, nothing changes. Call it within `request`.
 * @param {string} text
 * @param {{edits?: Edit[], time?: number, isAction?: boolean, isUndo?: boolean}} options An action keeps the plot and the past.
 */
export async function open(text, { edits = [], time = 0, isAction = false, isUndo = false } = {}) {
  const wasStopped = state.isStopped;
  /** @type {Scenario} */
  const scenario = await ask("open", { ...run, text, edits });
  if (isUndo) state.undo.pop();
  else if (state.scenario.text && state.scenario.text !== scenario.text) state.undo.push(state.scenario.text);
  if (scenario.pools.length !== state.scenario.pools.length) state.pool = 0;
  const message = scenario.note === state.scenario.note ? "" : scenario.note;
  state.scenario = scenario;
  startTape();
  run.steps = STEPS.first;
  const isStopped = state.isStopped && !wasStopped;
  update({ tape: isAction ? state.tape : recording, time: Math.min(time, scenario.duration), result: null, why: "", message, isStopped });
  const needsPlot = !isAction || isBroken;
  isBroken = false;
  const [fragment] = await Promise.all([toFragment(scenario.text), needsPlot && startPlot()]);
  // A link that has just been opened keeps its time and view.
  if ((state.undo.length || location.hash) && !location.hash.endsWith(fragment.slice(1))) history.replaceState(null, "", fragment);
}

/** The path to the current pool's keys in the scenario. */
export function poolPath() {
  if (state.scenario.pools.length === 1) return [];
  return currentPool().isWan ? ["wan"] : ["datacenter", state.pool];
}

export const stop = () => update({ isStopped: true, why: isInquiring() ? "" : state.why });

export function resume() {
  request(async () => (isBroken ? open(state.scenario.text, { time: state.time, isAction: true }) : update({ isStopped: false })));
}

/** @param {number} pool */
export function showPool(pool) {
  request(async () => {
    // An earlier request may have replaced the scenario whose menu offered it.
    if (pool >= state.scenario.pools.length) return;
    state.pool = pool;
    startTape();
    update({ tape: recording, why: "" });
    await advanceRun(0);
    await startPlot();
  });
}

/** @param {number} observer */
export function showView(observer) {
  request(async () => {
    if (observer >= recording.hosts) return;
    recording.forgetView();
    state.tape.forgetView();
    update({ observer, why: "" });
    await advanceRun(0);
  });
}

export function explain() {
  const wasStopped = state.isStopped;
  const question = { ...run, pool: state.pool, observer: state.observer, subject: state.selected, at: Math.floor(state.time) };
  request(async () => {
    if (horizon() < question.at) throw new Error("The run has not reached this time yet.");
    const { text, observer } = await askJob("why", question);
    if (state.selected !== question.subject) return;
    if (text) return update({ why: text, whyAt: question.at, message: "" });
    if (state.isStopped && !wasStopped) return;
    Object.assign(inquiry, { at: question.at, steps: STEPS.first, isOpen: true });
    update({ whyAt: question.at, message: "" });
    showProgress(0);
    await ask("inquire", { ...question, observer, job: inquiry.job, text: state.scenario.text }).catch(abandonInquiry);
  });
}
