// Registers an entry for free, as zarathustra/sdk/competitions/entrant/registrar.py does. Only the chain confirms a registration.
import { zeroAddress } from "viem";
import { privateKeyToAccount } from "viem/accounts";

import { shorten } from "./chain.js";
import { WANTED_RELAYERS } from "./leaving.js";
import { buildTypedData, chooseSequence, isRegistered } from "./relayer.js";
import { parseJoinCode } from "./secrets.js";

// Register an entry in an open competition. `onQueued` runs with each relayer that promises to send it.
export async function registerOpenly(relayers, project, entry, onQueued) {
  const isDone = () => isRegistered(project, entry);
  if (await isDone()) return;
  await sendForFree(relayers, (relayer) => relayer.register(project, entry).then(() => onQueued(relayer)), isDone);
}

// Register an entry in a competition by invitation. Return whether it took the slot of an earlier one.
export async function registerByInvitation(relayers, project, { commitment }, { slots, joinCode }) {
  const [{ wallet }, { id, market }] = [relayers[0], project];
  const fetchChoice = () => market.holdout.read("choiceOf", id, wallet.account);
  const [before, known] = await fetchChoice();
  if (known && joinCode.trim()) await requireOwnCode(wallet, project, joinCode);
  if (before.includes(commitment)) return false;
  const code = known ? null : await signAdmission(wallet, project, joinCode);
  const choice = { commitments: [...before, commitment].slice(-slots), sequence: chooseSequence(known) };
  const signature = await relayers[0].sign("Choice", { projectId: id, ...choice }, market.holdout.address);
  const request = (relayer) => relayer.post(`projects/${id}/choices`, { choice, signature, code });
  const sender = await sendForFree(relayers, request, async () => (await fetchChoice())[0].includes(commitment));
  // The other holder needs the signature only after a reorg.
  await Promise.allSettled(relayers.slice(0, WANTED_RELAYERS).filter((one) => one !== sender).map(request));
  return before.length >= slots;
}

// On a shared computer, the next student's entry would otherwise replace the previous one's.
async function requireOwnCode({ account }, { id, market }, text) {
  const code = privateKeyToAccount(parseJoinCode(text).key);
  if ((await market.holdout.read("accountOf", id, code.address)) === account) return;
  throw new Error(`This browser's account ${shorten(account)} joined with another code. If it is yours, leave the code empty. Otherwise sign out first.`);
}

// Use a join code for the account. The code's key stays in the browser.
async function signAdmission(wallet, { id, market }, text) {
  if (!text.trim()) throw new Error("This competition is by invitation: ask its host for a join code.");
  const { projectId, key, hostSignature } = parseJoinCode(text);
  if (projectId !== Number(id)) throw new Error(`This join code is for project ${projectId}, not ${id}.`);
  const code = privateKeyToAccount(key);
  const user = await market.holdout.read("accountOf", id, code.address);
  if (![zeroAddress, wallet.account].includes(user)) {
    throw new Error(`The account ${shorten(user)} has used this join code. Restore that account, or ask for a new code.`);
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
