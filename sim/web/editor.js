// The scenario as text: the library, the editor with its errors, the download and the link.

import { byId, field, h } from "./dom.js";
import { toFragment } from "./link.js";
import { menuGroups } from "./menu.js";
import { open, request, state, update } from "./session.js";

const ERRORS_MAX = 50;
const text = field("text");
/** What the user last typed, until it has run. Actions and inputs replace the text in the editor. */
let draft = "";

/**
 * 0 if the message names none.
 * @param {string} error
 */
const lineOf = error => Number(error.match(/^scenario\.toml:(\d+):/)?.[1] ?? 0);

/** @param {number[]} wrong */
function drawLines(wrong = []) {
  const numbers = new DocumentFragment();
  text.value.split("\n").forEach((_, at) => numbers.append(h("div", { className: wrong.includes(at + 1) ? "wrong" : "" }, `${at + 1}`)));
  byId("lines").replaceChildren(numbers);
  byId("lines").scrollTop = text.scrollTop;
}

/** @param {number} line */
function goTo(line) {
  const lines = text.value.split("\n").slice(0, line);
  const end = lines.join("\n").length;
  text.focus();
  text.setSelectionRange(end - (lines.at(-1)?.length ?? 0), end);
  text.scrollTop = (line - 4) * parseFloat(getComputedStyle(text).lineHeight);
}

/**
 * @param {string} source
 * @param {string[]} errors
 */
export function drawEditor(source, errors = []) {
  if (text.value !== source) text.value = source;
  if (draft === state.scenario.text) draft = "";
  byId("restore").hidden = !draft || draft === source;
  text.ariaInvalid = String(errors.length > 0);
  byId("errors").replaceChildren(...errors.map(error => h("li", {}, h("button", { onclick: () => goTo(lineOf(error)) }, error))));
  drawLines(errors.map(lineOf));
}

/**
 * A text that is refused stays in the editor, to be mended. Call it within `request`.
 * @param {string} source
 */
export function openText(source, time = 0) {
  return open(source, { time }).catch(error => {
    drawEditor(source, error.message.split("\n").slice(0, ERRORS_MAX));
    throw error;
  });
}

function download() {
  const href = URL.createObjectURL(new Blob([state.scenario.text], { type: "application/toml" }));
  h("a", { href, download: "scenario.toml" }).click();
  URL.revokeObjectURL(href);
}

async function share() {
  history.replaceState(null, "", await toFragment(state.scenario.text, state));
  try {
    await navigator.clipboard.writeText(location.href);
    update({ message: "The link to this run is in the clipboard." });
  } catch {
    update({ message: "The link to this run is in the address bar." });
  }
}

/** @param {[name: string, text: string][]} library */
export function setUpEditor(library) {
  const [menu, texts] = [field("library"), new Map(library)];
  menu.append(...menuGroups(library));
  menu.onchange = () => {
    const source = texts.get(menu.value);
    if (source) request(() => openText(source));
  };
  // So that the same scenario can be opened again.
  menu.onblur = () => (menu.value = "");
  text.oninput = () => {
    draft = text.value === state.scenario.text ? "" : text.value;
    byId("restore").hidden = true;
    drawLines();
  };
  byId("restore").onclick = () => {
    drawEditor(draft);
    text.focus();
  };
  text.onscroll = () => (byId("lines").scrollTop = text.scrollTop);
  text.onkeydown = event => {
    if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) byId("apply").click();
  };
  byId("apply").onclick = () => request(() => openText(text.value));
  byId("download").onclick = download;
  byId("share").onclick = share;
}
