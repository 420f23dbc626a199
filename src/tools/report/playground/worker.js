// A worker answers one request and ends.

import { run } from "./wasi.js";

onmessage = ({ data: { program, input } }) => postMessage(run(program, input));
