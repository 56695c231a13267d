// What the user does to the cluster. Each action becomes an edit of the scenario, one millisecond after the time shown.

/** @import {Edit} from "./types.js" */
/** @import {Frame} from "./tape.js" */
import { byId, setText } from "./dom.js";
import { currentPool, explain, open, poolPath, request, state } from "./session.js";
import { POWER } from "./tape.js";

/** An action this close to the end extends the run, so that its effect shows. */
const END_MS = 5_000;
const EXTENSION_S = 60;

/** @type {(value: unknown) => string} */
const toml = value => (Array.isArray(value) ? `[${value.map(toml).join(", ")}]` : JSON.stringify(value));

/** @param {(at: string) => Edit[]} editsAt */
function act(editsAt) {
  request(() => {
    const millis = Math.floor(state.time / 1000) + 1;
    const edits = editsAt(`${millis / 1000}s`);
    if (millis + END_MS > state.scenario.duration / 1000) {
      edits.push({ path: ["duration"], set: `"${Math.ceil(millis / 1000) + EXTENSION_S}s"` });
    }
    return open(state.scenario.text, { edits, time: millis * 1000, isAction: true });
  });
}

/**
 * @param {"fault" | "work"} list
 * @param {Record<string, unknown>} keys Strings, numbers, and lists of them.
 */
function add(list, keys) {
  act(at => {
    const pairs = Object.entries({ at, ...keys }).map(([key, value]) => `${key} = ${toml(value)}`);
    return [{ path: [...poolPath(), list], add: `{ ${pairs.join(", ")} }` }];
  });
}

/** @param {string[]} kinds */
function end(kinds) {
  // A datacenter inherits the faults at the top of the file.
  const owners = poolPath()[0] === "datacenter" ? [poolPath(), []] : [poolPath()];
  act(at => owners.map(owner => ({ path: [...owner, "fault"], end: kinds, at })));
}

/**
 * Does nothing if one side is empty.
 * @param {(node: number) => boolean} isOnFirstSide
 */
export function partition(isOnFirstSide) {
  const { names, members } = currentPool();
  /** @type {string[][]} */
  const sides = [[], []];
  // The parser splits a range at its first two dots.
  const allowsRanges = !names.some(name => `${name}.`.includes(".."));
  for (let first = 0, last = 0; first < names.length; first = ++last) {
    while (allowsRanges && last + 1 < members && isOnFirstSide(last + 1) === isOnFirstSide(first)) last++;
    sides[isOnFirstSide(first) ? 0 : 1].push(first === last ? names[first] : `${names[first]}..${names[last]}`);
  }
  if (!sides.every(side => side.length)) return;
  // One host or one range stands against all others, whatever their number. Hosts that claim a name must be listed.
  const single = names.length === members ? sides.find(side => side.length === 1 && !side[0].endsWith(`..${names.at(-1)}`)) : undefined;
  add("fault", { partition: single?.[0] ?? sides });
}

/**
 * What each button does now; false if it does not apply.
 * @param {Frame} frame
 */
function actions(frame) {
  const { names, members, isWan } = currentPool();
  const [name, power] = [names[state.selected], frame.power[state.selected]];
  const isRunning = !isWan && power !== POWER.down;
  const event = `event-${state.tape.events.length + 1}`;
  return {
    crash: isRunning && (() => add("fault", { crash: [name] })),
    freeze: isRunning && (() => (power === POWER.paused ? end(["pause"]) : add("fault", { pause: [name] }))),
    restart: !isWan && (() => add("fault", { restart: [name] })),
    isolate: names.length > 1 && (() => partition(node => node === state.selected)),
    explain,
    event: !isWan && frame.running > 0 && (() => add("work", { event, ...(isRunning && power !== POWER.paused && { from: name }) })),
    split: names.length > 1 && (() => (names.length === members ? add("fault", { partition: [0.5, 0.5] }) : partition(node => node < names.length / 2))),
    heal: frame.cuts[0] > 0 && (() => end(["partition", "cut"])),
    undo: state.undo.length > 0 && (() => request(undo)),
  };
}

async function undo() {
  const text = state.undo.at(-1);
  if (text) await open(text, { time: state.time, isUndo: true });
}

/** @param {Frame} frame */
export function drawActions(frame) {
  for (const [id, action] of Object.entries(actions(frame))) {
    // Unlike `disabled`, this keeps the focus on a button that was just used.
    byId(id).ariaDisabled = String(!action);
    byId(id).onclick = action || null;
  }
  setText("freeze", frame.power[state.selected] === POWER.paused ? "Resume all" : "Pause node");
}
