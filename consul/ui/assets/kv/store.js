// Reads and writes of keys. A name that a path would change, such as ../agent/leave, goes into the body of a transaction.

import { isSafePath, request } from "../api.js";
import { readBeforeWrite, write } from "../write.js";
import { textOf } from "./names.js";
import { toBase64 } from "./value.js";

/** @typedef {import("../types.js").Entry} Entry */

/**
 * The key in a path, or undefined. The address bar can hold anything, so every character but a few is escaped.
 * @param {string} key
 */
function pathOf(key) {
  const escaped = key.replace(/[^\w/%.~-]|%(?![0-9a-f]{2})/giu, encodeURIComponent);
  return isSafePath(escaped) ? `kv/${escaped}` : undefined;
}

/**
 * Whether `consul kv get` and GET /v1/kv/ can reach a key.
 * @param {string} key
 */
export const hasPath = key => pathOf(key) !== undefined;

/**
 * Resolves to false if its check-and-set fails, and throws if it fails for another reason. The agent answers both with 409.
 * @param {string} dc
 * @param {Record<string, string>} texts
 * @param {Record<string, string>} numbers Digits, which JSON.stringify would round.
 */
async function transact(dc, texts, numbers = {}) {
  const fields = Object.entries(numbers).map(([name, digits]) => `,"${name}":${digits}`).join("");
  const body = `[{"KV":${JSON.stringify(texts).slice(0, -1)}${fields}}}]`;
  const response = await write("PUT", "txn", { dc }, { body, accept: 409 });
  if (response.ok) return true;
  const reason = (await response.json()).Errors[0].What;
  if (/^failed to (set|delete) key .*, index is stale$/s.test(reason)) return false;
  throw new Error(reason);
}

/**
 * From the leader.
 * @param {string} dc
 * @param {string} key
 * @returns {Promise<Entry | null>}
 */
export const readKey = (dc, key) => readBeforeWrite("internal/ui/summary/key", { dc, key });

/**
 * @param {string} dc
 * @param {string} key
 * @returns {Promise<{Keys: number, Bytes: number, Locks: number, index: string | null}>}
 */
export async function readTree(dc, key) {
  const response = await request("GET", "internal/ui/summary/keys", { dc, key, limit: "1" });
  return { ...(await response.json()), index: response.headers.get("X-Consul-Index") };
}

/**
 * Keeps the flags. Resolves to false if the key is not `base` any more.
 * @param {string} dc
 * @param {string} key
 * @param {Uint8Array<ArrayBuffer>} bytes
 * @param {Entry | null} base null: the key must not exist.
 * @returns {Promise<boolean>}
 */
export async function writeKey(dc, key, bytes, base) {
  const [path, cas, flags] = [pathOf(key), base?.ModifyIndex ?? "0", base?.Flags ?? "0"];
  if (path) return (await write("PUT", path, { dc, cas, flags }, { body: bytes })).json();
  return transact(dc, { Verb: "cas", Key: textOf(key), Value: toBase64(bytes) }, { Index: cas, Flags: flags });
}

/**
 * Resolves to false if the key is not `base` any more.
 * @param {string} dc
 * @param {string} key
 * @param {Entry} base
 * @returns {Promise<boolean>}
 */
export async function deleteKey(dc, key, { ModifyIndex }) {
  const path = pathOf(key);
  if (path) return (await write("DELETE", path, { dc, cas: ModifyIndex })).json();
  return transact(dc, { Verb: "delete-cas", Key: textOf(key) }, { Index: ModifyIndex });
}

/**
 * @param {string} dc
 * @param {string} prefix
 */
export async function deleteTree(dc, prefix) {
  const path = pathOf(prefix);
  await (path ? write("DELETE", path, { dc, recurse: "1" }) : transact(dc, { Verb: "delete-tree", Key: textOf(prefix) }));
}
