// Enters converted predictions for a browser's own account, as `submission submit --pay-to` does. It is safe to repeat.
import { keccak256, zeroHash } from "viem";

import { changePicks, findPicks, haveAllResponded, listAgreed, listHeld, listScores, refreshStatuses, sendPicks } from "./candidates.js";
import { explain } from "./chain.js";
import { RELAYED_SLOTS } from "./counting.js";
import { connectRelayers, Leaver, REPLACES, requireOffer, WANTED_RELAYERS } from "./leaving.js";
import { computeCid } from "./parameters.js";
import { choosePayee, fetchWalletsInForce, preparePayee } from "./payee.js";
import { choose, join, registerOpenly, TOO_LATE } from "./registrar.js";
import { fetchJson } from "./requests.js";
import { deriveRelayerSalt, deriveSalt } from "./secrets.js";
import { buildEntry, buildTicket } from "./tickets.js";

const [REGISTRATION, CLAIMS] = [1, 3]; // phases
const HELD = ["held", "scored", "claimed"];
const REORG_MINUTES = 20; // until a block is final
const LATE_SECONDS = 13 * 3_600; // closer to the deadline, a relayer may be down for too long to repair a reorg

// `session.dialog` also takes warnings, the score and the place. Return whether the entry `counts`, and the wallets
// `inForce`. With `needsScore`, a public score could give it a slot. If a reorg could still drop it for good, the visitor
// should look again after `checkMinutes`.
export async function enterForFree(session, key, { model, publicPredictions }, options) {
  const [{ wallet, dialog }, { slots, releaseKey }] = [session, options];
  const project = await wallet.fetchProject(options.project);
  const { phase, deadline } = await project.market.holdout.read("competitionOf", project.id);
  if (phase !== REGISTRATION) throw new Error(TOO_LATE);
  const [relayers, cid] = [await connectRelayers(session, project), computeCid(model)];
  requireOffer(relayers[0]);
  const payee = await choosePayee(session, relayers, project, options.payee, options.defaultPayee);
  const confirmPayee = await preparePayee(wallet, relayers, project, payee);
  const margin = Math.max(...relayers.map(({ deadlineMargin }) => deadlineMargin));
  const closesAt = Date.now() / 1_000 + deadline - margin - (await wallet.fetchTime()); // by this device's clock
  const salt = deriveSalt(key, wallet.chainId, project.market.address, project.id, cid);
  const entry = buildEntry(buildTicket(wallet, project, cid, salt));
  const warn = (text) => dialog.warn(text);
  const warnOf = (what) => (error) => warn(`${what}. ${explain(error)}`);
  await refreshStatuses(relayers.filter((one) => one.isStale), project);
  const known = await findPicks(relayers, project);
  if (options.isPicked) requirePicks(relayers, project);
  const picks = options.isPicked && !slots ? changePicks(known, entry.commitment, true, RELAYED_SLOTS) : known;
  const code = slots ? await join(relayers, project, options.joinCode) : null;
  const named = options.name ? await reserveName(relayers.slice(0, WANTED_RELAYERS), options.name) : [];
  const board = relayers.find(({ offer }) => offer.has_leaderboard);
  let scoringError;
  const rank = () => postPredictions(board, project, entry, publicPredictions).catch((error) => void (scoringError = error));
  let placement = await rank();
  const leaver = new Leaver({ project, entry, model, releaseKey, payee, warn, picks, score: placement?.score, isInvited: slots > 0 });
  const leave = (...args) =>
    leaver.leave(...args).catch((error) => {
      throw new Error(`This entry is incomplete, and may not count. Submit it again. ${explain(error)}`);
    });

  const takeSlot = async () => {
    await leave(relayers, false); // an entry that is not stored must never replace one that is
    leaver.picks = await findPicks(relayers, project, leaver.picks);
    if (options.isPicked) {
      leaver.picks = changePicks(leaver.picks, entry.commitment, true, slots); // only now, or a failed upload would undo a pick
      await tellAll([...leaver.holders.keys()], (relayer) => sendPicks(relayer, project, leaver.picks));
    }
    const scores = placement && { [entry.commitment]: placement.score };
    const [before, after] = await choose(relayers, project, [entry.commitment], { ...options, picks: leaver.picks, scores, code });
    if (before.some((one) => !after.includes(one))) warn(REPLACES);
    return after;
  };

  let chosen;
  if (slots) {
    chosen = await takeSlot();
    if (scoringError && !chosen.includes(entry.commitment) && (placement = await rank())) {
      leaver.score = placement.score;
      leaver.holders.clear(); // they get the entry again, with its score
      chosen = await takeSlot();
    }
  } else {
    await registerOpenly(relayers, project, entry, async (relayer) => {
      // Visitors may not wait for the chain, so one relayer gets the entry now, unless it would replace a registered one.
      if (relayer === relayers[0] && relayer.status && listHeld(relayer).length < RELAYED_SLOTS) await leaver.supply(relayer).catch(() => {});
    });
  }
  const isUnscored = scoringError && !placement;
  if (isUnscored) warnOf("This entry is not on the public leaderboard")(scoringError);
  const hasSlot = chosen?.includes(entry.commitment) ?? true;
  if (hasSlot) await leave(relayers);

  const commitments = [...new Set([entry.commitment, ...leaver.holders.values()])];
  const informed = [...new Set([board ?? [], ...leaver.holders.keys()].flat())];
  const note = { commitments, fileHash: placement ? keccak256(publicPredictions) : zeroHash, text: options.getNote(entry.commitment) };
  await tellAll(informed, (relayer) => postNote(relayer, project, note)).catch(warnOf("Your list of entries lacks this note and score"));
  if (options.name) await tellAll(informed, (relayer) => named.includes(relayer) || relayer.setName(options.name)).catch(warnOf("Your name is not set"));
  if (payee && !project.market.hasPayerClaims) {
    warn("Keep your backup until the prize has arrived. On this market, anybody can have it paid to your account instead of your wallet.");
  }
  await confirmPayee();
  if (placement) dialog.showPlace({ ...placement, ...(await board.fetchStatus(project).catch(() => ({}))).place });
  const needsScore = isUnscored && !(entry.commitment in listScores(relayers)) && chosen?.some((one) => !leaver.picks.commitments.includes(one));
  const inForce = payee ? { wallets: [payee], isComplete: true } : await fetchWalletsInForce(wallet, relayers, project);
  const secondsLeft = closesAt - Date.now() / 1_000;
  return { counts: hasSlot && leaver.isKept, inForce, needsScore, checkMinutes: chooseCheckMinutes(secondsLeft) };
}

// Half of the remaining time is kept for submitting again. Return 0 if a check is needless, or would come too late.
function chooseCheckMinutes(secondsLeft) {
  return secondsLeft < LATE_SECONDS ? Math.max(0, Math.min(REORG_MINUTES, Math.floor(secondsLeft / 2 / 60))) : 0;
}

// Set a name before the upload, so that a refused one costs no entry. Return the relayers that have taken it.
async function reserveName(relayers, name) {
  const results = await Promise.allSettled(relayers.map((relayer) => relayer.setName(name)));
  if (results.every(({ reason: error }) => error?.isAboutInput)) throw new Error(`${explain(results[0].reason)} Choose another name, or none. Nothing was submitted.`);
  return relayers.filter((_, position) => results[position].status === "fulfilled");
}

// Return whether a relayer could not decrypt one of an account's entries.
export async function needsResending(urls, projectId, address) {
  const fetchStatus = (url) => fetchJson(`${url.replace(/\/+$/, "")}/v1/projects/${projectId}/accounts/${address}`);
  const results = await Promise.allSettled(urls.map(fetchStatus));
  return results.some(({ value }) => value?.entries.some((entry) => entry.needs_model));
}

// While claims are open, give an entry's file to the relayers that could not decrypt it. They still have its payee.
export async function resendEntry(session, key, { model }, options) {
  const { wallet } = session;
  const project = await wallet.fetchProject(options.project);
  // Only the chain's word counts here: before the deadline, a relayer could register a copy.
  if ((await project.market.holdout.read("competitionOf", project.id)).phase !== CLAIMS) throw new Error("It is too late to send an entry again.");
  const [relayers, cid] = [await connectRelayers(session, project), computeCid(model)];
  const salt = deriveSalt(key, wallet.chainId, project.market.address, project.id, cid);
  const copies = relayers.flatMap((relayer) => {
    const entry = buildEntry(buildTicket(wallet, project, cid, project.market.hasPayerClaims ? salt : deriveRelayerSalt(salt, relayer.listedUrl)));
    const known = relayer.status?.entries.find(({ commitment }) => commitment === entry.commitment);
    return known ? [{ relayer, entry, known }] : [];
  });
  if (!haveAllResponded(relayers)) session.dialog.warn("A relayer did not respond. Send the file again later.");
  if (!copies.length) throw new Error("This file is not one of this account's entries. Use the same file and account as before the deadline.");
  await tellAll(copies, async ({ relayer, entry, known }) => {
    const { state, detail } = known.needs_model ? await relayer.putUnencrypted(project, entry, model) : known;
    if (!HELD.includes(state)) throw new Error(`A relayer will not use this entry: ${detail || "it was not left there"}.`);
  });
}

// Pick an entry that a relayer has, or undo that. Return whether it counts afterwards.
export async function pickEntry(session, commitment, isPicked, options) {
  const project = await session.wallet.fetchProject(options.project);
  const relayers = await connectRelayers(session, project);
  const holders = relayers.filter((one) => listHeld(one).length);
  requirePicks(holders, project);
  const isHeld = holders.some((one) => listHeld(one).includes(commitment));
  if (isPicked && !isHeld) throw new Error("No relayer has this entry now. Submit its file again, and tick “Pick this entry”.");
  const code = options.slots ? await join(relayers, project, options.joinCode ?? "") : null; // a first submission may have been cut off
  const picks = changePicks(await findPicks(relayers, project), commitment, isPicked, options.slots || RELAYED_SLOTS);
  await tellAll(holders, (relayer) => sendPicks(relayer, project, picks));
  if (!options.slots) return isHeld;
  const agreed = listAgreed(relayers);
  const [, chosen] = await choose(relayers, project, isPicked ? [commitment, ...agreed] : agreed, { ...options, picks, code });
  return chosen.includes(commitment);
}

function requirePicks(relayers, { market }) {
  if (!market.hasPayerClaims || !relayers.length) throw new Error("No relayer takes picks in this competition now.");
}

// Show the entry's score, and return its placement. The account's place is known only once the entry counts.
async function postPredictions(relayer, { id }, { commitment }, file) {
  if (!file) return undefined;
  if (!relayer) throw new Error("No relayer keeps it at the moment. Submit the same file later to get a place.");
  const fileHash = keccak256(file);
  const signature = await relayer.sign("Predictions", { projectId: id, fileHash });
  const link = await relayer.sign("EntryPredictions", { projectId: id, commitment, fileHash, isLeft: 1 });
  const fields = { file_hash: fileHash, signature, entry: { commitment, is_left: true, signature: link } };
  const placement = await relayer.post(`projects/${id}/predictions`, fields, file);
  relayer.dialog.showScore(placement);
  return placement;
}

async function postNote(relayer, { id }, { commitments, fileHash, text }) {
  const fields = { commitments, text, time: Math.floor(Date.now() / 1_000) };
  const signature = await relayer.sign("EntryNote", { projectId: id, fileHash, ...fields });
  await relayer.post(`projects/${id}/notes`, { ...fields, file_hash: fileHash, signature });
}

// Throw only if no relayer accepts the request.
async function tellAll(relayers, request) {
  const results = await Promise.allSettled(relayers.map(request));
  if (results.every(({ reason }) => reason)) throw results[0].reason;
}
