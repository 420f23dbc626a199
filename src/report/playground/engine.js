// The program elara, in the background: each command line runs in a worker of its own, so that it can be stopped.

/**
 * @typedef {{ exit: number, out: string, err: string, written: Record<string, Uint8Array> }} Ended see `wasi.js`
 */

export class Engine {
  /**
   * The first run unpacks it, because the first picture may need none.
   * @type {Promise<WebAssembly.Module> | undefined}
   */
  program;

  /**
   * @param {string} packed the program, as `build` packs it: gzip, then base64
   * @param {string} script what a worker runs: `wasi.js` and `worker.js`
   */
  constructor(packed, script) {
    this.packed = packed;
    this.script = URL.createObjectURL(new Blob([script], { type: "text/javascript" }));
  }

  /**
   * Runs a command line.
   *
   * @param {string[]} args
   * @param {Record<string, string>} files
   * @param {AbortSignal} [signal] stops it; then the promise never ends
   * @returns {Promise<Ended>}
   */
  async run(args, files = {}, signal) {
    this.program ??= unpack(this.packed);
    // If the browser fails, that is the end of the run too.
    const program = await this.program.catch((error) => broken(String(error)));
    if ("exit" in program) return program;
    return new Promise((resolve) => {
      if (signal?.aborted) return;
      const worker = new Worker(this.script);
      signal?.addEventListener("abort", () => worker.terminate());
      /** @param {Ended} ended */
      const end = (ended) => {
        worker.terminate();
        resolve(ended);
      };
      worker.onmessage = ({ data }) => end(data);
      worker.onerror = ({ message }) => end(broken(message));
      worker.postMessage({ program, args, files });
    });
  }
}

/** @param {string} err @returns {Ended} */
const broken = (err) => ({ exit: -1, out: "", err, written: {} });

/** @param {string} packed */
function unpack(packed) {
  const headers = { "content-type": "application/wasm" };
  return WebAssembly.compileStreaming(new Response(unpacked(packed), { headers }));
}

/** What `build` has packed: gzip, then base64. @param {string} packed */
export function unpacked(packed) {
  const text = atob(packed);
  const bytes = new Uint8Array(text.length);
  // `Uint8Array.from` takes twenty times as long, and somebody waits for the first picture.
  for (let at = 0; at < text.length; at += 1) bytes[at] = text.charCodeAt(at);
  return new Blob([bytes]).stream().pipeThrough(new DecompressionStream("gzip"));
}
