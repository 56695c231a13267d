// The recorded changes of one pool, and its state at any time.

/** @import {Change, News} from "./types.js" */

// As `Field` in sim/play/src/tape.rs.
const FIELDS = /** @type {const} */ (["power", "side", "suspected", "failed", "teller", "event", "role", "quorum", "lock", "cuts", "view"]);
const EVENT = FIELDS.indexOf("event");
const TELLER = FIELDS.indexOf("teller");
/** The course of a run has one point for the deliveries in so many microseconds. */
const DELIVERY_STEP = 50_000;
const VIEW_OF_ALL = FIELDS.length;
export const POWER = { down: 0, up: 1, paused: 2, slow: 3 };
export const ROLES = ["", "follower", "candidate", "leader"];

/** A list of changes in order of time, applied up to a cursor. */
class Track {
  /** @type {Change[]} */
  changes = [];
  cursor = 0;

  /** @param {number} hosts */
  constructor(hosts) {
    const columns = Object.fromEntries(FIELDS.map(name => [name, new Uint32Array(hosts)]));
    this.now = /** @type {Record<typeof FIELDS[number], Uint32Array>} */ (columns);
  }

  /** @param {number} time */
  seek(time) {
    if (this.changes[this.cursor - 1]?.[0] > time) {
      for (const column of Object.values(this.now)) column.fill(0);
      this.cursor = 0;
    }
    while (this.changes[this.cursor]?.[0] <= time) {
      const [, node, field, value] = this.changes[this.cursor++];
      if (field === VIEW_OF_ALL) this.now.view.fill(value);
      else this.now[FIELDS[field]][node] = value;
    }
  }
}

/**
 * Shares from 0 to 1, from the time `at` on.
 * @typedef {object} Point
 * @property {number} at
 * @property {number} running Of all hosts.
 * @property {number} seen Of the pairs of running nodes: the first does not hold the second as failed.
 * @property {number} told Of the running nodes: it has the newest event.
 * @property {number} writing Of the running nodes: it reaches a leader with a quorum.
 * @property {boolean} isFaulty A link is cut, or a host is paused or slow.
 */

/**
 * @param {number} at
 * @param {Track["now"]} now
 * @returns {Point}
 */
function measure(at, { power, failed, event, role, quorum, cuts }) {
  const running = [...power.keys()].filter(node => power[node]);
  const share = (/** @type {(node: number) => unknown} */ has) => running.filter(has).length / (running.length || 1);
  const accusations = running.reduce((sum, node) => sum + failed[node], 0);
  const newest = Math.max(...event);
  const hasLeader = role.some((it, node) => ROLES[it] === "leader" && quorum[node]);
  return {
    at,
    running: running.length / power.length,
    seen: 1 - accusations / (running.length * (running.length - 1) || 1),
    told: share(node => newest > 0 && event[node] === newest),
    writing: share(node => hasLeader && quorum[node]),
    isFaulty: cuts[0] > 0 || power.some(it => it > POWER.up),
  };
}

export class Tape {
  /** It is complete up to this time. */
  horizon = -1;
  /** @type {{name: string, deliveries: number[]}[]} */
  events = [];
  /** @type {Point[]} */
  course = [];

  /** @param {number} hosts */
  constructor(hosts) {
    this.hosts = hosts;
    this.truth = new Track(hosts);
    this.latest = Object.assign(new Track(hosts), { changes: this.truth.changes });
    this.view = new Track(hosts);
  }

  forgetView() {
    this.view = new Track(this.hosts);
  }

  get lengths() {
    return { truth: this.truth.changes.length, view: this.view.changes.length, events: this.events.length };
  }

  /** @param {News} news */
  append(news) {
    this.horizon = news.horizon ?? -1;
    for (const name of news.events) this.events.push({ name, deliveries: [] });
    for (const change of news.view) this.view.changes.push(change);
    for (const change of news.truth) {
      this.truth.changes.push(change);
      if (change[2] === EVENT) this.events[change[3] - 1].deliveries.push(change[0]);
    }
    // Deliveries have times of their own; all else is sampled at common times.
    for (const [at, , field] of news.truth) {
      const [next] = this.truth.changes[this.latest.cursor] ?? [Infinity];
      const isDelivery = field === EVENT || field === TELLER;
      if (at >= next + DELIVERY_STEP) this.extend(next + DELIVERY_STEP - 1);
      if (at >= next && !isDelivery) this.extend(at);
    }
    if (this.latest.cursor < this.truth.changes.length) this.extend(this.truth.changes[this.truth.changes.length - 1][0]);
  }

  /** @param {number} time */
  extend(time) {
    this.latest.seek(time);
    this.course.push(measure(time, this.latest.now));
  }

  /** @param {number} time */
  at(time) {
    this.truth.seek(time);
    this.view.seek(time);
    const { power, role, quorum, event } = this.truth.now;
    const newest = Math.max(...event);
    const hasLeader = role.some((it, node) => ROLES[it] === "leader" && quorum[node]);
    return {
      ...this.truth.now,
      view: this.view.now.view,
      running: power.filter(Boolean).length,
      eventName: this.events[newest - 1]?.name,
      hasEvent: (/** @type {number} */ node) => newest > 0 && event[node] === newest,
      canWrite: (/** @type {number} */ node) => hasLeader && quorum[node] > 0,
    };
  }

  /**
   * The times of the last change before `time`, and of the first one after it.
   * @param {number} time
   */
  around(time) {
    let [before, after] = [0, Math.max(time, this.horizon)];
    for (const [at] of this.truth.changes.concat(this.view.changes)) {
      if (at < time) before = Math.max(before, at);
      else if (at > time) after = Math.min(after, at);
    }
    return { before, after };
  }
}

/** @typedef {ReturnType<Tape["at"]>} Frame */
