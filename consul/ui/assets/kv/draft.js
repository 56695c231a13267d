// What the user has made of a key. It outlives updates of the key and visits to other views, until it is saved or discarded.

import { size } from "../format.js";
import { areEqual, decode, encodeLike, fromBase64 } from "./value.js";

/** @typedef {import("../types.js").Entry} Entry */

/** Far above any limit of the agent, and small enough for a browser. */
const FILE_BYTES_MAX = 64 << 20;

/** @param {Entry | null} entry */
const bytesOf = entry => fromBase64(entry?.Value ?? "");

export class Draft {
  /** @type {Entry | null} The version that the edit began with. */
  base = null;
  /** @type {Entry | null} The newest version that the page knows. */
  latest = null;
  /** The name of a new key. */
  name = "";
  /** @type {string | null} What the text area shows; null for a binary value. */
  text = "";
  /** The stored value or an uploaded file, and how the text area showed it. */
  #source = { bytes: new Uint8Array(), text: /** @type {string | null} */ (""), isUpload: false };

  /**
   * @param {Uint8Array<ArrayBuffer>} bytes
   * @param {boolean} isUpload
   */
  #load(bytes, isUpload) {
    this.text = decode(bytes);
    this.#source = { bytes, text: this.text, isUpload };
  }

  bytes() {
    const { bytes, text } = this.#source;
    return this.text === null || this.text === text ? bytes : encodeLike(this.text, bytes);
  }

  isEdited() {
    return this.#source.isUpload || this.text !== this.#source.text;
  }

  hasConflict() {
    return this.base?.ModifyIndex !== this.latest?.ModifyIndex;
  }

  /** @param {string} text */
  type(text) {
    this.text = text;
  }

  /** @param {File} file */
  async upload(file) {
    if (file.size > FILE_BYTES_MAX) throw new Error(`${file.name} has ${size(file.size)}, which is too large for a value.`);
    this.#load(new Uint8Array(await file.arrayBuffer()), true);
  }

  discard() {
    this.base = this.latest;
    this.#load(bytesOf(this.latest), false);
  }

  /**
   * A version of the key has arrived. It replaces the draft unless that would lose an edit.
   * @param {Entry | null} entry
   * @param {Uint8Array} [saved] What the user has just saved, and may have typed on from.
   */
  learn(entry, saved) {
    // A follower may answer with a version from before the user's own write.
    const isOutdated = entry && this.base && !saved && BigInt(entry.ModifyIndex) < BigInt(this.base.ModifyIndex);
    if (isOutdated && this.isEdited()) return;
    this.latest = entry;
    const bytes = bytesOf(entry);
    if (!this.isEdited() || (entry && areEqual(bytes, this.bytes()))) {
      this.discard();
    } else if (entry && saved && areEqual(bytes, saved)) {
      this.base = entry;
      this.#source = { bytes, text: decode(bytes), isUpload: false };
    }
  }
}

/** @type {Map<string, Draft>} */
const drafts = new Map();

/** @param {string} id */
export function draftOf(id) {
  for (const [other, draft] of drafts) if (other !== id && !draft.isEdited()) drafts.delete(other);
  const draft = drafts.get(id) ?? new Draft();
  drafts.set(id, draft);
  return draft;
}

/** @param {Draft} gone */
export function forget(gone) {
  for (const [id, draft] of drafts) if (draft === gone) drafts.delete(id);
}

addEventListener("beforeunload", event => {
  if ([...drafts.values()].some(draft => draft.isEdited())) event.preventDefault();
});
