// Requests to the portal, gateways and relayers. Files go block by block, as in zarathustra/runtime/uploads.
import { numberToBytes } from "viem";

import { sleep } from "./chain.js";
import { CHUNK_BYTES, hashChunks } from "./parameters.js";

const REQUEST_MS = 120_000;
const OUTAGE_MS = 600_000;
const BATCH_MS = 4_000; // parallel blocks hide latency, but would all time out on a slow link
const MAX_PARALLEL = 6;
const MAX_COPIES = 3; // stops a server from asking for the same blocks forever
const INPUT_REASONS = ["bad_argument", "bad_json"];
const NO_ROUTE = [404, 405];
const OUTAGES = [undefined, 429, 502, 503, 504];
const RATE_LIMIT_DELAYS = [1, 4, 15, 20, 25]; // seconds; together they outlast the window of a minute

// An error has the response's `status` and the server's `reason` and `code`, if there are any. If it `isAboutInput`,
// every server would say the same, so its message names none.
export async function fetchJson(url, options = {}) {
  for (const delay of RATE_LIMIT_DELAYS) {
    try {
      return await fetchOnce(url, options);
    } catch (error) {
      if (error.status !== 429) throw error;
    }
    await sleep(delay * 1_000);
  }
  return fetchOnce(url, options);
}

async function fetchOnce(url, { signal, ...options }) {
  const { host } = new URL(url, location);
  const timeout = AbortSignal.timeout(REQUEST_MS);
  let response;
  try {
    const either = signal ? AbortSignal.any([signal, timeout]) : timeout;
    response = await fetch(url, { ...options, signal: either, credentials: "omit", redirect: "error" });
  } catch {
    // A proxy's error page has no CORS header, so it looks like a network failure.
    const hint = options.body?.size >= CHUNK_BYTES ? ", or its proxy refuses uploads" : "";
    throw new Error(`${host} cannot be reached${hint}. Reload the page, and try again.`);
  }
  if (response.ok) return response.json();
  const { status } = response;
  const { message, detail, reason, code = "" } = await response.json().catch(() => ({}));
  const [why, isAboutInput] = [String(message || detail || "").replace(/\.$/, ""), INPUT_REASONS.includes(reason)];
  const text = isAboutInput ? `${why.charAt(0).toUpperCase()}${why.slice(1)}.` : describeFailure(host, status, why);
  throw Object.assign(new Error(text), { reason, code, status, isAboutInput });
}

// A proxy's error page gives no reason `why`.
function describeFailure(host, status, why) {
  if (status === 429 && !why) return `The server ${host} is busy. Try again in a few minutes.`;
  if (status >= 500) return `The server ${host} is unavailable at the moment${why && ` (${why})`}. Try again in a few minutes.`;
  return `${host} refused the request${why ? `: ${why}` : ` without a reason (HTTP ${status})`}`;
}

// Send up to one block of nothing, which the server discards.
export async function probeBlock(server, bytes, signal) {
  try {
    await post(`${server}/v1/uploads/probe`, [new Uint8Array(Math.min(bytes, CHUNK_BYTES))], { signal });
  } catch (error) {
    if (!NO_ROUTE.includes(error.status)) throw error;
    throw new Error(`${new URL(server, location).host} is too old, or its proxy does not forward /v1/uploads. Ask its operator to upgrade it.`);
  }
}

// Upload a file to a route, and return its response. `onProgress` gets the fraction that has arrived.
export async function uploadFile(server, path, content, { query = "", headers, signal, onProgress }) {
  if (content.length <= CHUNK_BYTES) return post(`${server}${path}${query}`, [content], { headers, signal });
  await probeBlock(server, 0, signal);
  const digests = hashChunks(content);
  const manifest = [numberToBytes(content.length, { size: 8 }), ...digests];
  const announce = () => post(`${server}${path}/blocks${query}`, manifest, { headers, signal });
  let [answer, progressAt, failures, sent] = [await announce(), Date.now(), 0, 0];

  async function sendMissing({ upload, missing }) {
    const indexes = [...digests.keys()].filter((index) => missing.includes(index));
    let done = digests.length - indexes.length;
    await runInBatches(indexes, async (index) => {
      const block = content.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES);
      await post(`${server}/v1/uploads/${encodeURIComponent(upload)}/${index}`, [block], { signal });
      [progressAt, failures, sent] = [Date.now(), 0, sent + 1];
      onProgress(++done / digests.length);
    });
  }

  while (!answer || answer.missing) {
    if (signal?.aborted || Date.now() - progressAt > OUTAGE_MS || sent >= MAX_COPIES * digests.length) {
      throw new Error("The upload was interrupted. Try again, and it resumes where it stopped.");
    }
    if (answer) await sendMissing(answer).catch((error) => error.status === 404 || ignoreOutage(error));
    if (failures++) await sleep(Math.min(125 * 2 ** failures, 30_000));
    answer = await announce().catch(ignoreOutage);
  }
  return answer;
}

async function runInBatches(items, run) {
  for (let start = 0, size = 1; start < items.length; ) {
    const began = Date.now();
    const results = await Promise.allSettled(items.slice(start, (start += size)).map(run));
    for (const { reason } of results) if (reason) throw reason;
    size = Date.now() - began < BATCH_MS ? Math.min(2 * size, MAX_PARALLEL) : Math.ceil(size / 2);
  }
}

function ignoreOutage(error) {
  if (error.status !== 408 && (error.reason || !OUTAGES.includes(error.status))) throw error;
}

function post(url, parts, options) {
  return fetchJson(url, { ...options, method: "POST", body: new Blob(parts) });
}
