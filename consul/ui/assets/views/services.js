// All services, and one service.

import { h } from "../dom.js";
import { link } from "../route.js";
import { isOwnDatacenter, datacenter, state } from "../state.js";
import { badge, copyable, facts, failures, filters, paged, passing, serviceLink, table, tagList } from "../widgets.js";
import { instanceList } from "./instances.js";
import { followOutages, outages, refreshOutages } from "./outages.js";

/** @typedef {import("../types.js").Service} Service */

/** @type {import("../types.js").View} */
export const services = {
  section: "services",
  summary: "services",
  needs: () => [["service"], ["node"]],
  title: () => "Services",
  /** @param {{Tags: import("../types.js").Some<string>, Page: import("../types.js").Page<Service>}} data */
  draw: ({ Tags, Page }) => [
    filters("Search services and tags", { status: true, tags: Tags.Items }),
    paged(Page, "No service is registered.", rows =>
      table(["Service", "Status", "Instances", "Tags"], rows, row => row.Name, row => [
        serviceLink(row.Name),
        h("span", { class: "chips" }, row.Status === "passing" ? badge("passing") : failures(row.Instances)),
        passing(row.Instances),
        row.Tags.Total > 0 && tagList(row.Tags),
      ])),
  ],
};

/**
 * With the tag of the filter, if there is one.
 * @param {string} name
 * @param {string | undefined} tag
 */
function dnsName(name, tag) {
  if (!/^[\w-]{1,63}$/.test(name)) return "None: the name is no DNS label.";
  const labels = [/^[\w.-]+$/.test(tag ?? "") && tag, name, "service", !isOwnDatacenter() && datacenter(), state.agent.domain];
  return copyable(labels.filter(Boolean).join("."));
}

/** @type {import("../types.js").View} */
export const service = {
  section: "services",
  summary: "service",
  needs: ({ name }) => [["service", name], ["node"]],
  limit: 20,
  title: ({ name }) => name ?? "Service",
  breadcrumbs: () => h("p", { class: "crumbs" }, h("a", { href: link("services") }, "Services")),
  start: followOutages,
  onData: refreshOutages,
  /** @param {import("../types.js").Instances} data */
  draw: (data, { name = "", tag }) => [
    facts([
      ["Instances", h("span", { class: "chips" }, passing(data.Instances), failures(data.Instances))],
      ["DNS name", dnsName(name, tag)],
    ]),
    ...instanceList(data, false),
    outages(name),
  ],
};
