// The menu of scenarios: three for a newcomer, then the library by subject.

import { h } from "./dom.js";

const FIRST = ["start", "zone-cut", "three-servers"];
/** The first that matches a scenario's name, or else its text, has it. @type {[string, RegExp][]} */
const GROUPS = [
  ["Incidents in production", /^[a-z]+-\d{4}$/],
  ["Servers", /^(servers\b|\[servers|\[\[datacenter)/m],
  ["Partitions", /^(partition|cut) =/m],
  ["Other faults", /^\[\[fault/m],
  ["Gossip without faults", /^title/m],
];

/** @param {[name: string, text: string][]} library */
export function menuGroups(library) {
  const groups = new Map(["Start here", ...GROUPS.map(([label]) => label).reverse()].map(label => [label, h("optgroup", { label })]));
  const rank = (/** @type {string} */ name) => (FIRST.includes(name) ? FIRST.indexOf(name) : FIRST.length);
  for (const [name, text] of library.slice().sort(([one], [other]) => rank(one) - rank(other))) {
    const [label] = FIRST.includes(name) ? ["Start here"] : (GROUPS.find(([, it]) => it.test(name) || it.test(text)) ?? GROUPS[0]);
    const title = /^title = "(.*)"/m.exec(text)?.[1];
    groups.get(label)?.append(new Option(title ? `${title} (${name})` : name, name));
  }
  return groups.values();
}
