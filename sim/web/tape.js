// The recorded changes of one pool, and its state at any time.

/** @import {Change, News} from "./types.js" */

// As `Field` in sim/play/src/tape.rs.
const FIELDS = /** @type {const} */ (["power", "side", "suspected", "failed", "teller", "event", "role", "quorum", "lock", "cuts", "view"]);
const EVENT = FIELDS.indexOf("event");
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

export class Tape {
  /** It is complete up to this time. */
  horizon = -1;
  /** @type {{name: string, deliveries: number[]}[]} */
  events = [];

  /** @param {number} hosts */
  constructor(hosts) {
    this.hosts = hosts;
    this.truth = new Track(hosts);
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
