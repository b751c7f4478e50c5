// Entering a model into a project, and registering one for a competition. Both ask the chain what is already done,
// so it is safe to repeat them.
import { explain } from "./chain.js";
import { ASSUMED_BYTES_PER_SECOND } from "./gateways.js";
import { connectRelayers, Leaver } from "./leaving.js";
import { computeCid, countTensorBytes, validateModelFile, validateParameters, validateStateDict } from "./parameters.js";
import { choosePayee, preparePayee } from "./payee.js";
import { prepareValue, send } from "./payments.js";
import { isRegistered, leaveUnencrypted, registerForFree } from "./relayer.js";
import { sealModel } from "./sealed_file.js";
import { createSealedEntry, fetchRecipients, isSealedTicket } from "./sealing.js";
import { EVALUATING, FINAL, fetchSubmission, finishSubmission } from "./submissions.js";
import { createEntry, downloadEntry, findEntry, forgetEntry } from "./tickets.js";
import { fetchJson } from "./requests.js";
import { ProjectUploads, readBytes } from "./uploads.js";

const CID_PREFIX_LENGTH = 10; // about 13 bits of the hash: the portal must not learn the CID of a private model
const CONVERTED = "entry.safetensors";
const DOWNLOADS = "Your browser will download two files: the ticket and a copy of the entry. You need both to claim a prize yourself.";
const UPGRADE_WARNING = "Do not upgrade this account to a smart account before the competition ends: on this market, that could void your entry.";
// The ids of `zarathustra/core/findings.py`, with what the user must accept before any bond is paid.
const UNSEALED = [
  "unsealed-model",
  "This project has a gate or is on an older market, so your model is uploaded unencrypted before it is scored. " +
    "Anybody can read it, even if it earns nothing.",
];
const COULD_LEAK = [
  "model-fits-in-scores",
  "Your model is so small that the owner's Python evaluator could leak it through the public scores, without paying. " +
    "Read the evaluator first.",
];
const PAYERS = [["Register for free", true], ["Pay the network fee myself", false]];

export async function enter(session, options) {
  const { wallet, dialog } = session;
  const project = await wallet.fetchProject(options.project);
  const { content, cid } = await readModel(dialog, options);
  let entry = findEntry(wallet, project, cid);
  dialog.say("Waiting for your earlier transactions…");
  await wallet.fetchSettledNonce();
  let index = entry && (await wallet.findSubmission(entry.ticket, entry.commitment));
  if (index !== undefined && (await fetchSubmission(project, index)).status === FINAL) {
    forgetEntry(entry);
    entry = index = undefined;
  }
  if (index === undefined) {
    await requireNewModel(project, cid);
    await requireReward(project);
    await requireUpload(session, options, content);
    await confirmExposure(dialog, project, content, options);
    entry = project.isSealed ? await seal(wallet, project, { content, cid }, entry, options) : (entry ?? (await createEntry(wallet, project, cid)));
    index = await commit(session, project, entry, options);
  }
  const isPlainOfSealed = isSealedTicket(entry.ticket) && cid === entry.ticket.model_cid;
  const file = entry.content ?? (isPlainOfSealed ? sealModel(content, entry.ticket) : content);
  return finishSubmission(session, { ...options, index }, { ticket: entry.ticket, content: file });
}

// If the owner could read the model without paying, go on only once the user has accepted that rule by its name.
async function confirmExposure(dialog, project, content, { exposedSize }) {
  const isSmall = countTensorBytes(content) <= Number(exposedSize ?? 0);
  if (project.isSealed && !isSmall) return;
  const [rule, warning] = project.isSealed ? COULD_LEAK : UNSEALED;
  await dialog.confirm(`Accept ${rule}`, { text: "You could lose your model. Nothing has been paid yet.", warning });
  dialog.say("Reading the chain…");
}

// Return the entry of a sealed model, with its file. One that was `drawn` earlier but not paid for is used again if it
// still fits, because another tab or the command line may be about to pay for it.
async function seal(wallet, project, model, drawn, options) {
  const price = project.currency.parse(options.price ?? "");
  if (price > project.maxReward) {
    throw new Error(`Your price is above the highest reward, ${project.currency.format(project.maxReward)}. Nothing was paid.`);
  }
  if (await isChampion(project, model.content)) throw new Error("This model is already the champion. Nothing was paid.");
  const recipients = await fetchRecipients(project);
  const { operator_set: set, recipients: keys, price: earlierPrice } = drawn?.ticket ?? {};
  const isCurrent = set === recipients.operator_set && String(keys) === String(recipients.recipients);
  if (isCurrent && earlierPrice === String(price)) return { ...drawn, content: sealModel(model.content, drawn.ticket) };
  if (drawn) forgetEntry(drawn);
  return createSealedEntry(wallet, project, model, { recipients, price });
}

// The CID of a sealed champion says nothing about its model, so compare the bytes, and stop at the first difference.
async function isChampion(project, content) {
  if (!project.championIndex) return false;
  const response = await fetch(`/projects/${project.id}/files/champion.safetensors`);
  const reader = response.body.getReader();
  let [position, isEqual] = [0, response.ok];
  for (let piece; isEqual && (piece = (await reader.read()).value); position += piece.length) {
    isEqual = piece.every((byte, at) => byte === content[position + at]);
  }
  await reader.cancel();
  return isEqual && position === content.length;
}

export async function register(session, options) {
  const { wallet, dialog } = session;
  const project = await wallet.fetchProject(options.project);
  const { content, cid } = await readModel(dialog, options);
  await requireNewModel(project, cid);
  if (!options.relayer) await requireUpload(session, options, content);
  const entry = findEntry(wallet, project, cid) ?? (await createEntry(wallet, project, cid));
  const args = [project.id, wallet.account, entry.commitment];
  const wasRegistered = await isRegistered(project, entry);
  const prepare = () => downloadEntry(entry, content);
  if (wasRegistered) prepare();
  else if (options.relayer && (await dialog.choose(`${options.promise} ${DOWNLOADS}`, PAYERS))) {
    prepare();
    await registerForFree(session, options.relayer, project, entry);
  } else {
    await send(session, "Register the entry", project.market.holdout.call("register", ...args), {
      text: options.promise,
      rows: { "Bond now": "none", "Bond if you claim a win later": project.currency.format(project.bond) },
      warning: DOWNLOADS,
      prepare,
    });
  }
  const registered = wasRegistered ? "This entry was already registered" : "Your entry is registered";
  const link = ["Go to my account", `/accounts/${entry.ticket.contributor}`];
  if (options.trust) {
    const warnings = await leaveModel(session, options, project, entry, content).catch((error) => {
      throw new Error(`${registered}, but the relayer cannot finish for you. ${explain(error)} Submit it again to retry.`);
    });
    const caution = project.maxReward && !project.market.triesEcdsaFirst ? [UPGRADE_WARNING] : [];
    return { text: [`${registered}, and the relayer has it. If it wins, the prize arrives in your wallet.`, ...warnings, ...caution].join(" "), link };
  }
  return {
    text:
      `${registered}. Check that your downloads have both the ticket (.json) and the entry (.safetensors). ` +
      "To claim the prize after the deadline, run:",
    command: "zarathustra submission resume --wait --tickets ~/Downloads",
    link,
  };
}

// Leave a registered model with the relayers, and return any warnings.
async function leaveModel(session, { relayer, releaseKey }, project, entry, model) {
  const [warnings, relayers] = [new Set(), await connectRelayers(session, project)];
  const payee = project.maxReward ? await choosePayee(session, relayers, project, session.wallet.account) : undefined;
  if (!releaseKey) return leaveUnencrypted(session, relayer, project, entry, model, payee).then(() => []);
  const leaver = new Leaver({ project, entry, model, releaseKey, payee, warn: (text) => warnings.add(text) });
  const confirmPayee = await preparePayee(session.wallet, relayers, project, payee, entry.commitment);
  await leaver.leave(relayers);
  await confirmPayee();
  if (!leaver.isKept) throw new Error("The entries that you have picked leave no slot for it.");
  return warnings;
}

// Refuse a file that operators would refuse, before it costs a bond.
async function readModel(dialog, { project, model }) {
  dialog.say("Checking the file…");
  const expected = await fetchJson(`/v1/projects/${project}/parameters`);
  if (expected.base_model) {
    const why = "This project takes a LoRA adapter, which this website cannot check. Nothing was paid. Submit its folder with this command:";
    throw Object.assign(new Error(why), { command: `zarathustra submission submit ${project} adapter` });
  }
  try {
    return await readValidModel(model, expected);
  } catch (error) {
    const [source, target] = [quoteFileName(model.name), model.name === CONVERTED ? `new-${CONVERTED}` : CONVERTED];
    const advice = `Nothing was paid. Run this command, which converts the file or says why it cannot, and then choose ${target}:`;
    throw Object.assign(new Error(`${error.message} ${advice}`), { command: `zarathustra submission dry-run ${project} ${source} --save ${target}` });
  }
}

// Double quotes work in every shell, unless the name has a character that one of them expands.
function quoteFileName(name) {
  if (/^\w[\w.-]*$/.test(name)) return name;
  return /^[\p{L}\p{N}][\p{L}\p{N} ()_.-]*$/u.test(name) ? `"${name}"` : "YOUR_MODEL";
}

async function readValidModel(model, expected) {
  if (model.size > expected.max_bytes) {
    throw new Error(`The file is too large: the limit is ${expected.max_bytes.toLocaleString("en")} bytes.`);
  }
  const content = await readBytes(model);
  if (expected.ops.length) validateModelFile(content, expected.ops);
  else if (expected.is_state_dict) validateStateDict(content, expected.tensors);
  else validateParameters(content, expected.tensors);
  return { content, cid: computeCid(content) };
}

async function requireNewModel(project, cid) {
  const known = await fetchJson(`/v1/projects/${project.id}/models?prefix=${cid.slice(0, CID_PREFIX_LENGTH)}`);
  const index = known[cid];
  if (index === 0) throw new Error("This file is the project's baseline, so it cannot win. Nothing was paid.");
  if (index) throw new Error(`This model was already entered, as submission ${index}. Nothing was paid.`);
}

// Refuse a bond if a winner could not be paid. Money that a running task holds comes back unless that task wins.
async function requireReward(project) {
  const isRunning =
    project.head < project.submissionCount && (await fetchSubmission(project, project.head)).status === EVALUATING;
  if (isRunning) return;
  if (project.poolFree < project.maxReward) throw new Error("Nothing can be won: the pool cannot pay another reward.");
  if (project.budgetFree < project.fee) throw new Error("Nothing can be won: the budget cannot pay another evaluation.");
}

async function requireUpload(session, { project, uploadUrl, revealSeconds }, content) {
  if (content.length / ASSUMED_BYTES_PER_SECOND > Number(revealSeconds)) {
    throw new Error("Uploading this file could take longer than the time to reveal it. Use your own IPFS node.");
  }
  await new ProjectUploads(session, project, uploadUrl).probe(content.length);
}

// Pay the bond, and return the submission's index.
async function commit(session, project, entry, { risk }) {
  const { wallet } = session;
  const find = () => wallet.findSubmission(entry.ticket, entry.commitment);
  const value = await prepareValue(session, project, project.bond);
  // Another tab or the command line may have committed in the meantime. The nonce is fixed before the chain is asked,
  // so that only one of two such transactions can be mined.
  const prepare = async () => {
    const nonce = await wallet.fetchSettledNonce();
    if ((await find()) !== undefined) throw new Error("The bond is already paid. Continue on your account page.");
    downloadEntry(entry, entry.content);
    return { nonce };
  };
  await send(session, "Pay the bond", { ...project.market.call("commit", project.id, entry.commitment), value }, {
    text: project.isSealed
      ? "Your browser will download a ticket and the encrypted entry. Keep the ticket private: it holds the model's key."
      : "Your browser will download a ticket. Keep it until the outcome: you cannot reveal the model without it.",
    rows: { Bond: project.currency.format(project.bond) },
    warning: `${risk} Check the model first, for free:`,
    command: `zarathustra submission dry-run ${project.id} model.safetensors`,
    prepare,
  });
  session.dialog.reopen(); // closing it does not stop the wallet, and a bond without an offer or a reveal costs money
  const index = await find();
  if (index === undefined) throw new Error("The bond is paid, but your wallet's node lags. Continue on your account page.");
  return index;
}
