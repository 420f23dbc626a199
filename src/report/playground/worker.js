// A worker runs one command line and ends.

import { run } from "./wasi.js";

onmessage = ({ data: { program, args, files } }) => {
  const ended = run(program, args, files);
  postMessage(ended, { transfer: Object.values(ended.written).map((bytes) => bytes.buffer) });
};
