// The run that is shown, over its whole time: its faults, and what they do to the cluster.

import { byId, seconds, surface } from "./dom.js";
import { currentPool, state } from "./session.js";

const MARGIN = { left: 40, right: 18, top: 10, bottom: 22 };
const LINES = /** @type {const} */ ([
  { key: "running", tone: "soft", width: 1.2, dashes: [2, 3] },
  { key: "told", tone: "told", width: 1.6, dashes: [] },
  { key: "writing", tone: "serf", width: 2, dashes: [6, 3] },
  { key: "seen", tone: "ink", width: 2.2, dashes: [] },
]);

export function drawCourse() {
  const { tape: { course, horizon, events }, scenario: { duration }, time } = state;
  const { hasServers, timeline } = currentPool();
  const { pen, width, height, color, stroke } = surface("course");
  const x = (/** @type {number} */ at) => MARGIN.left + ((width - MARGIN.left - MARGIN.right) * at) / duration;
  const y = (/** @type {number} */ share) => MARGIN.top + (1 - share) * (height - MARGIN.top - MARGIN.bottom);
  const end = (/** @type {number} */ index) => x(course[index + 1]?.at ?? Math.max(horizon, course[index].at));

  pen.fillStyle = color("line");
  pen.beginPath();
  course.forEach(({ at, isFaulty }, index) => {
    if (isFaulty) pen.rect(x(at), y(1), end(index) - x(at), y(0) - y(1));
  });
  pen.fill();
  for (const [at] of timeline) stroke([[x(at), y(0)], [x(at), y(0) + 5]], "edge", 1);
  pen.fillStyle = color("soft");
  for (const share of [0, 0.5, 1]) {
    stroke([[x(0), y(share)], [x(duration), y(share)]], "line", 1);
    pen.fillText(seconds(share * duration, duration < 1e7 ? 1 : 0), x(share * duration), y(0) + 14);
    pen.fillText(`${100 * share}%`, MARGIN.left / 2, y(share));
  }
  const isShown = { running: true, seen: true, told: events.length > 0, writing: hasServers };
  for (const { key, tone, width: lineWidth, dashes } of LINES) {
    byId(`course-${key}`).hidden = !isShown[key];
    const steps = course.flatMap((it, index) => [[x(it.at), y(it[key])], [end(index), y(it[key])]]);
    if (isShown[key]) stroke(steps, tone, lineWidth, [...dashes]);
  }
  stroke([[x(time), y(0)], [x(time), y(1)]], "edge", 1.5);
}
