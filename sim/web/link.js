// A run in the fragment of the URL, which no server sees: what the picture shows, then the scenario, deflated and in base64url.

/** @typedef {{time: number, pool: number, observer: number}} View The fields of the page's state. */

const TEXT_MAX = 128_000;

/**
 * @param {string} text
 * @param {View} view
 */
export async function toFragment(text, { time, pool, observer } = { time: 0, pool: 0, observer: -1 }) {
  const packed = new Blob([text]).stream().pipeThrough(new CompressionStream("deflate"));
  const bytes = new Uint8Array(await new Response(packed).arrayBuffer());
  const base64 = btoa(Array.from(bytes, byte => String.fromCharCode(byte)).join(""));
  const numbers = Object.entries({ t: Math.floor(time) / 1e6, pool, view: observer + 1 }).filter(([, value]) => value > 0);
  // The scenario comes last, so that a link that is cut short is noticed.
  const scenario = base64.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "");
  return `#${[...numbers, ["s", scenario]].map(pair => pair.join("=")).join("&")}`;
}

/**
 * A number that is missing or invalid is 0.
 * @param {string} fragment
 * @returns {View}
 */
export function viewOf(fragment) {
  const fields = new URLSearchParams(fragment.slice(1));
  const [seconds, pool, view] = ["t", "pool", "view"].map(key => Math.max(0, Number(fields.get(key)) || 0));
  return { time: Math.round(seconds * 1e6), pool: Math.floor(pool), observer: Math.floor(view) - 1 };
}

/** @param {string} fragment */
export async function fromFragment(fragment) {
  const scenario = new URLSearchParams(fragment.slice(1)).get("s");
  if (scenario === null) return undefined;
  try {
    const base64 = scenario.replaceAll("-", "+").replaceAll("_", "/");
    const packed = new Blob([Uint8Array.from(atob(base64), letter => letter.charCodeAt(0))]).stream();
    const reader = packed.pipeThrough(new DecompressionStream("deflate")).pipeThrough(new TextDecoderStream()).getReader();
    for (let text = ""; Math.max(text.length, base64.length) <= TEXT_MAX; ) {
      const { done, value } = await reader.read();
      if (done) return text;
      text += value;
    }
    await reader.cancel();
  } catch {
    throw new Error("The link is damaged or incomplete: ask for it again.");
  }
  throw new Error("The scenario in the link is too large for the page.");
}
