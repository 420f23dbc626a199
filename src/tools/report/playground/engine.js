// The simulator: the server of `elara playground`, or the program as WebAssembly if the page
// contains it.

/**
 * `src/tools/cli/playground/request.rs` describes it. The answer is what it wants, or `{ error }`.
 *
 * @typedef {{ want: "run" | "comparison" | "verdict" | { branch: object }, name: string,
 *   text?: string, set?: string[], outline?: boolean }} PageRequest
 */

export class Engine {
  /**
   * The first run unpacks it, because the first screen needs none.
   * @type {Promise<WebAssembly.Module> | undefined}
   */
  program;

  /**
   * @param {string} packed the program; empty if there is a server
   * @param {string} script what a worker runs: `wasi.js` and `worker.js`
   */
  constructor(packed, script) {
    this.packed = packed;
    this.script = URL.createObjectURL(new Blob([script], { type: "text/javascript" }));
  }

  /**
   * @param {PageRequest} request
   * @param {AbortSignal} [signal] stops the run; then the promise never ends
   * @returns {Promise<any>}
   */
  async ask(request, signal) {
    const body = JSON.stringify(request);
    const text = this.packed ? this.askWorker(body, signal) : askServer(body, signal);
    const answer = await text.then(JSON.parse).catch(({ message }) => ({ error: message }));
    return signal?.aborted ? new Promise(() => {}) : answer;
  }

  /**
   * Each run has a worker of its own, so that it can be stopped.
   * @param {string} input
   * @param {AbortSignal} [signal]
   */
  async askWorker(input, signal) {
    const headers = { "content-type": "application/wasm" };
    const program = await (this.program ??= WebAssembly.compileStreaming(
      new Response(unpacked(this.packed), { headers }),
    ));
    signal?.throwIfAborted();
    const worker = new Worker(this.script);
    signal?.addEventListener("abort", () => worker.terminate());
    /** @type {ReturnType<typeof import("./wasi.js").run>} */
    const { exit, out, err } = await new Promise((resolve) => {
      worker.onmessage = ({ data }) => resolve(data);
      worker.onerror = ({ message }) => resolve({ exit: -1, out: "", err: message });
      worker.postMessage({ program, input });
    });
    worker.terminate();
    if (exit !== 0) throw new Error(brokenDown(err));
    return out;
  }
}

/** @param {string} body @param {AbortSignal} [signal] */
async function askServer(body, signal) {
  const response = await fetch("run", { method: "POST", body, signal }).catch(() => {
    throw new Error(
      "The simulator does not answer. Is the playground still running in your terminal?",
    );
  });
  if (!response.ok) throw new Error(await response.text());
  return response.text();
}

/** In WebAssembly nobody can catch a panic. @param {string} err */
function brokenDown(err) {
  const panic = /panicked at [^\n]*\n([^\n]*)/.exec(err)?.[1];
  const what = panic
    ? `The code of a node panicked (“${panic}”), which ends a run in the browser.`
    : `The browser ended this run: ${err.trim()}.`;
  return (
    `${what} The program elara would go on and give a verdict: ` +
    `save the scenario and run it there.`
  );
}

/** The opposite of `pack` in `page.rs`. @param {string} packed */
export function unpacked(packed) {
  const text = atob(packed);
  const bytes = new Uint8Array(text.length);
  // `Uint8Array.from` takes twenty times as long, and somebody waits for the first picture.
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return new Blob([bytes]).stream().pipeThrough(new DecompressionStream("deflate"));
}
