// Registers an entry for free, as zarathustra/sdk/competitions/entrant/registrar.py does. Only the chain confirms a registration.
import { zeroAddress } from "viem";
import { privateKeyToAccount } from "viem/accounts";

import { findLatestSequence, findPicks, haveAllResponded, listHeld, listScores, refreshStatuses } from "./candidates.js";
import { shorten } from "./chain.js";
import { selectCounting } from "./counting.js";
import { WANTED_RELAYERS } from "./leaving.js";
import { buildTypedData, chooseSequence, isRegistered } from "./relayer.js";
import { parseJoinCode } from "./secrets.js";

// Register an entry in an open competition. `onQueued` runs with each relayer that promises to send it.
export async function registerOpenly(relayers, project, entry, onQueued) {
  const isDone = () => isRegistered(project, entry);
  if (await isDone()) return;
  await sendForFree(relayers, (relayer) => relayer.register(project, entry).then(() => onQueued(relayer)), isDone);
}

// Check the join code, and show it to the relayers. Return it signed, or null if the account has joined on chain.
export async function join(relayers, project, joinCode) {
  const [{ wallet }, { id, market }] = [relayers[0], project];
  if ((await market.holdout.read("choiceOf", id, wallet.account))[1]) {
    if (joinCode.trim()) await requireOwnCode(wallet, project, joinCode);
    return null;
  }
  const code = await signAdmission(wallet, project, joinCode);
  const results = await Promise.allSettled(relayers.filter((one) => one.isCurrent).map((one) => one.post(`projects/${id}/joins`, { code })));
  if (results.length && results.every(({ reason }) => reason)) throw results[0].reason;
  return code;
}

// Apply the competition's rule to the chain's choice and some `added` commitments, which must be stored by now.
// Return the chain's choice before and after.
export async function choose(relayers, project, added, { slots, countsBest, picks, scores, code }) {
  const [{ wallet }, { id, market }] = [relayers[0], project];
  const fetchChoice = () => market.holdout.read("choiceOf", id, wallet.account);
  const [before, known] = await fetchChoice();
  await refreshStatuses(relayers, project);
  const [picked, allScores] = [(await findPicks(relayers, project, picks)).commitments, { ...listScores(relayers), ...scores }];
  const commitments = selectCounting([...before, ...added], allScores, picked, slots, countsBest);
  const dropsUnknown = before.some((one) => !(commitments.includes(one) || one in allScores || relayers.flatMap(listHeld).includes(one)));
  if (dropsUnknown && !haveAllResponded(relayers) && !added.some((one) => picked.includes(one))) {
    throw new Error("A relayer did not respond, so this entry could replace your best or picked one. Submit it again later, or tick “Pick this entry”.");
  }
  // A choice from a closed tab must not arrive later, and undo what this one reports.
  const queued = findLatestSequence(relayers.map(({ status }) => status?.choice_sequence));
  if (commitments.every((one) => before.includes(one)) && queued <= known && haveAllResponded(relayers)) return [before, before];
  const choice = { commitments, sequence: chooseSequence(Math.max(queued, Number(known))) };
  const signature = await relayers[0].sign("Choice", { projectId: id, ...choice }, market.holdout.address);
  const request = async (relayer) => {
    const own = await relayer.sign("RelayedChoice", { projectId: id, ...choice, code: code?.code ?? zeroAddress });
    await relayer.post(`projects/${id}/choices`, { choice, signature, code, relayer_signature: own });
  };
  let [after, sequence] = [before, known];
  const sender = await sendForFree(relayers, request, async () => {
    [after, sequence] = await fetchChoice();
    return sequence >= choice.sequence;
  });
  // The other holder needs the signature only after a reorg.
  await Promise.allSettled(relayers.slice(0, WANTED_RELAYERS).filter((one) => one !== sender).map(request));
  return [before, after];
}

// On a shared computer, the next student's entry would otherwise replace the previous one's.
async function requireOwnCode({ account }, { id, market }, text) {
  const code = privateKeyToAccount(parseJoinCode(text).key);
  if ((await market.holdout.read("accountOf", id, code.address)) === account) return;
  throw new Error(`This browser's account ${shorten(account)} joined with another code. If it is yours, leave the code empty. Otherwise sign out first.`);
}

// Use a join code for the account. The code's key stays in the browser.
async function signAdmission(wallet, { id, market }, text) {
  if (!text.trim()) throw new Error("This competition is by invitation: open your join link, or ask its host for a join code.");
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

// Ask each relayer in turn until the chain shows the result, and return the last one.
async function sendForFree(relayers, request, isDone) {
  const errors = [];
  for (const relayer of relayers) {
    try {
      await request(relayer);
      await relayer.waitFor(isDone);
      return relayer;
    } catch (error) {
      errors.push(error);
    }
  }
  throw errors[0];
}
