// Chooses the gateways that hold an upload, by the rule in zarathustra/gateways/replication.py.
import { keccak256, stringToBytes } from "viem";

import { sleep } from "./chain.js";
import { fetchJson } from "./requests.js";

const MAX_HOLDERS = 5;
const PATIENCE_MS = 5_000; // on top of the transfer; then another gateway is tried, while the slow one may finish
const HANDSHAKE_MS = 10_000;
export const ASSUMED_BYTES_PER_SECOND = 2 ** 18;

export async function fetchDirectory({ chainId, hasGateways }) {
  const listed = hasGateways ? await fetchJson("/gateways.json") : { peers: [], totalStake: 0 };
  const totalStake = BigInt(listed.totalStake);
  return { ...listed, chainId, totalStake, unlistedStake: totalStake - sumStakes(listed.peers) };
}

// Call `send(url, signal)` for gateways sampled by stake, until enough have succeeded. Throw if none is left.
// The same `seed` gives the same order, so that an interrupted upload resumes.
export async function replicate(directory, send, { bytes = 0, seed = Math.random() }) {
  const waiting = shuffleByStake(directory.peers, seed);
  const [holders, errors, running, abort] = [[], [], new Set(), new AbortController()];
  let transferMs = (1_000 * bytes) / ASSUMED_BYTES_PER_SECOND;
  while (!hasEnough(holders, directory) && (waiting.length || running.size)) {
    if (waiting.length) {
      const attempt = verify(waiting.shift(), directory)
        .then((peer) => send(peer.url, abort.signal).then(() => holders.push(peer)))
        .catch((error) => errors.push(error))
        .finally(() => running.delete(attempt));
      running.add(attempt);
    }
    // Our own link may be the slow part, so each further upload waits twice as long.
    if (!(await Promise.race([...running, sleep(transferMs + PATIENCE_MS)]))) transferMs *= 2;
  }
  abort.abort();
  if (hasEnough(holders, directory)) return;
  const { message, reason } = errors.find((error) => error.reason) ?? errors[0] ?? { message: "Few are published." };
  throw Object.assign(new Error(`Too few of the operators' gateways accept the file. ${message}`), { reason });
}

function hasEnough(holders, { totalStake }) {
  const hosts = new Set(holders.filter((peer) => sumStakes([peer])).map(({ host }) => host));
  return 3n * sumStakes(holders) > totalStake || hosts.size >= MAX_HOLDERS;
}

// Return the peer with only the operators that its handshake names, because anybody can publish any URL.
async function verify(peer, { chainId, attestationCenter }) {
  const found = await fetchJson(`${peer.url}/v1/gateway`, { signal: AbortSignal.timeout(HANDSHAKE_MS) });
  const isOurs = found.chainId === chainId && found.attestationCenter === attestationCenter;
  const stakes = Object.entries(peer.stakes).filter(([operator]) => isOurs && found.operators.includes(operator));
  if (!stakes.length) throw new Error(`${peer.host} is not the gateway of the operator that published it.`);
  return { ...peer, stakes: Object.fromEntries(stakes) };
}

function shuffleByStake(peers, seed) {
  const draw = ({ url }) => Number(keccak256(stringToBytes(`${seed} ${url}`))) / 2 ** 256;
  const ranked = peers.map((peer) => ({ peer, rank: -Math.log(draw(peer)) / Number(sumStakes([peer])) }));
  return ranked.sort((first, second) => first.rank - second.rank).map(({ peer }) => peer);
}

function sumStakes(peers) {
  return peers.flatMap(({ stakes }) => Object.values(stakes)).reduce((sum, stake) => sum + BigInt(stake), 0n);
}
