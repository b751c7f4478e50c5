// Entering a model into a project, and registering one for a competition. Both ask the chain what is already done,
// so it is safe to repeat them.
import { explain } from "./chain.js";
import { findSameChampion } from "./champions.js";
import { ASSUMED_BYTES_PER_SECOND } from "./gateways.js";
import { connectRelayers, Leaver } from "./leaving.js";
import { computeCid, countTensorBytes, validateModelFile, validateParameters, validateStateDict } from "./parameters.js";
import { choosePayee, preparePayee } from "./payee.js";
import { prepareValue, send } from "./payments.js";
import { isRegistered, leaveUnencrypted, registerForFree } from "./relayer.js";
import { sealModel } from "./sealed_file.js";
import { createSealedEntry, describeOffer, fetchRecipients, isSealedTicket } from "./sealing.js";
import { convertStateDict } from "./state_dicts.js";
import { COMMITTED, EVALUATING, FINAL, fetchSubmission, finishSubmission, isPoolShort, INVALID, WORSE } from "./submissions.js";
import { createEntry, downloadEntry, findEntry, forgetEntry, storeEntry } from "./tickets.js";
import { fetchJson } from "./requests.js";
import { ProjectUploads, readBytes } from "./uploads.js";

const CID_PREFIX_LENGTH = 10; // about 13 bits of the hash: the portal must not learn the CID of a private model
const MAX_CHAMPIONS = 25; // each takes a request, and a visitor's rate is limited
const MAX_STATE_DICT_BYTES = 2 ** 30; // with its frozen layers, which the submitted file lacks
const FAILURES = { [WORSE]: "found this model clearly worse than the champion", [INVALID]: "could not score this model" };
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
  const { content, cid, isConverted } = await readModel(dialog, options);
  let entry = findEntry(wallet, project, cid);
  dialog.say("Waiting for your earlier transactions…");
  await wallet.fetchSettledNonce();
  let index = entry && (await wallet.findSubmission(entry.ticket, entry.commitment));
  const { status, outcome } = index === undefined ? {} : await fetchSubmission(project, index);
  if (status === FINAL) {
    requireNoFailure(project, index, outcome);
    forgetEntry(entry);
    entry = index = undefined;
  }
  if (index !== undefined) entry = reprice(project, entry, status, options);
  else {
    await requireNewModel(project, cid);
    await requireNoChampion(project, content);
    await requireReward(project);
    await requireUpload(session, options, content);
    await confirmExposure(dialog, project, content, options);
    entry = project.isSealed ? await seal(wallet, project, { content, cid }, entry, options) : (entry ?? (await createEntry(wallet, project, cid)));
    index = await commit(session, project, entry, { ...options, converted: isConverted ? content : undefined });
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
  const price = parsePrice(project, options);
  const recipients = await fetchRecipients(project);
  const { operator_set: set, recipients: keys, price: earlierPrice, paid_limit: earlierLimit } = drawn?.ticket ?? {};
  const isCurrent = set === recipients.operator_set && String(keys) === String(recipients.recipients);
  const isSameOffer = earlierPrice === String(price) && earlierLimit === describeOffer(project, price).paid_limit;
  if (isCurrent && isSameOffer) return { ...drawn, content: sealModel(model.content, drawn.ticket) };
  if (drawn) forgetEntry(drawn);
  return createSealedEntry(wallet, project, model, { recipients, price });
}

// Return the stated price. Refuse one that no model can earn, because that would only cost the fee.
// Without a price, the remainder of a pool would buy any model, however small that remainder is.
function parsePrice({ currency, maxReward, largestReward }, { price, bestReward = maxReward }) {
  if (price?.trim() === "" && largestReward < BigInt(maxReward)) {
    throw new Error(`The pool has only ${currency.format(largestReward)} left, which may be less than your model is worth. Name your price.`);
  }
  const stated = currency.parse(price ?? "");
  const most = BigInt(bestReward) < largestReward ? BigInt(bestReward) : largestReward; // the page may be out of date
  if (stated <= most) return stated;
  throw new Error(`Even a perfect model earns at most ${currency.format(most)} now, which is below your price. Lower the price.`);
}

// Return a committed entry with the price that the form has now. The commitment does not cover the price.
function reprice(project, entry, status, options) {
  if (!isSealedTicket(entry.ticket) || !options.price?.trim()) return entry; // an empty field must not give the model away
  const price = String(parsePrice(project, options));
  if (price === entry.ticket.price) return entry;
  if (status !== COMMITTED) {
    throw new Error(`This model is offered already, so it keeps its price of ${project.currency.format(BigInt(entry.ticket.price))}.`);
  }
  const changed = storeEntry({ ...entry, ticket: { ...entry.ticket, ...describeOffer(project, BigInt(price)) } });
  downloadEntry(changed);
  return changed;
}

// The page may be out of date, so the champions come from the portal's API.
async function requireNoChampion(project, content) {
  if (!project.championIndex) return;
  const { items } = await fetchJson(`/v1/projects/${project.id}/champions?limit=${MAX_CHAMPIONS}`);
  const wins = items.filter(({ index, price, key }) => index && (price === null || key));
  const index = await findSameChampion(project.id, wins.map(({ index }) => index), content);
  if (index === project.championIndex) throw new Error("This model is already the champion. Nothing was paid.");
  if (index) throw new Error(`This model was the champion as submission ${index}, and has been beaten since. Nothing was paid.`);
}

// The ticket of a model that has failed is kept, so that this browser remembers the verdict.
function requireNoFailure(project, index, outcome) {
  if (!Object.hasOwn(FAILURES, outcome)) return;
  const why = `Operators ${FAILURES[outcome]} as submission ${index}, so it would lose again. Nothing was paid. Try a model for free with:`;
  throw Object.assign(new Error(why), { command: `zarathustra submission dry-run ${project.id} model.safetensors` });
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
    return await readValidModel(project, model, expected);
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

async function readValidModel(project, model, expected) {
  const requireSize = (size, limit) => {
    if (size > limit) throw new Error(`The file is too large: the limit is ${limit.toLocaleString("en")} bytes.`);
  };
  requireSize(model.size, expected.is_state_dict ? MAX_STATE_DICT_BYTES : expected.max_bytes);
  const chosen = await readBytes(model);
  const content = expected.is_state_dict ? await toWeightsFile(project, chosen, expected) : chosen;
  requireSize(content.length, expected.max_bytes);
  if (expected.ops.length) validateModelFile(content, expected.ops);
  else if (expected.is_state_dict) validateStateDict(content, expected.tensors);
  else validateParameters(content, expected.tensors);
  return { content, cid: computeCid(content), isConverted: content !== chosen };
}

// A file that has only the weights stays as it is, so that it has the same CID as on the command line.
async function toWeightsFile(project, file, expected) {
  try {
    validateStateDict(file, expected.tensors);
    return file;
  } catch {
    const fetchBase = async () => {
      const response = await fetch(`/projects/${project}/files/base.safetensors`);
      if (!response.ok) throw new Error("The project's frozen layers and buffers cannot be downloaded now.");
      return readBytes(response);
    };
    return convertStateDict(file, await fetchJson(`/projects/${project}/files/architecture.json`), fetchBase);
  }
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
  if (isPoolShort(project)) throw new Error("Nothing can be won: the pool cannot pay another reward.");
  if (project.budgetFree < project.fee) throw new Error("Nothing can be won: the budget cannot pay another evaluation.");
}

async function requireUpload(session, { project, uploadUrl, revealSeconds }, content) {
  if (content.length / ASSUMED_BYTES_PER_SECOND > Number(revealSeconds)) {
    throw new Error("Uploading this file could take longer than the time to reveal it. Use your own IPFS node.");
  }
  await new ProjectUploads(session, project, uploadUrl).probe(content.length);
}

// Pay the bond, and return the submission's index. A `converted` model is downloaded too, because a reveal needs it.
async function commit(session, project, entry, { risk, converted }) {
  const { wallet } = session;
  const find = () => wallet.findSubmission(entry.ticket, entry.commitment);
  const value = await prepareValue(session, project, project.bond);
  // Another tab or the command line may have committed in the meantime. The nonce is fixed before the chain is asked,
  // so that only one of two such transactions can be mined.
  const prepare = async () => {
    const nonce = await wallet.fetchSettledNonce();
    if ((await find()) !== undefined) throw new Error("The bond is already paid. Continue on your account page.");
    downloadEntry(entry, entry.content ?? converted);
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
