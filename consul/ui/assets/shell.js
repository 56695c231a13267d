// What surrounds every view: navigation, the datacenter switch, and the state of the connection.

import { account } from "./account.js";
import { HAS_ACLS } from "./credentials.js";
import { h } from "./dom.js";
import { age } from "./format.js";
import { link } from "./route.js";
import { datacenter, redraw, state } from "./state.js";
import { badge } from "./widgets.js";

const SECTIONS = [
  ["overview", "Overview"], ["services", "Services"], ["nodes", "Nodes"], ["kv", "KV"], ["sessions", "Sessions"], ["servers", "Servers"],
  ["load", "Load"], ...(HAS_ACLS ? [["tokens", "ACLs"]] : []),
];

const TROUBLE = new Map([
  ["no-agent", ["Agent lost", "The agent that serves this page does not answer."]],
  ["no-servers", ["No servers", "The agent runs, but no server of this datacenter answers it."]],
  ["no-leader", ["No leader", "The servers have no leader: writes fail, and health is not updated."]],
]);

/** @param {string} section */
function datacenterSwitch(section) {
  const onchange = (/** @type {{target: HTMLSelectElement}} */ { target }) => {
    location.hash = link(section, { dc: target.value === state.agent.dc ? "" : target.value });
  };
  const names = [...new Set([...state.datacenters, datacenter()])];
  return h("label", {}, h("span", { class: "wide-only" }, "Datacenter"),
    h("select", { name: "dc", "aria-label": "Datacenter", value: datacenter(), onchange },
      names.map(name => h("option", { key: name, value: name }, name))));
}

/** @param {string} section */
export function header(section) {
  const entry = (/** @type {string[]} */ [view, text]) => h("a", { href: link(view), "aria-current": view === section && "page" }, text);
  const { state: how } = state.connection;
  const [label] = TROUBLE.get(how) ?? [];
  return h("header", {},
    h("button", { class: "skip", onclick: () => document.querySelector("h1")?.focus() }, "Skip to content"),
    h("div", { class: "bar" },
      h("a", { class: "brand", href: link("overview") }, "Uwasa"),
      h("nav", { "aria-label": "Main" }, SECTIONS.map(entry)),
      h("div", { class: "place" }, datacenterSwitch(section), label ? badge("critical", label) : badge(how === "live" ? "alive" : "", how),
        account())),
    banner());
}

/** The age changes every second, so it stands outside the part that screen readers announce. */
function banner() {
  const [label, text] = TROUBLE.get(state.connection.state) ?? [];
  const old = state.currentAt ? `The data is ${age(Date.now() - state.currentAt)} old.` : "";
  return h("div", { id: "banner", class: label && "shown" },
    h("span", { role: "alert" }, label && [h("strong", {}, `${label}. `), `${text} ${state.connection.detail} `]),
    label && h("span", {}, old));
}

export function notice() {
  const onclick = () => {
    state.notice = null;
    redraw();
  };
  const tone = state.notice ? (state.notice.isError ? "bad" : "good") : state.pendingWrites > 0 && "quiet";
  return h("div", { id: "notice", class: tone && `shown ${tone}` },
    h("span", { role: "status" }, state.notice?.text ?? (state.pendingWrites > 0 && "Sending the change…")),
    state.notice && h("button", { type: "button", onclick }, "Dismiss"));
}
