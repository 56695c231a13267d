// What the user has typed into a form. A draft outlives updates of its object and visits to other views, until it is saved or
// discarded. It compares contents and never indexes, because after a restore an index can fall, or stand for another value.

import { addressOf, followWith, routeOf } from "./route.js";
import { datacenter, redraw, state } from "./state.js";

/**
 * How a kind of object appears in a form.
 * @template Version, Fields
 * @typedef {object} Form
 * @property {string} noun
 * @property {Fields} blank
 * @property {(version: Version) => Fields} fieldsOf
 * @property {(one: any, other: any) => boolean} areEqual Compares two values of one field.
 * @property {(fields: Fields) => string | undefined} [whyGone] Says why the object is gone, if nobody had to delete it.
 */

/**
 * The route of an address, with its datacenter. Links may name the agent's own, as Consul's do, or leave it out.
 * @param {string} address
 * @returns {import("./route.js").Route}
 */
function locate(address) {
  const { view, params } = routeOf(address);
  return { view, params: { ...params, dc: params.dc || state.agent.dc } };
}

/**
 * @template Version The object as the API has it.
 * @template {Record<string, unknown>} Fields
 */
export class Draft {
  /** @type {Version | null} The version that the view has last received. */
  latest = null;
  /** @type {Fields | null} What is stored now; null if the object does not exist. */
  stored = null;
  /** @type {Fields | null} What was stored when the edit began. */
  #base = null;
  isSaving = false;
  /** The kind and the name of its object. */
  label = "";

  /**
   * @param {Form<Version, Fields>} form
   * @param {string} address That of its view.
   */
  constructor(form, address) {
    this.form = form;
    this.address = address;
    /** What the form shows. */
    this.fields = form.blank;
  }

  /**
   * @param {Fields | null} one
   * @param {Fields | null} other
   */
  #areEqual(one, other) {
    return one && other ? Object.keys(one).every(name => this.form.areEqual(one[name], other[name])) : one === other;
  }

  /** @param {string} address */
  isAt(address) {
    return addressOf(locate(this.address)) === addressOf(locate(address));
  }

  /** What the list of unsaved edits calls it. */
  title() {
    const { dc } = locate(this.address).params;
    return dc === datacenter() ? this.label : `${this.label} in ${dc}`;
  }

  isEdited() {
    return !this.#areEqual(this.fields, this.#base ?? this.form.blank);
  }

  hasConflict() {
    return !this.isSaving && !this.#areEqual(this.#base, this.stored);
  }

  whyGone() {
    return this.stored ? undefined : this.form.whyGone?.(this.fields);
  }

  /** @param {Partial<Fields>} changes */
  edit(changes) {
    this.fields = { ...this.fields, ...changes };
    // "Saved" no longer describes the form.
    if (!state.notice?.isError) state.notice = null;
    redraw();
  }

  discard() {
    [this.#base, this.fields] = [this.stored, this.stored ?? this.form.blank];
  }

  /**
   * A version of the object has arrived. It replaces the draft unless that would lose an edit.
   * @param {Version | null} version
   */
  learn(version) {
    [this.latest, this.stored] = [version, version && this.form.fieldsOf(version)];
    if (!this.isSaving && (!this.isEdited() || this.#areEqual(this.fields, this.stored))) this.discard();
  }

  /**
   * Writes the fields, unless the object has changed since the edit began. What the user types meanwhile stays, as an edit of the
   * saved object.
   * @param {() => Promise<Version | null>} read Asks the leader.
   * @param {(fields: Fields, current: Version | null) => Promise<Fields>} write Resolves to what is stored then.
   * @param {boolean} [overwrites] The user has seen the conflict, and replaces the stored version that it shows.
   */
  async save(read, write, overwrites = false) {
    const [sent, expected] = [this.fields, overwrites ? this.stored : this.#base];
    this.isSaving = true;
    try {
      const current = await read();
      this.learn(current);
      if (!this.#areEqual(this.stored, expected) && !this.#areEqual(this.stored, sent)) {
        throw new Error(`${this.whyGone() ?? `Conflict: this ${this.form.noun} was changed by someone else.`} Nothing was saved.`);
      }
      const saved = await write(sent, current);
      const typed = Object.entries(this.fields).filter(([name, value]) => value !== sent[name]);
      [this.#base, this.stored, this.fields] = [saved, saved, { ...saved, ...Object.fromEntries(typed) }];
    } finally {
      this.isSaving = false;
      // The view may have received a version meanwhile that is newer than the one that this call knows.
      dispatchEvent(new Event("refresh"));
    }
  }
}

/** @type {Set<Draft<any, any>>} */
const drafts = new Set();

/**
 * The draft of the current view.
 * @template Version
 * @template {Record<string, unknown>} Fields
 * @param {Form<Version, Fields>} form
 * @returns {Draft<Version, Fields>}
 */
export function currentDraft(form) {
  // The address bar changes before the view does.
  const address = addressOf(state.route);
  for (const other of drafts) if (!other.isAt(address) && !other.isEdited() && !other.isSaving) drafts.delete(other);
  const draft = [...drafts].find(other => other.isAt(address)) ?? new Draft(form, address);
  draft.address = address;
  drafts.add(draft);
  return draft;
}

export const editedDrafts = () => [...drafts].filter(draft => draft.isEdited());

/**
 * The object of a draft has been created, and has this address now. The user keeps the form, with its focus.
 * @param {Draft<any, any>} draft
 * @param {string} address
 */
export function move(draft, address) {
  const before = draft.address;
  for (const other of drafts) if (other !== draft && other.isAt(address)) drafts.delete(other);
  draft.address = address;
  followWith(before, address, { keepsForm: true });
}

/** @param {Draft<any, any>} draft */
export const forget = draft => void drafts.delete(draft);

export const forgetDrafts = () => drafts.clear();

addEventListener("beforeunload", event => {
  if (editedDrafts().length > 0) event.preventDefault();
});
