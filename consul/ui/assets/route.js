// The address of a view: `#/VIEW?name=…&dc=…`. It is a fragment, so it needs nothing of a proxy, and names are parameters,
// so any text can be one.

/** @typedef {{view: string, params: Record<string, string>}} Route */

/** @returns {Route} */
export function currentRoute() {
  const [, view = "", query = ""] = /^#\/([^?]*)\??(.*)$/s.exec(location.hash) ?? [];
  return { view: view || "overview", params: Object.fromEntries(new URLSearchParams(query)) };
}

/**
 * The link to a view in the current datacenter, unless `params` names another.
 * @param {string} view
 * @param {import("./api.js").Params} [params]
 */
export function link(view, params = {}) {
  const query = new URLSearchParams();
  for (const [name, value] of Object.entries({ dc: currentRoute().params.dc, ...params })) if (value) query.set(name, value);
  return `#/${view}${query.size ? `?${query}` : ""}`;
}

/**
 * The link to the current view with other parameters.
 * @param {import("./api.js").Params} changes
 */
export function linkWith(changes) {
  const { view, params } = currentRoute();
  return link(view, { ...params, ...changes });
}

/**
 * Changes a filter. That replaces the history entry, so that Back leaves the view instead of undoing each letter.
 * @param {string} name
 * @param {string} value
 */
export function setFilter(name, value) {
  history.replaceState(history.state, "", linkWith({ [name]: value, offset: "" }));
  dispatchEvent(new Event("hashchange"));
}
