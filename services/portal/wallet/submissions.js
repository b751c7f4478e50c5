// A contributor's wallet actions after the bond is paid. Each reads the chain first, because the page may be out of date.
import { CAPPED, sleep } from "./chain.js";
import { hasCheck, sendInTime } from "./competitions.js";
import { computeCid } from "./parameters.js";
import { parseRecipient, prepareValue, send } from "./payments.js";
import { hashKey, sealModel } from "./sealed_file.js";
import { isSealedTicket } from "./sealing.js";
import { findEntry, requireModelKey, requireTicket } from "./tickets.js";
import { ProjectUploads, readBytes } from "./uploads.js";

// Values of the contracts' enums.
export const COMMITTED = 1;
export const EVALUATING = 3;
export const FINAL = 4;
export const [WORSE, INVALID] = [3, 4];
const [CANCELLED, UNREVEALED] = [8, 9];
const NEEDS_REVEAL = 1;
const SUSPENDED = 4;
const AWAITING_KEY = 3;
const NO_LIMIT = 2n ** 96n - 1n; // as in zarathustra/core/returned_offers.py

const LAST_BLOCKS = 5n; // as in zarathustra/core/turn.py
const KEY_BLOCKS = 3_600n; // as in zarathustra/core/project.py
const KEY_CONFIRMATIONS = 64n; // two epochs, after which a block is final
const TURN_POLL_MS = 4_000;

export function fetchSubmission(project, index) {
  return project.market.read("getSubmission", project.id, Number(index));
}

// Offer a sealed submission, or wait for a plain one's turn and reveal it. Cancel either if the project cannot pay. The
// user is asked for the `files` (ticket and content) unless they are given.
export async function finishSubmission(session, options, files) {
  const index = Number(options.index);
  const link = ["Follow the submission", `/projects/${options.project}/submissions/${index}`];
  for (;;) {
    const project = await session.wallet.fetchProject(options.project);
    const { status, outcome, content: commitment } = await fetchSubmission(project, index);
    if (outcome === CANCELLED) return describeCancellation(session, project, index);
    if (outcome === UNREVEALED) throw new Error(`Submission ${index} has ended without a reveal. Your account page shows what that cost.`);
    if (status !== COMMITTED) return { text: `Submission ${index} no longer needs a reveal.`, link };
    if (await isUnpayable(project)) return cancel(session, project, index);
    files ??= await askForFiles(session, project, commitment);
    if (isSealedTicket(files.ticket)) {
      await offer(session, project, { ...options, index }, files);
      return { text: `Submission ${index} is offered. You can leave: operators score it when its turn comes.`, link };
    }
    if (project.head === index || !project.market.revealsInTurn) {
      await reveal(session, project, { ...options, index }, files);
      return { text: `Submission ${index} is revealed. Operators will now score it.`, link };
    }
    session.dialog.say(
      `Submission ${index} is waiting for its turn, with ${index - project.head} ahead. Keep this open, or come back ` +
        "to your account page in time to reveal it.",
    );
    await sleep(TURN_POLL_MS);
    session.dialog.throwIfClosed();
  }
}

// Return whether the market will cancel the queue instead of evaluating it. A running task may still return its funds.
async function isUnpayable(project) {
  if (!project.market.revealsInTurn || (await fetchSubmission(project, project.head)).status === EVALUATING) return false;
  return project.status === SUSPENDED || isPoolShort(project) || project.budgetFree < project.fee;
}

// Return whether the free pool is too small to buy a sealed model. This mirrors `find_min_pool` in Python.
export function isPoolShort({ market, rewardRule, poolFree, maxReward, rewardRate, minGain }) {
  const paysRemainder = market.paysRemainder && rewardRule === CAPPED;
  return poolFree < maxReward && !(paysRemainder && poolFree >= rewardRate * BigInt(minGain));
}

async function cancel(session, project, index) {
  await send(session, "Cancel the submission", project.market.call("advance", project.id, BigInt(index - project.head + 1)), {
    text: "The project can no longer pay for this submission. Your entry stays private, and the whole bond comes back.",
    rows: { Bond: project.currency.format(project.bond) },
  });
  return describeCancellation(session, project, index);
}

function describeCancellation({ wallet }, { currency, bond }, index) {
  return {
    text: `Submission ${index} is cancelled, because the project can no longer pay for it. The whole bond of ${currency.format(bond)} is ready to withdraw.`,
    link: ["Go to my account", `/accounts/${wallet.account.toLowerCase()}#holder`],
  };
}

async function askForFiles(session, project, commitment) {
  const ticket = await requireTicket(session, project, commitment);
  return { ticket, content: await askForModel(session.dialog, ticket.parameters_cid, ticket) };
}

// Return the file with this CID. With its ticket, a sealed file can be rebuilt from the plain model.
function askForModel(dialog, cid, ticket) {
  const text = "Choose the file that you entered, or its copy next to the ticket.";
  return dialog.askForFile("Entry file", { text, accept: ".safetensors" }, async (file) => {
    const chosen = await readBytes(file);
    const content = isSealedTicket(ticket) && computeCid(chosen) === ticket.model_cid ? sealModel(chosen, ticket) : chosen;
    if (computeCid(content) !== cid) throw new Error("This is not the file that you entered.");
    return content;
  });
}

// The sealed file is uploaded first: nobody but operators can read it, and a late offer costs no more than a late upload.
async function offer(session, project, { index, uploadUrl }, { ticket, content }) {
  const { parameters_cid: cid, salt, price, key, paid_limit: paidLimit = NO_LIMIT } = ticket;
  const limited = { price: BigInt(price), paidLimit: BigInt(paidLimit), keyHash: hashKey(key) };
  const terms = project.market.returnsOffers ? [limited] : [limited.price, limited.keyHash];
  await send(session, "Offer the entry", project.market.call("offer", project.id, index, cid, salt, ...terms), {
    text: "This uploads your encrypted entry and states its price. Only operators can read it, unless it wins.",
    rows: { "Your price": project.currency.format(BigInt(price)) },
    warning: "If you do not offer it before the deadline, you lose one fee.",
    prepare: () => new ProjectUploads(session, project.id, uploadUrl).putModel(content, ticket),
  });
}

// Do a keeper's job for a win. The node sees the key even in a simulation, so the win must be final first.
export async function publishKey(session, options) {
  const [project, index] = [await session.wallet.fetchProject(options.project), Number(options.index)];
  const { status, until } = await project.market.read("withheldReward", project.id, index);
  if (status !== AWAITING_KEY) return { text: "The model's key is already published, or its win was undone." };
  const blocksLeft = BigInt(until) - (await session.wallet.fetchHead());
  if (KEY_BLOCKS - blocksLeft < KEY_CONFIRMATIONS) throw new Error("Operators normally publish the key now. Try again in a quarter of an hour.");
  if (blocksLeft < KEY_CONFIRMATIONS) throw new Error("It is too late: anybody could undo the win and keep the key. Submit the model again once the win is undone.");
  const { keyHash } = await project.market.read("getOffer", project.id, index);
  const key = await requireModelKey(session, project, (key) => hashKey(key) === keyHash);
  await send(session, "Publish the key", project.market.call("publishKey", project.id, index, key), {
    text: "This makes your winning model public. Its reward is not paid before that.",
  });
  return { text: "The key is published." };
}

// The model is uploaded only after a simulation has shown that the reveal succeeds. In the last blocks the reveal goes
// first, because a missed reveal costs the bond and a late upload at most the fee.
async function reveal(session, project, { index, uploadUrl }, { ticket, content }) {
  const upload = () => new ProjectUploads(session, project.id, uploadUrl).putModel(content, ticket);
  let isUrgent;
  const prepare = async () => {
    isUrgent = (await countBlocksLeft(session.wallet, project, index)) <= LAST_BLOCKS;
    if (!isUrgent) await upload().catch((error) => confirmWithoutUpload(session.dialog, error));
  };
  await send(session, "Reveal the entry", project.market.call("reveal", project.id, index, ticket.parameters_cid, ticket.salt), {
    text: "This uploads your entry, makes it public, and starts its evaluation.",
    warning: "If you do not reveal it before the deadline, you lose the bond.",
    prepare,
  });
  if (isUrgent) await upload();
}

function confirmWithoutUpload(dialog, error) {
  return dialog.confirm("Reveal without the upload", {
    text: `The upload failed. ${error.message}`,
    warning:
      "If there is time, cancel and try again. Otherwise reveal now, and upload the entry from your account page at " +
      "once: operators cannot score an entry that they cannot fetch.",
  });
}

async function countBlocksLeft(wallet, project, index) {
  if (!project.market.revealsInTurn) {
    return BigInt((await fetchSubmission(project, index)).since + project.revealBlocks) - (await wallet.fetchHead());
  }
  const [, need, until] = await project.market.read("waitOf", project.id);
  return need === NEEDS_REVEAL ? until - (await wallet.fetchHead()) : Infinity;
}

export async function uploadAgain(session, { project, cid, uploadUrl }) {
  const uploads = new ProjectUploads(session, project, uploadUrl);
  const entry = findEntry(session.wallet, await session.wallet.fetchProject(project), cid);
  const content = await askForModel(session.dialog, cid, entry?.ticket);
  await (entry ? uploads.putModel(content, entry.ticket) : uploads.putRevealedModel(content));
  return { text: "The entry is uploaded." };
}

export async function forfeit(session, options) {
  const { id, market, currency, bond, fee } = await session.wallet.fetchProject(options.project);
  await send(session, "Forfeit", market.call("forfeit", id, Number(options.index)), {
    text: "This ends the submission without revealing your entry.",
    rows: { "You lose": currency.format(fee), "You get back": currency.format(bond - fee) },
  });
  return { text: `Submission ${options.index} is forfeited. The rest of the bond is ready to withdraw.` };
}

export async function extend(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const args = [project.id, Number(options.index)];
  if (await project.market.read("prepaidTasks", ...args)) return { text: "Another evaluation is already prepaid." };
  if (options.claim && project.market.hasPayerClaims) await addBondIfNeeded(session, project);
  const value = await prepareValue(session, project, project.fee);
  await send(session, "Prepay an evaluation", { ...project.market.call("extend", ...args, 1), value }, {
    text: "The fee comes back unless that evaluation also ends without a verdict.",
    rows: { Fee: project.currency.format(project.fee) },
  });
  return { text: `Submission ${options.index} keeps its place for one more evaluation.` };
}

async function addBondIfNeeded(session, project) {
  const { holdout } = project.market;
  if (!(await holdout.read("needsBond", project.id))) return;
  const value = await prepareValue(session, project, project.bond, holdout);
  await send(session, "Add a bond", { ...holdout.call("addBond", project.id), value }, {
    text: "This claim needs a further bond before you can prepay more evaluations.",
    rows: { Bond: project.currency.format(project.bond) },
    warning: "The bond is lost if the claim fails. Otherwise it goes back to whoever paid the claim's first bond.",
  });
}

// Do a keeper's job: end an overdue evaluation, reveal or turn that blocks the queue.
export async function expire(session, { project, index, claim, task }) {
  const { id, market, head } = await session.wallet.fetchProject(project);
  const done = { text: "The overdue step has ended." };
  if (!claim && head !== Number(index)) return done;
  let call = claim ? market.holdout.call("skip", id) : market.call("advance", id, 1n);
  if (task) call = (await session.wallet.fetchAttestationCenter(market)).call("expireTask", task);
  await send(session, "Unblock the queue", call);
  return done;
}

export async function releaseReward(session, options) {
  const { id, market, currency } = await session.wallet.fetchProject(options.project);
  const { reward } = await market.read("withheldReward", id, Number(options.index));
  const name = options.claim ? "prize" : "reward";
  const rows = { "You won": currency.format(BigInt(reward)) };
  await send(session, `Unlock the ${name}`, market.call("release", id, Number(options.index)), { rows });
  return { text: `The ${name} is ready to withdraw.` };
}

// Move the best claim of a competition into the market, and reveal its model. The rules of 0.3.0 need two transactions.
export async function takeTurn(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const { holdout } = project.market;
  const fetchIndex = async () => (await holdout.read("competitionOf", project.id)).index;
  const files = await askForFiles(session, project, (await fetchClaim(project, options.claim)).commitment);
  if (await hasCheck(project)) return enterAndReveal(session, project, options, files);
  if (!(await fetchIndex())) {
    const text = "This is the first of two transactions. The second one reveals your entry.";
    await send(session, "Start the verification", holdout.call("enter", project.id), { text });
  }
  return finishSubmission(session, { ...options, index: await fetchIndex() }, files);
}

// If the upload fails, the user can still take the turn: operators look for the model for half of their task.
async function enterAndReveal(session, project, { uploadUrl }, { ticket, content }) {
  const { id, market } = project;
  const prepare = async () => {
    const upload = new ProjectUploads(session, id, uploadUrl).putModel(content, ticket);
    await upload.catch((error) => confirmWithoutUpload(session.dialog, error));
  };
  const call = market.holdout.call("enterAndReveal", id, ticket.parameters_cid, ticket.salt);
  await sendInTime(session, project, "Reveal the entry", call, {
    text: "This uploads your entry, makes it public, and starts its verification.",
    warning: "If you do not reveal it before the deadline, you lose the bond.",
    prepare,
  });
  const { index } = await market.holdout.read("competitionOf", id);
  return {
    text: "Your entry is revealed. If operators give no verdict for days, your account page will ask you to extend.",
    link: ["Follow the verification", `/projects/${id}${index ? `/submissions/${index}` : ""}`],
  };
}

export async function settle(session, options) {
  const { id, market } = await session.wallet.fetchProject(options.project);
  await send(session, "Record the result", market.holdout.call("settle", id));
  return { text: "The result is recorded." };
}

export async function refund(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const { bond } = await fetchClaim(project, options.claim);
  const amount = project.currency.format(bond);
  const { holdout, hasPayerClaims } = project.market;
  const args = [project.id, Number(options.claim)];
  const call = holdout.call("refund", ...args);
  if (hasPayerClaims && bond && !(await session.wallet.canSend(call))) {
    const text = "The bond cannot be sent to your account now. If its token has blocked the account, name another address.";
    const to = await session.dialog.askForText("Send to", { text, value: "", button: "Continue" }, parseRecipient);
    await send(session, "Refund the bond", holdout.call("refundTo", ...args, to), { rows: { Amount: amount, To: to } });
    return { text: `${amount} was sent to ${to}.` };
  }
  await send(session, "Refund the bond", call, { rows: { "You receive": amount } });
  return { text: `${amount} is now in your wallet.` };
}

async function fetchClaim({ id, market }, number) {
  return (await market.holdout.read("claimsOf", id, Number(number), 1))[0];
}
