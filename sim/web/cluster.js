// The picture of the cluster, and what the pointer does in it.

/** @import {Surface} from "./dom.js" */
/** @import {Frame} from "./tape.js" */
import { partition } from "./actions.js";
import { byId, isStale, surface } from "./dom.js";
import { layout } from "./layout.js";
import { currentPool, explain, state, update } from "./session.js";
import { POWER, ROLES } from "./tape.js";

/** @typedef {{label: string, tone: string, sign?: string}} Look */

/** @type {Look[]} */
const BY_POWER = [
  { label: "down", tone: "down", sign: "×" },
  { label: "running", tone: "up" },
  { label: "paused", tone: "stalled", sign: "II" },
  { label: "slow or blocked", tone: "stalled", sign: "~" },
];
/** @type {Look[]} */
const BY_VIEW = [
  { label: "unknown", tone: "paper" },
  { label: "alive", tone: "up" },
  { label: "suspect", tone: "suspect", sign: "?" },
  { label: "failed", tone: "failed", sign: "×" },
  { label: "leaving", tone: "stalled", sign: "→" },
  { label: "left", tone: "down", sign: "–" },
];
const NAMED_MAX = 12;
const DRAG_MIN = 24;
const TURN = 2 * Math.PI;
const reducedMotion = matchMedia("(prefers-reduced-motion: reduce)");

/** @type {number[][]} */
let places = [];
let radius = 0;
/** @type {string[]} What is written in each node. */
let numbers = [];
/** @type {number[][] | null} The two ends of the line that is being drawn. */
let drag = null;

/** @type {(frame: Frame, node: number) => Look} */
export function look(frame, node) {
  if (state.observer >= 0) return BY_VIEW[node < currentPool().members ? frame.view[node] : 0];
  if (frame.power[node] !== POWER.up || frame.eventName === undefined) return BY_POWER[frame.power[node]];
  return frame.hasEvent(node) ? { label: `got “${frame.eventName}”`, tone: "told" } : { label: "running without the event", tone: "up" };
}

/** @type {(frame: Frame, node: number) => string[]} */
function captions(frame, node) {
  const isCutOff = currentPool().hasServers && frame.power[node] && !frame.canWrite(node);
  const all = [node === state.observer && "observer", ROLES[frame.role[node]], frame.lock[node] && "holds the lock", isCutOff && "cannot write"];
  return all.filter(Boolean).map(String);
}

/** @param {number[][]} targets */
function glide(targets) {
  if (places.length !== targets.length || reducedMotion.matches) places = targets;
  places = places.map(([x, y], node) => {
    const [dx, dy] = [targets[node][0] - x, targets[node][1] - y];
    if (Math.hypot(dx, dy) < 1) return targets[node];
    state.needsDrawing = true;
    return [x + dx / 5, y + dy / 5];
  });
}

/**
 * The first or the last number in each name, whichever tells more nodes apart: 7 for `host7.dc1` and for `eu-west-1-host7`.
 * @param {string[]} names
 */
function numbersIn(names) {
  const [first, last] = [0, -1].map(place => names.map(name => name.match(/\d+/g)?.at(place)?.slice(-3) ?? ""));
  return new Set(last).size > new Set(first).size ? last : first;
}

/** @param {Frame} frame */
export function drawCluster(frame) {
  if (isStale("numbers", currentPool())) numbers = numbersIn(currentPool().names);
  const canvas = surface("cluster");
  const wanted = layout(frame.side, canvas.width, canvas.height);
  radius = wanted.radius;
  glide(wanted.places);
  for (const wall of wanted.walls) canvas.stroke([wall.slice(0, 2), wall.slice(2)], "failed", 2, [7, 6]);
  if (state.observer < 0) drawPaths(canvas, frame);
  canvas.pen.font = `${Math.min(15, Math.round(radius * 0.85))}px system-ui, sans-serif`;
  places.forEach((_, node) => drawNode(canvas, frame, node));
  canvas.pen.font = "11px system-ui, sans-serif";
  places.forEach((_, node) => drawCaption(canvas, frame, node));
  if (drag) canvas.stroke(drag, "failed", 2, [7, 6]);
}

/**
 * The hops of the newest event. They fade within seconds.
 * @type {(canvas: Surface, frame: Frame) => void}
 */
function drawPaths({ pen, stroke }, frame) {
  const age = state.time - (state.tape.events[Math.max(...frame.event) - 1]?.deliveries[0] ?? 0);
  const opacity = Math.min(0.5, 4 / Math.sqrt(places.length)) * (1 - age / 6e6);
  if (opacity <= 0) return;
  pen.globalAlpha = opacity;
  places.forEach((place, node) => frame.hasEvent(node) && stroke([places[frame.teller[node]], place], "told", 1));
  pen.globalAlpha = 1;
}

/** @type {(canvas: Surface, frame: Frame, node: number) => void} */
function drawNode({ pen, color, stroke }, frame, node) {
  const [[x, y], { tone, sign }] = [places[node], look(frame, node)];
  const thickness = Math.max(1, radius / 5);
  /** @type {(distance: number, from: number, share: number, tone: string, lineWidth: number) => void} */
  const arc = (distance, from, share, tone, lineWidth) => {
    if (share <= 0) return;
    Object.assign(pen, { strokeStyle: color(tone), lineWidth });
    pen.beginPath();
    pen.arc(x, y, distance, TURN * (from - 0.25), TURN * (from + share - 0.25));
    pen.stroke();
  };
  pen.fillStyle = color(tone);
  pen.beginPath();
  if (frame.role[node]) pen.roundRect(x - 0.9 * radius, y - 0.9 * radius, 1.8 * radius, 1.8 * radius, radius / 3);
  else pen.arc(x, y, radius, 0, TURN);
  pen.fill();
  if (state.observer < 0) {
    const others = Math.max(1, frame.running - Number(frame.power[node] !== POWER.down));
    arc(radius + thickness, 0, frame.failed[node] / others, "failed", thickness);
    arc(radius + thickness, frame.failed[node] / others, frame.suspected[node] / others, "suspect", thickness);
  }
  if (node === state.selected) arc(radius + 1.5 * thickness + 2, 0, 1, "ink", 1.5);
  if (currentPool().hasServers && frame.power[node] && !frame.canWrite(node)) {
    stroke([[x - 0.7 * radius, y + 0.7 * radius], [x + 0.7 * radius, y - 0.7 * radius]], "failed", 1.5);
  }
  if (radius < 9) return;
  pen.fillStyle = color(tone === "told" || tone === "failed" ? "on-accent" : "ink");
  pen.fillText(sign ?? numbers[node], x, y + 1);
}

/** @type {(canvas: Surface, frame: Frame, node: number) => void} */
function drawCaption({ pen, color, height }, frame, node) {
  const [[x, y], isNamed] = [places[node], places.length <= NAMED_MAX];
  const isNotable = ROLES[frame.role[node]] === "leader" || frame.lock[node] > 0 || node === state.observer;
  if (!isNamed && !isNotable) return;
  /** @type {(text: string, y: number, tone: string) => void} */
  const write = (text, y, tone) => {
    Object.assign(pen, { fillStyle: color(tone), strokeStyle: color("sheet"), lineWidth: 4 });
    pen.strokeText(text, x, y, 160);
    pen.fillText(text, x, y, 160);
  };
  const [lines, gap] = [captions(frame, node), 1.3 * radius + 10];
  if (isNamed) write(currentPool().shortNames[node], y - gap, "ink");
  const top = Math.min(y + gap, height + 6 - 12 * lines.length);
  lines.forEach((line, index) => write(line, top + 12 * index, isNotable ? "accent" : "soft"));
}

/**
 * -1 if none is near.
 * @param {PointerEvent} event
 */
function nodeAt({ offsetX, offsetY }) {
  const distances = places.map(([x, y]) => Math.hypot(x - offsetX, y - offsetY));
  const least = Math.min(...distances);
  return least <= radius + 10 ? distances.indexOf(least) : -1;
}

/** @param {PointerEvent} event */
function release(event) {
  if (!drag || !places.length) return;
  const [[x, y], node] = [drag[0], nodeAt(event)];
  const [dx, dy] = [event.offsetX - x, event.offsetY - y];
  if (Math.hypot(dx, dy) >= DRAG_MIN) {
    partition(it => dx * (places[it][1] - y) > dy * (places[it][0] - x));
  } else if (node >= 0) {
    const frame = state.tape.at(state.time);
    update({ selected: node, why: "" });
    const isAccused = frame.failed[node] || frame.suspected[node] || frame.power[node] === POWER.down;
    if (state.observer < 0 ? isAccused : look(frame, node).sign) explain();
  }
}

export function setUpCluster() {
  const canvas = byId("cluster");
  canvas.onpointerdown = event => {
    if (event.button !== 0) return;
    canvas.setPointerCapture(event.pointerId);
    drag = [[event.offsetX, event.offsetY]];
  };
  canvas.onpointermove = event => {
    if (drag) {
      drag[1] = [event.offsetX, event.offsetY];
      return update();
    }
    const [node, frame] = [nodeAt(event), state.tape.at(state.time)];
    const name = currentPool()?.names[node];
    canvas.style.cursor = name ? "pointer" : "";
    canvas.title = name ? [name, look(frame, node).label, ...captions(frame, node)].join(", ") : "";
  };
  canvas.onpointerup = release;
  canvas.onlostpointercapture = () => {
    drag = null;
    update();
  };
}
