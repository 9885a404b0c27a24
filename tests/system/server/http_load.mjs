// SPDX-License-Identifier: Apache-2.0
//
// node http_load.mjs URL...: writes to a stream with fetch() until stdin ends, and reads its pages until it is sealed.
// The URLs name the stream on each node. Prints a line of JSON for each request and page, and when the writers stop.
import { setTimeout as pause } from "node:timers/promises";

const urls = process.argv.slice(2);
const segments = Number(process.env.HTTP_SEGMENTS ?? 0);
const say = (record) => console.log(JSON.stringify(record));
let stopping = false;
process.stdin.on("end", () => (stopping = true)).resume();

// Tries random nodes until one gives a final answer.
async function ask(path, options, mayOvertake = false) {
  for (;;) {
    const url = urls[Math.floor(Math.random() * urls.length)] + path;
    const [status, body] = await fetch(url, { ...options, signal: AbortSignal.timeout(120_000) })
      .then(async (reply) => [reply.status, await reply.json()])
      .catch(() => [503]);
    if (status < 300) return body;
    const passes = [429, 503, 504].includes(status) || (status === 409 && mayOvertake);
    if (!passes) throw new Error(`${url}: ${status} ${body.message}`);
    await pause(50);
  }
}

async function write(name, { keys, atomic }) {
  const { writer } = await ask("/writers", { method: "POST" });
  const send = (sequence, mayOvertake) => {
    const lines = Array.from({ length: 6 }, (_, i) => {
      const key = keys ? `${name}-${(sequence + i) % keys}` : null;
      return { key, text: `${name} ${key} ${sequence * 10 + i}` };
    });
    const body = lines.map((line) => JSON.stringify(line)).join("\n");
    const query = new URLSearchParams({ format: "json-lines", writer, sequence, atomic });
    const record = { written: lines.map((line) => line.text), txn: atomic && `${name}-${sequence}` };
    return ask(`/events?${query}`, { method: "POST", body }, mayOvertake).then(() => record);
  };
  for (let sequence = 1; !stopping; sequence += 2) {
    // The second request overtakes the first, which also races with a copy of itself.
    const [second, first] = await Promise.all([send(sequence + 1, true), send(sequence), send(sequence)]);
    say(first);
    say(second);
  }
}

async function read() {
  for (let page = { position: "head" }; !page.ended; ) {
    page = await ask(`/page?limit=200&from=${page.position}`);
    say({ read: page.events });
    // A page costs the server a question to each segment.
    if (page.at_tail) await pause(Math.max(100, segments / 2));
  }
}

const writers = Promise.all([
  write("keyed", { keys: 20, atomic: false }),
  write("keyless", { keys: 0, atomic: false }),
  // A transaction may have at most 4,096 segments.
  write("atomic", { keys: 20, atomic: segments < 4000 }),
  write("onekey", { keys: 1, atomic: true }),
]);
await Promise.all([writers.then(() => say({ stopped: true })), read()]);
