// A key-value store on one node; the other nodes forward requests to it.
//
// `node store.js everywhere` lets each node answer by itself, so reads may be stale.
const lines = require("readline").createInterface({ input: process.stdin });
const everywhere = process.argv.includes("everywhere");
const values = new Map();
let name, leader;

const send = (src, dest, body) => console.log(JSON.stringify({ src, dest, body }));

function answer(body) {
  const failed = (code, text) => ({ type: "error", code, text });
  switch (body.type) {
    case "read":
      return values.has(body.key) ? { type: "read_ok", value: values.get(body.key) } : failed(20, "no such key");
    case "write":
      values.set(body.key, body.value);
      return { type: "write_ok" };
    case "cas":
      if (!values.has(body.key)) return failed(20, "no such key");
      if (values.get(body.key) !== body.from) return failed(22, "it has another value");
      values.set(body.key, body.to);
      return { type: "cas_ok" };
    default:
      return failed(10, `unknown: ${body.type}`);
  }
}

lines.on("line", (line) => {
  const { src, dest, body } = JSON.parse(line);
  if (body.type === "init") {
    [name, leader] = [body.node_id, body.node_ids[0]];
    send(dest, src, { type: "init_ok", in_reply_to: body.msg_id });
  } else if (name !== leader && !everywhere) {
    send(src, leader, body); // with the client as sender, so the leader replies to the client
  } else {
    send(name, src, { ...answer(body), in_reply_to: body.msg_id });
  }
});
