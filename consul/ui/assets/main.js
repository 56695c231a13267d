// Starts the page: shows the view of the address, and keeps it current while the tab is visible.

import { describeToken } from "./account.js";
import { describeAgent, listDatacenters } from "./agent.js";
import { explain, hasStatus } from "./api.js";
import { watchConnection } from "./connection.js";
import { translatedAddress } from "./consul-links.js";
import { h, render } from "./dom.js";
import { unsavedEdits } from "./editor.js";
import { follow } from "./live.js";
import { accessNote, findHiding } from "./rights.js";
import { addressOf, currentRoute } from "./route.js";
import { expectScroll, restoreScroll, storedScroll } from "./scroll.js";
import { header, notice } from "./shell.js";
import { datacenter, state } from "./state.js";
import { policies, roles, tokens } from "./views/acl.js";
import { policy, role, token } from "./views/acl-object.js";
import { key, newKey } from "./views/key.js";
import { kv } from "./views/kv.js";
import { load } from "./views/load.js";
import { node, nodes } from "./views/nodes.js";
import { overview } from "./views/overview.js";
import { servers } from "./views/servers.js";
import { service, services } from "./views/services.js";
import { sessions } from "./views/sessions.js";
import { empty } from "./widgets.js";

const VIEWS = new Map(Object.entries({
  overview, services, service, nodes, node, kv, key, "new-key": newKey, sessions, servers, load, tokens, policies, roles, token, policy, role,
}));
/** @type {import("./types.js").View} */
const UNKNOWN = { section: "overview", title: () => "Not found", draw: () => empty("There is no view with this address.") };

const app = /** @type {HTMLElement} */ (document.getElementById("app"));
/** What ends the requests of the datacenter, of the view, and of its current filters. */
const running = { connection: new AbortController(), view: new AbortController(), summary: new AbortController() };

/** @type {unknown} The summary; undefined until it has arrived. */
let data;
let failure = "";
let isDenied = false;
/** Counts the views that were opened. The elements of one are not reused for the next. */
let visit = 0;

const view = () => VIEWS.get(state.route.view) ?? UNKNOWN;

/** The endpoint that the view follows, if any. */
function source() {
  const { summary, path } = view();
  return summary ? `internal/ui/summary/${summary}` : path?.(state.route.params);
}

/** @param {keyof typeof running} name */
function restart(name) {
  running[name].abort();
  running[name] = new AbortController();
  if (document.hidden) running[name].abort();
  return running[name].signal;
}

function draw() {
  const [{ section, title, breadcrumbs, lead, draw }, { params }] = [view(), state.route];
  const isReady = data !== undefined || !source();
  const isLive = ["live", "connecting"].includes(state.connection.state);
  document.title = [title(params), datacenter(), "Uwasa"].filter(Boolean).join(" · ");
  render(app, header(section),
    h("main", { key: visit, class: !isLive && "outdated", "aria-busy": String(!isReady && !failure) },
      unsavedEdits(failure && !isReady ? "" : addressOf(state.route)),
      breadcrumbs?.(params),
      h("h1", { tabindex: "-1" }, h("bdi", {}, title(params))),
      failure && (isLive || !isReady) && h("p", { key: "failure", class: "problem", role: "alert" }, failure),
      accessNote(isDenied),
      lead?.(),
      isReady ? draw(data, params) : !failure && empty("Loading…"),
      notice()));
  if (isReady) restoreScroll();
}

function followSummary() {
  const [{ summary, limit, needs, mayBeAbsent, onData }, signal] = [view(), restart("summary")];
  const path = source();
  if (!path) return;
  const { dc, name, key, search, status, tag, offset } = state.route.params;
  const params = summary ? { dc, name, key, search, status, tag, offset, limit: limit?.toString() } : { dc };
  /** @type {Parameters<typeof follow>[3]} */
  const show = async (next, ageMs, isFiltered) => {
    const hiding = await findHiding(needs?.(state.route.params) ?? [], isFiltered, signal);
    if (signal.aborted) return false;
    [data, failure, isDenied, state.hiding] = [next, "", false, hiding];
    if (state.connection.state !== "no-agent") state.currentAt = Date.now() - ageMs;
    onData?.(next, running.view.signal);
    draw();
    return isFiltered || Boolean(hiding?.missing.length);
  };
  follow(path, params, signal, show, error => {
    if (mayBeAbsent && hasStatus(error, 404)) return show(null, 0, false);
    isDenied = hasStatus(error, 403);
    if (isDenied) [data, state.hiding] = [undefined, null];
    failure = summary && hasStatus(error, 404) ? "The servers are too old for this page: upgrade them." : explain(error);
    return draw();
  });
}

function startView() {
  const signal = restart("view");
  if (!signal.aborted) view().start?.(signal);
  followSummary();
}

function connect() {
  const signal = restart("connection");
  state.connection = { state: "connecting", leader: "", detail: "" };
  // The page works without these, and asks again after each loss of the connection.
  const describe = () => Promise.allSettled([describeAgent(signal), listDatacenters(signal), describeToken(signal).then(draw)]);
  describe();
  watchConnection(state.route.params.dc, signal, connection => {
    const before = state.connection;
    state.connection = connection;
    if (connection.state === "live" && !failure) state.currentAt = Date.now();
    if (connection.state === "live" && !["live", "connecting"].includes(before.state)) {
      // The blocking query may hang on a connection that died silently.
      describe();
      startView();
    } else if (before.leader && connection.leader && connection.leader !== before.leader) {
      // The new leader may be that of a rebuilt cluster, whose indexes are lower.
      followSummary();
    }
    if (connection.state !== "live" || connection.leader !== before.leader) draw();
  });
}

function forgetView() {
  [data, failure, isDenied, state.hiding, state.notice] = [undefined, "", false, null, null];
}

/** @param {Event} event */
function navigate(event) {
  const before = state.route;
  state.route = currentRoute();
  if (addressOf(before) === addressOf(state.route)) {
    // Only Back and Forward lead to an entry of the history that has a position already.
    const position = event instanceof HashChangeEvent ? storedScroll() : undefined;
    expectScroll(position);
    followSummary();
    draw();
    if (position === undefined && before.params.offset !== state.route.params.offset && state.route.params.offset) {
      document.querySelector("[data-key=page]")?.scrollIntoView();
    }
    return;
  }
  forgetView();
  if (event instanceof CustomEvent && event.detail.keepsForm) {
    // The form is drawn from its draft until the summary arrives, so the user can type on.
    data = null;
    startView();
    draw();
    return;
  }
  visit += 1;
  expectScroll(storedScroll() ?? 0);
  if (before.params.dc !== state.route.params.dc) {
    state.currentAt = 0;
    connect();
  }
  startView();
  draw();
  document.querySelector("h1")?.focus({ preventScroll: true });
}

/** Browsers allow few connections to one host, so a hidden tab holds none. */
function start() {
  connect();
  startView();
  draw();
}

expectScroll(storedScroll());
addEventListener("hashchange", navigate);
addEventListener("redraw", draw);
addEventListener("refresh", () => {
  followSummary();
  draw();
});
addEventListener("account", () => {
  forgetView();
  state.agent.node = "";
  start();
});
addEventListener("keydown", event => {
  const search = document.querySelector("input[type=search]");
  if (event.key !== "/" || document.activeElement?.matches("input, textarea, select") || !(search instanceof HTMLElement)) return;
  event.preventDefault();
  search.focus();
});
document.addEventListener("visibilitychange", start);
const translated = translatedAddress();
if (translated) location.replace(translated);
else start();
