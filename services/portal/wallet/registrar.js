// Registers an entry for free, as zarathustra/sdk/competitions/entrant/registrar.py does. Only the chain confirms a registration.
import { zeroAddress } from "viem";
import { privateKeyToAccount } from "viem/accounts";

import { findLatestSequence, findPicks, haveAllResponded, listAgreed, listHeld, listScores, refreshStatuses } from "./candidates.js";
import { shorten } from "./chain.js";
import { selectCounting } from "./counting.js";
import { WANTED_RELAYERS } from "./leaving.js";
import { buildTypedData, chooseSequence, isRegistered } from "./relayer.js";
import { parseJoinCode } from "./secrets.js";

export const NOT_INVITED = "This competition is by invitation: open your join link, or ask its host for a join code.";
export const TOO_LATE = "It is too late: this competition takes no more entries.";
const MAX_ROUNDS = 4; // of choosing, if other devices of the account choose at the same time
const QUEUED_POLLS = 15; // two blocks; a relayer may never send the choice that it reports as queued

// Register an entry in an open competition. `onQueued` runs with each relayer that promises to send it.
export async function registerOpenly(relayers, project, entry, onQueued) {
  const isDone = () => isRegistered(project, entry);
  if (await isDone()) return;
  await sendForFree(relayers, project, (relayer) => relayer.register(project, entry).then(() => onQueued(relayer)), isDone);
}

// Check the join code, and show it to the relayers. Return it signed, or null if the account has joined on chain.
export async function join(relayers, project, joinCode) {
  const [{ wallet }, { id, market }] = [relayers[0], project];
  if ((await market.holdout.read("choiceOf", id, wallet.account))[1]) {
    if (joinCode.trim()) await requireOwnCode(wallet, project, joinCode);
    return null;
  }
  const code = await signAdmission(wallet, project, joinCode);
  const results = await Promise.allSettled(relayers.map((one) => one.post(`projects/${id}/joins`, { code })));
  if (results.every(({ reason }) => reason)) throw results[0].reason;
  return code;
}

// Apply the competition's rule to the chain's choice and some `added` commitments, which must be stored by now.
// Return the chain's choice before and after.
//
// Another device may choose at the same time, and the higher sequence number wins. Each device stores its entry first,
// and applies the rule again once its choice is on chain, so the one that finishes last has seen both entries.
export async function choose(relayers, project, added, rule) {
  let before;
  for (let round = 1, hasSent = false; round <= MAX_ROUNDS; round++) {
    const { chosen, sequence, queued } = await fetchChoices(relayers, project, added);
    before ??= chosen;
    // Only the first choice treats the added entries as the latest, or two devices would keep replacing each other's.
    const ordered = [...listAgreed(relayers), ...(hasSent ? [...added, ...chosen] : [...chosen, ...added])];
    const commitments = await selectEntries(relayers, project, { ordered, chosen, added }, rule);
    // A choice from a closed tab must not arrive later, and undo what this one reports.
    const isSettled = hasSent || (queued <= sequence && haveAllResponded(relayers));
    if (isSettled && commitments.every((one) => chosen.includes(one))) return [before, chosen];
    const choice = { commitments, sequence: chooseSequence(Math.max(queued, sequence)) };
    // One relayer that always reports a later choice must not keep the others from sending this one.
    const startsOver = (error) => round === 1 && isOutdated(error);
    try {
      await sendChoice(relayers, project, choice, rule.code, startsOver);
      hasSent = true;
    } catch (error) {
      if (!isOutdated(error)) throw error;
    }
  }
  throw new Error("Another device is changing this account's entries. Submit this one again in a minute.");
}

function isOutdated(error) {
  return error.code === "later_choice";
}

// Return the account's choice on chain, and the highest sequence number that a relayer has `queued`. If that choice may
// have an entry that not all relayers confirm, wait for the chain to confirm it.
async function fetchChoices(relayers, project, added) {
  await refreshStatuses(relayers, project);
  const queued = findLatestSequence(relayers.map(({ status }) => status?.choice_sequence));
  let choice = await fetchChoice(relayers, project);
  const confirmed = [...choice.chosen, ...added, ...listAgreed(relayers)];
  if (queued > choice.sequence && relayers.flatMap(listHeld).some((one) => !confirmed.includes(one))) {
    const hasArrived = async () => (choice = await fetchChoice(relayers, project)).sequence >= queued;
    await relayers[0].waitFor(hasArrived, QUEUED_POLLS).catch(() => {});
  }
  if (choice.sequence > queued) await refreshStatuses(relayers, project); // the statuses may lack its entry's score
  return { ...choice, queued };
}

async function fetchChoice([{ wallet }], { id, market }) {
  const [chosen, sequence] = await market.holdout.read("choiceOf", id, wallet.account);
  return { chosen, sequence: Number(sequence) };
}

async function selectEntries(relayers, project, { ordered, chosen, added }, { slots, countsBest, picks, scores }) {
  const [picked, allScores] = [(await findPicks(relayers, project, picks)).commitments, { ...listScores(relayers), ...scores }];
  const commitments = selectCounting(ordered, allScores, picked, slots, countsBest);
  const dropsUnknown = chosen.some((one) => !(commitments.includes(one) || one in allScores || relayers.flatMap(listHeld).includes(one)));
  if (dropsUnknown && !haveAllResponded(relayers) && !added.some((one) => picked.includes(one))) {
    throw new Error("A relayer did not respond, so this entry could replace your best or picked one. Submit it again later, or tick “Pick this entry”.");
  }
  return commitments;
}

// Return once this choice or a later one is on chain.
async function sendChoice(relayers, project, choice, code, isFinal) {
  const { id, market } = project;
  const signature = await relayers[0].sign("Choice", { projectId: id, ...choice }, market.holdout.address);
  const request = async (relayer) => {
    const own = await relayer.sign("RelayedChoice", { projectId: id, ...choice, code: code?.code ?? zeroAddress });
    await relayer.post(`projects/${id}/choices`, { choice, signature, code, relayer_signature: own });
  };
  const isDone = async () => (await fetchChoice(relayers, project)).sequence >= choice.sequence;
  const sender = await sendForFree(relayers, project, request, isDone, isFinal);
  // The other holder needs the signature only after a reorg.
  await Promise.allSettled(relayers.slice(0, WANTED_RELAYERS).filter((one) => one !== sender).map(request));
}

// On a shared computer, the next student's entry would otherwise replace the previous one's.
async function requireOwnCode({ account }, { id, market }, text) {
  const code = privateKeyToAccount(parseJoinCode(text).key);
  if ((await market.holdout.read("accountOf", id, code.address)) === account) return;
  throw new Error(`This browser's account ${shorten(account)} joined with another code. If it is yours, leave the code empty. Otherwise sign out first.`);
}

// Use a join code for the account. The code's key stays in the browser.
async function signAdmission(wallet, { id, market }, text) {
  if (!text.trim()) throw new Error(NOT_INVITED);
  const { projectId, key, hostSignature } = parseJoinCode(text);
  if (projectId !== Number(id)) throw new Error(`This join code is for project ${projectId}, not ${id}.`);
  const code = privateKeyToAccount(key);
  const user = await market.holdout.read("accountOf", id, code.address);
  if (![zeroAddress, wallet.account].includes(user)) {
    throw new Error(`The account ${shorten(user)} has used this join code. Restore that account, or ask the host for help.`);
  }
  const signature = await wallet.sign(buildTypedData("Join", { projectId: id, account: wallet.account }), market.holdout.address, code);
  return { code: code.address, host_signature: hostSignature, code_signature: signature };
}

// Ask each relayer in turn until the chain shows the result, and return the last one. Stop at an error that `isFinal`.
async function sendForFree(relayers, project, request, isDone, isFinal = () => false) {
  const errors = [];
  for (const relayer of relayers) {
    try {
      await request(relayer);
      await relayer.waitFor(isDone);
      return relayer;
    } catch (error) {
      if (isFinal(error)) throw error;
      errors.push(error);
    }
  }
  throw (await isTooLate(relayers, project).catch(() => false)) ? new Error(TOO_LATE) : errors[0];
}

// Relayers stop shortly before the contract's deadline, at the time that the pages show.
async function isTooLate(relayers, { id, market }) {
  const { deadline } = await market.holdout.read("competitionOf", id);
  const secondsLeft = deadline - (await relayers[0].wallet.fetchTime());
  return relayers.every(({ deadlineMargin }) => secondsLeft <= deadlineMargin);
}
