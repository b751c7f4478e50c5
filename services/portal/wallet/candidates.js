// What relayers know of an account's entries, as in zarathustra/sdk/competitions/entrant/candidates.py.
import { verifyTypedData } from "viem";

import { buildTypedData, chooseSequence } from "./relayer.js";

const MAX_CLOCK_SKEW_MS = 86_400_000;

// Give each relayer the account's current `status`. One that does not respond keeps any earlier one, and `isStale`.
export function refreshStatuses(relayers, project) {
  const refresh = async (relayer) => {
    const status = await relayer.fetchStatus(project).catch(() => undefined);
    Object.assign(relayer, { status: status ?? relayer.status, isStale: !status });
  };
  return Promise.all(relayers.map(refresh));
}

export function haveAllResponded(relayers) {
  return !relayers.some(({ isStale, isAnyMissing }) => isStale || isAnyMissing);
}

// Return the commitments whose files a relayer has, the oldest first.
export function listHeld({ status }) {
  const held = (status?.entries ?? []).filter(({ state }) => state === "held");
  return held.sort((one, other) => one.sequence - other.sequence).map(({ commitment }) => commitment);
}

// Return the commitments whose files all of the account's relayers have. One alone could invent an entry with a high score.
export function listAgreed(relayers) {
  const [first = [], ...others] = relayers.map(listHeld).filter((held) => held.length);
  return haveAllResponded(relayers) ? first.filter((one) => others.every((held) => held.includes(one))) : [];
}

// If relayers disagree, the highest score counts, so that none can hide the best.
export function listScores(relayers) {
  const scored = relayers.flatMap(({ status }) => status?.entries ?? []).filter((one) => Number.isInteger(one.public_score));
  return Object.fromEntries(scored.sort((one, other) => one.public_score - other.public_score).map((one) => [one.commitment, one.public_score]));
}

// Return the highest sequence number that a clock could have given. A false one must not use up the range.
export function findLatestSequence(reported) {
  return Math.max(0, ...reported.filter((one) => Number.isInteger(one) && one < Date.now() + MAX_CLOCK_SKEW_MS));
}

// Return the latest picks that the account has signed, which may be the given ones.
export async function findPicks(relayers, { id }, latest = { commitments: [], sequence: 0 }) {
  for (const { status, address, wallet } of relayers) {
    const { picks, signature } = status?.picks ?? {};
    if (!(picks?.sequence > latest.sequence)) continue;
    const found = { commitments: picks.commitments, sequence: Number(picks.sequence) };
    const domain = { name: "Zarathustra", version: "1", chainId: wallet.chainId, verifyingContract: address };
    const typed = { ...buildTypedData("Picks", { projectId: id, ...found }), domain };
    if (await verifyTypedData({ ...typed, address: wallet.account, signature }).catch(() => false)) latest = found;
  }
  return latest;
}

// Return new picks with or without an entry. If there are too many, the earliest pick goes.
export function changePicks({ commitments, sequence }, commitment, isPicked, slots) {
  const others = commitments.filter((one) => one !== commitment);
  return { commitments: isPicked ? [...others, commitment].slice(-slots) : others, sequence: chooseSequence(sequence) };
}

// Tell a relayer the picks, unless it has them.
export async function sendPicks(relayer, { id }, picks) {
  if (picks.sequence <= (relayer.status?.picks?.picks.sequence ?? 0)) return;
  await relayer.post(`projects/${id}/picks`, { picks, signature: await relayer.sign("Picks", { projectId: id, ...picks }) });
}
