// Runs the pages' own script with streams that a test ends as it likes, and a clock that only the test moves.
import fs from "node:fs";
import vm from "node:vm";

const streams = [];
const timers = new Map();
const handlers = {};
const intervals = [];
let reloads = 0;

class EventSource {
  static CLOSED = 2;
  readyState = 0;
  listeners = {};
  constructor() { streams.push(this); }
  addEventListener(name, listener) { this.listeners[name] = listener; }
  close() { this.readyState = EventSource.CLOSED; }
  end(state) { this.readyState = state; this.listeners.error({ target: this }); }
}

const main = { dataset: { live: "1" }, querySelector: () => null, querySelectorAll: () => [] };
vm.runInNewContext(fs.readFileSync(process.argv[2], "utf8"), {
  EventSource,
  document: { hidden: false, getElementById: () => main, querySelector: () => null, querySelectorAll: () => [], addEventListener() {} },
  addEventListener: (name, handler) => (handlers[name] = handler),
  setTimeout: (run, milliseconds) => timers.set(timers.size + 1, { run, milliseconds }).size,
  setInterval: (run) => intervals.push(run),
  fetch: async () => ({ ok: true, text: async () => "" }),
  DOMParser: class { parseFromString() { return { getElementById: () => ({ dataset: { look: "of the next release" } }) }; } },
  location: { href: "/", reload: () => (reloads += 1) },
  navigator: {},
  Intl,
});

const waits = [];
handlers.pageshow();
streams.at(-1).end(0); // the connection was lost: the browser comes back by itself
const left = timers.size;
for (let refusal = 0; refusal < 6; refusal += 1) {
  streams.at(-1).end(EventSource.CLOSED);
  const [number, { run, milliseconds }] = [...timers].at(-1);
  timers.delete(number);
  waits.push(milliseconds / 1000);
  run();
}
for (const run of intervals) run(); // minutes without a word from the stream
await [...timers.values()].at(-1).run();
await new Promise(setImmediate);
console.log(JSON.stringify({ left, waits, streams: streams.length, reloads }));
