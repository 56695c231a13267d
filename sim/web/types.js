// The answers of the engine (sim/play/src/). Times are microseconds.

/**
 * @typedef {object} Scenario
 * @property {string} text
 * @property {string} title
 * @property {string} description
 * @property {string} note Which retired keys the text names, or empty.
 * @property {string} seed
 * @property {number} duration
 * @property {Pool[]} pools The datacenters, then the WAN pool if there are several.
 */

/**
 * @typedef {object} Pool
 * @property {string} name
 * @property {boolean} isWan
 * @property {boolean} hasServers
 * @property {string[]} names The members, then the hosts that claim a name or an address.
 * @property {string[]} shortNames The same, short enough for the picture and still distinct.
 * @property {number} members
 * @property {string[]} keys
 * @property {[number, string][]} timeline
 * @property {number} omitted The entries that the timeline lacks.
 * @property {number} lossPpm
 * @property {number} latency
 * @property {number} latencyP99
 * @property {number} fanout
 * @property {number} interval
 */

/** @typedef {[at: number, node: number, field: number, value: number]} Change */
/** @typedef {{hash: string, outage: string | null, ended: string, problems: string[]}} Result */
/** @typedef {{horizon: number | null, truth: Change[], view: Change[], events: string[], result: Result | null}} News */

/**
 * `set` and `add` are TOML values. `end` lists the kinds of fault that end `at` a time.
 * @typedef {{path: (string | number)[]} & ({set: string} | {add: string} | {end: string[], at: string})} Edit
 */

export {};
