// The WASI functions that elara needs when it is compiled for wasm32-wasip1:
// arguments, a clock, and the standard streams. It has no files.
//
// Nothing here can change a run, which depends on its scenario and its seed only. What the program
// asks for beyond this gets the answer "not supported".

const SUCCESS = 0;
const BAD_DESCRIPTOR = 8;
const NOT_SUPPORTED = 52;

const REGULAR_FILE = 4;

/** How the program ends itself. */
class Exit extends Error {
  /** @param {number} code */
  constructor(code) {
    super(`exit ${code}`);
    this.code = code;
  }
}

/**
 * Runs the program to its end.
 *
 * @param {WebAssembly.Module} program
 * @param {string} input its standard input
 * @returns {{ exit: number, out: string, err: string }} how it ended, and what it printed. The exit
 *   is -1 if it broke down: nobody can catch a panic in WebAssembly.
 */
export function run(program, input) {
  const [out, err] = [stream(), stream()];
  /** @type {{ memory?: WebAssembly.Memory }} */
  const machine = {};
  const known = calls(machine, ["elara"], [stream(encode(input)), out, err]);
  /** @type {WebAssembly.ModuleImports} */
  const imports = {};
  for (const { name } of WebAssembly.Module.imports(program))
    imports[name] = known[name] ?? (() => NOT_SUPPORTED);
  const { exports } = new WebAssembly.Instance(program, { wasi_snapshot_preview1: imports });
  machine.memory = /** @type {WebAssembly.Memory} */ (exports.memory);
  let exit = 0;
  try {
    /** @type {() => void} */ (exports._start)();
  } catch (error) {
    exit = error instanceof Exit ? error.code : -1;
    if (exit < 0) err.chunks.push(encode(String(error)));
  }
  return { exit, out: decode(joined(out.chunks)), err: decode(joined(err.chunks)) };
}

/** An open file: the bytes that can be read from it, and what was written to it. */
function stream(bytes = new Uint8Array()) {
  return { bytes, at: 0, chunks: /** @type {Uint8Array[]} */ ([]) };
}

const encode = (/** @type {string} */ text) => new TextEncoder().encode(text);
const decode = (/** @type {Uint8Array} */ bytes) => new TextDecoder().decode(bytes);

/** @param {Uint8Array[]} chunks */
function joined(chunks) {
  const whole = new Uint8Array(chunks.reduce((length, chunk) => length + chunk.length, 0));
  let at = 0;
  for (const chunk of chunks) {
    whole.set(chunk, at);
    at += chunk.length;
  }
  return whole;
}

/**
 * The calls, by their names in "wasi_snapshot_preview1". They take addresses, lengths and
 * descriptors, write their results to these addresses, and return an error number.
 *
 * @param {{ memory?: WebAssembly.Memory }} machine
 * @param {string[]} args
 * @param {ReturnType<typeof stream>[]} standard
 * @returns {Record<string, (...args: any[]) => number>}
 */
function calls(machine, args, standard) {
  const open = new Map(standard.entries());
  const words = args.map((word) => encode(`${word}\0`));
  // The memory may have grown since the last call.
  const buffer = () => /** @type {WebAssembly.Memory} */ (machine.memory).buffer;
  const view = () => new DataView(buffer());
  const bytes = (/** @type {number} */ at, /** @type {number} */ length) =>
    new Uint8Array(buffer(), at, length);
  const put = (/** @type {number} */ at, /** @type {number} */ value) =>
    view().setUint32(at, value, true);

  /**
   * Hands parts of the memory to `each`, which returns how many bytes it took.
   * @type {(...args: any[]) => number}
   */
  const transfer = (at, count, result, each) => {
    let total = 0;
    for (let part = at; part < at + 8 * count; part += 8) {
      total += each(bytes(view().getUint32(part, true), view().getUint32(part + 4, true)));
    }
    put(result, total);
    return SUCCESS;
  };

  return {
    args_sizes_get(count, size) {
      put(count, words.length);
      put(size, joined(words).length);
      return SUCCESS;
    },
    args_get(pointers, at) {
      words.forEach((word, number) => {
        put(pointers + 4 * number, at);
        bytes(at, word.length).set(word);
        at += word.length;
      });
      return SUCCESS;
    },
    environ_sizes_get(count, size) {
      put(count, 0);
      put(size, 0);
      return SUCCESS;
    },
    environ_get: () => SUCCESS,
    /** How long a run took is all that elara wants to know. */
    clock_time_get(_clock, _precision, time) {
      view().setBigUint64(time, BigInt(Math.round(performance.now() * 1e6)), true);
      return SUCCESS;
    },
    /** The standard library seeds its hash maps with this. */
    random_get(at, length) {
      bytes(at, length).fill(0);
      return SUCCESS;
    },
    proc_exit(code) {
      throw new Exit(code);
    },
    fd_write(fd, vectors, count, written) {
      const file = open.get(fd);
      if (!file) return BAD_DESCRIPTOR;
      return transfer(
        vectors,
        count,
        written,
        (/** @type {Uint8Array} */ part) => file.chunks.push(part.slice()) && part.length,
      );
    },
    fd_read(fd, vectors, count, read) {
      const file = open.get(fd);
      if (!file) return BAD_DESCRIPTOR;
      return transfer(vectors, count, read, (/** @type {Uint8Array} */ part) => {
        const next = file.bytes.subarray(file.at, file.at + part.length);
        part.set(next);
        file.at += next.length;
        return next.length;
      });
    },
    fd_close: (fd) => (open.delete(fd) ? SUCCESS : BAD_DESCRIPTOR),
    /** The program asks which directories there are, until there are no more. */
    fd_prestat_get: () => BAD_DESCRIPTOR,
    /** Everything may be done with everything; and nothing is a terminal. */
    fd_fdstat_get(fd, about) {
      if (!open.has(fd)) return BAD_DESCRIPTOR;
      bytes(about, 24).fill(0xff);
      put(about, REGULAR_FILE);
      return SUCCESS;
    },
  };
}
