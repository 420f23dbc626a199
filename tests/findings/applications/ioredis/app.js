// A client for the workload `g-counter`. With `resend`, the default of ioredis, a reconnection
// repeats commands.
const Redis = require(process.env.IOREDIS);
const store = new Redis({ host: "redis1", autoResendUnfulfilledCommands: process.argv[2] == "resend" }).on("error", () => {});
const execute = async (op) => op.type == "add" ? store.incrby("n", op.delta).then(() => ({})) : { value: Number(await store.get("n")) };
require("readline").createInterface({ input: process.stdin }).on("line", async (line) =>
  console.log(JSON.stringify(await execute(JSON.parse(line)).catch((error) => ({ unknown: `${error}` })))));
