// `app.js worker` does jobs. Without an argument it is a client for the workload `job-queue`.
const { Queue, Worker } = require(process.env.BULLMQ), Redis = require("ioredis");
const connection = { host: "redis1" }, logged = (it) => it.on("error", (error) => console.error(error.message));
const store = logged(new Redis({ ...connection, commandTimeout: 1000 }));
if (process.argv[2] == "worker") {
  const options = { connection, maxStalledCount: 99 }; // By default, a job fails when it loses its second worker.
  logged(new Worker("jobs", (job) => store.rpush("done", job.data.message), options)).on("ready", () => console.log("ready"));
} else {
  const queue = logged(new Queue("jobs", { connection }));
  const timeout = () => new Promise((_, reject) => setTimeout(reject, 1500, "timeout"));
  const execute = async (op) => op.type == "enqueue"
    ? queue.add("work", op, { attempts: 99 }).then(() => ({}))
    : { messages: (await store.lrange("done", 0, -1)).map(Number) };
  require("readline").createInterface({ input: process.stdin }).on("line", async (line) =>
    console.log(JSON.stringify(await Promise.race([execute(JSON.parse(line)), timeout()]).catch((it) => ({ unknown: `${it}` })))));
}
