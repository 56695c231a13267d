// Reaches the engine: in `sim play` over HTTP, on a static site in a worker. Callers make one request at a time.

/** @type {Worker | undefined} */
let worker;
/** The milliseconds that the last request spent on its way to the server and back. */
export const lastRequest = { travel: 0 };

/** @param {string} body */
async function askServer(body) {
  const began = performance.now();
  const response = await fetch("engine", { method: "POST", body }).catch(() => {
    throw new Error("The server does not answer: start `sim play` again.");
  });
  const elapsed = performance.now() - began;
  const work = Number(response.headers.get("server-timing")?.match(/engine;dur=([\d.]+)/)?.[1] ?? elapsed);
  lastRequest.travel = Math.max(0, elapsed - work);
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

/**
 * @param {string} body
 * @returns {Promise<string>}
 */
function askWorker(body) {
  return new Promise((resolve, reject) => {
    worker ??= new Worker("worker.js", { type: "module" });
    worker.onmessage = event => resolve(event.data);
    worker.onerror = event => {
      // A module that has trapped is unusable, so the next request starts another.
      worker?.terminate();
      worker = undefined;
      reject(new Error(`The engine has failed: ${event.message ?? "worker.js cannot be loaded"}`));
    };
    worker.postMessage(body);
  });
}

/**
 * @param {string} op
 * @param {object} fields
 */
export async function ask(op, fields = {}) {
  const send = document.documentElement.dataset.engine === "worker" ? askWorker : askServer;
  const answer = JSON.parse(await send(JSON.stringify({ op, ...fields })));
  if (answer.error) throw new Error(answer.error);
  return answer;
}
