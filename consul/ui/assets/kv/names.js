// Key names. The page handles them percent-encoded, with plain slashes, because a key need not be UTF-8.

import { h } from "../dom.js";
import { link } from "../route.js";

/** @param {string} text */
export const encode = text => encodeURIComponent(text.replace(/\p{Surrogate}/gu, "\ufffd")).replaceAll("%2F", "/");

/** @param {string} key */
export function textOf(key) {
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return key.replace(/(%[0-9a-f]{2})+/gi, run => decoder.decode(Uint8Array.from(run.slice(1).split("%"), byte => parseInt(byte, 16))));
}

/**
 * The folder that holds a key or a folder.
 * @param {string} key
 */
export const parentOf = key => key.slice(0, key.slice(0, -1).lastIndexOf("/") + 1);

/**
 * Links to the folders above a key. A very deep key shows the nearest ones.
 * @param {string} key
 */
export function breadcrumbs(key) {
  const links = [];
  for (let folder = parentOf(key); folder && links.length < 20; folder = parentOf(folder)) {
    links.unshift(h("a", { href: link("kv", { key: folder }) }, h("bdi", {}, textOf(folder.slice(parentOf(folder).length)))));
  }
  return h("p", { class: "crumbs" }, h("a", { href: link("kv") }, "KV store"), links);
}
