// Values between bytes and a text area, which turns every line end into "\n" and hides a byte order mark.

const BOM = "\ufeff";
const LINE_END = /(\r\n|\r|\n)/;

/** @param {string} base64 */
export const fromBase64 = base64 => Uint8Array.from(atob(base64), letter => letter.charCodeAt(0));

/** @param {Uint8Array} bytes */
export const toBase64 = bytes => btoa(Array.from(bytes, byte => String.fromCharCode(byte)).join(""));

/**
 * @param {Uint8Array} one
 * @param {Uint8Array} other
 */
export const areEqual = (one, other) => one.length === other.length && one.every((byte, index) => byte === other[index]);

/** @param {Uint8Array} bytes */
function utf8(bytes) {
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return null;
  }
}

/**
 * The text to edit; null if the value is binary.
 * @param {Uint8Array} bytes
 */
export function decode(bytes) {
  const text = utf8(bytes);
  if (text === null || /(?![\t\n\r])\p{Cc}/u.test(text)) return null;
  return (text.startsWith(BOM) ? text.slice(1) : text).replace(/\r\n?/g, "\n");
}

/**
 * The bytes of an edited text. It keeps the byte order mark of the original, and each unchanged line keeps its line end. A
 * changed or new line gets that of the line whose place it takes.
 * @param {string} text
 * @param {Uint8Array} original
 */
export function encodeLike(text, original) {
  const source = utf8(original) ?? "";
  const mark = source.startsWith(BOM) ? BOM : "";
  const parts = source.slice(mark.length).split(LINE_END);
  /** @type {Map<string, number[]>} Where each line stands in `parts`, the last place first. */
  const places = new Map();
  for (let at = parts.length - 3; at >= 0; at -= 2) {
    if (!places.get(parts[at])?.push(at)) places.set(parts[at], [at]);
  }
  const lines = text.split("\n");
  let [place, previous] = [-2, ""];
  const ended = lines.slice(0, -1).map(line => {
    place = places.get(line)?.pop() ?? place + 2;
    const end = parts[place + 1] ?? parts.at(-2) ?? "\n";
    // Together they would read as one line end.
    previous = previous === "\r" && !line && end === "\n" ? "\r" : end;
    return line + previous;
  });
  return new TextEncoder().encode(mark + ended.join("") + lines.at(-1));
}
