// The settings below the plot. Each is a key of the scenario.

/** @import {Edit, Pool} from "./types.js" */
import { byId, field, h } from "./dom.js";
import { currentPool, open, poolPath, request, state } from "./session.js";

/**
 * @typedef {object} Input
 * @property {string} label
 * @property {number[]} stops The positions of the slider. The field takes the values between them too.
 * @property {string} step
 * @property {(pool: Pool) => number | string} read
 * @property {(value: number, pool: Pool, typed: string) => Edit} write
 */

/** @type {(key: string, value: string | number) => Edit} */
const set = (key, value) => ({ path: [...poolPath(), ...key.split(".")], set: String(value) });
/** @param {number} value */
const millis = value => `"${Number(value.toFixed(3))}ms"`;

/** @type {Record<string, Input>} */
const INPUTS = {
  nodes: {
    label: "Nodes",
    stops: [1, 2, 3, 5, 10, 20, 30, 52, 100, 200, 500, 1000, 2000],
    step: "1",
    read: pool => pool.members,
    write: value => set("nodes", value),
  },
  loss: {
    label: "Packet loss, %",
    stops: [0, 1, 2, 5, 10, 15, 20, 25, 30, 40, 50, 75, 100],
    step: "any",
    read: pool => pool.lossPpm / 1e4,
    write(value) {
      if (value > 100) throw new Error(`A packet loss of ${value} % is impossible: enter 0 to 100 %.`);
      return set("network.loss", Number((value / 100).toFixed(6)));
    },
  },
  latency: {
    label: "Latency, ms",
    stops: [0.01, 0.1, 0.2, 0.5, 1, 2, 5, 10, 20, 50, 100, 200, 500],
    step: "any",
    read: pool => pool.latency / 1e3,
    write(value, { latency, latencyP99 }) {
      const tail = latency ? latencyP99 / latency : 1;
      return set("network.latency", tail > 1 ? `{ median = ${millis(value)}, p99 = ${millis(value * tail)} }` : millis(value));
    },
  },
  fanout: {
    label: "Fanout",
    stops: [1, 2, 3, 4, 5, 6, 8, 10, 15, 20],
    step: "1",
    read: pool => pool.fanout,
    write: value => set("config.gossip_nodes", value),
  },
  interval: {
    label: "Gossip interval, ms",
    stops: [10, 20, 50, 100, 200, 300, 500, 1000, 2000],
    step: "any",
    read: pool => pool.interval / 1e3,
    write: value => set("config.gossip_interval", millis(value)),
  },
  seed: {
    label: "Seed",
    stops: Array.from({ length: 20 }, (_, index) => index + 1),
    step: "1",
    read: () => state.scenario.seed,
    // A seed can have more bits than a number.
    write: (value, _, typed) => ({ path: ["seeds"], set: `[${/^\d+$/.test(typed) ? BigInt(typed) : value}]` }),
  },
};

/** @type {Map<string, string>} A moving slider outruns the engine, and only its last value counts. */
const waiting = new Map();
/** The field whose value the user has not finished. */
let typing = "";

/** @type {(id: string, value: string) => void} */
function change(id, value) {
  if (!currentPool()) return;
  if (!waiting.size) request(applyWaiting);
  waiting.set(id, value);
}

async function applyWaiting() {
  const changes = [...waiting];
  waiting.clear();
  try {
    const edits = changes.map(([id, value]) => INPUTS[id].write(Number(value), currentPool(), value));
    await open(state.scenario.text, { edits, time: state.time });
  } finally {
    drawInputs();
  }
}

export function drawInputs() {
  for (const [id, { stops, read }] of Object.entries(INPUTS)) {
    if (waiting.has(id) || id === typing) continue;
    const [value, slider] = [String(read(currentPool())), field(`${id}-slider`)];
    field(id).value = slider.ariaValueText = value;
    slider.value = String(stops.filter(stop => stop < Number(value)).length);
    field(id).disabled = slider.disabled = id === "nodes" && currentPool().isWan;
  }
}

export function setUpInputs() {
  for (const [id, { label, stops, step }] of Object.entries(INPUTS)) {
    const slider = h("input", { id: `${id}-slider`, type: "range", max: String(stops.length - 1), ariaLabel: label });
    const number = h("input", { id, type: "number", min: "0", step, required: true, value: "0" });
    slider.oninput = () => change(id, (number.value = String(stops[slider.valueAsNumber])));
    number.oninput = () => (typing = id);
    number.onblur = () => (typing = "");
    number.onchange = () => {
      typing = "";
      if (number.reportValidity()) change(id, number.value);
    };
    byId("inputs").append(h("label", { htmlFor: id }, label), slider, number);
  }
}
