// The time that the picture shows: play, pause, step and seek.

import { byId, field, seconds, setText } from "./dom.js";
import { horizon, state, update } from "./session.js";

/** At automatic speed an event takes this long on screen to reach nine nodes in ten. */
const SPREAD_MICROS = 3e6;
/** With more events the run would hardly move. */
const SLOWED_EVENTS_MAX = 20;

/** @param {number} elapsed Real microseconds. */
function nextTime(elapsed) {
  const [{ time, tape }, speed] = [state, field("speed").value];
  if (speed !== "auto") return time + elapsed * Number(speed);
  for (const { deliveries } of tape.events.length <= SLOWED_EVENTS_MAX ? tape.events : []) {
    const [start, most] = [deliveries[0], deliveries[Math.floor(0.9 * deliveries.length)]];
    if (time < start) return Math.min(start, time + elapsed);
    if (time < start + 1.5 * (most - start)) return time + elapsed * Math.min(1, (most - start) / SPREAD_MICROS);
  }
  return time + elapsed;
}

/** @param {number} elapsed Real microseconds. */
export function tick(elapsed) {
  if (state.isPlaying && state.time < horizon()) update({ time: Math.min(nextTime(elapsed), horizon()) });
}

const isAtEnd = () => state.time >= state.scenario.duration;

export function drawTransport() {
  const { time, scenario, isPlaying } = state;
  Object.assign(field("time"), { max: scenario.duration / 1e6, value: time / 1e6, ariaValueText: seconds(time) });
  setText("clock", seconds(time, 4));
  setText("play", isAtEnd() ? "Replay" : isPlaying ? "Pause" : "Play");
}

export function setUpTransport() {
  byId("play").onclick = () => update(isAtEnd() ? { time: 0, isPlaying: true } : { isPlaying: !state.isPlaying });
  byId("back").onclick = () => update({ time: state.tape.around(state.time).before, isPlaying: false });
  byId("step").onclick = () => update({ time: state.tape.around(state.time).after, isPlaying: false });
  byId("time").oninput = () => update({ time: Math.round(field("time").valueAsNumber * 1e6) });
  document.onkeydown = ({ key, target, ctrlKey, metaKey, altKey }) => {
    const isTyping = target instanceof Element && target.matches("textarea, select, [type=number]");
    const id = { j: "back", k: "play", l: "step" }[key.toLowerCase()];
    if (id && !(isTyping || ctrlKey || metaKey || altKey)) byId(id).click();
  };
}
