// Actions that a relayer (services/relayer) pays for: the wallet only signs messages. The relayer is untrusted, so every
// value that moves money comes from the chain, and the chain confirms the result.
import { getAddress, zeroHash } from "viem";

import { isRejection, sleep } from "./chain.js";
import { parseRecipient } from "./payments.js";
import { fetchJson, uploadFile } from "./requests.js";

// EIP-712 types, as in zarathustra/relaying/messages.py and zarathustra/core/digests.py.
const TYPES = {
  Registration: "uint256 projectId,bytes32 commitment",
  Predictions: "uint256 projectId,bytes32 fileHash",
  EntryTerms:
    "uint256 projectId,bytes32 commitment,bytes32 fileHash,uint8 isPrivate,uint32 minGain,uint64 work,uint8 hasScore,int64 publicScore,uint64 sequence",
  EntryPredictions: "uint256 projectId,bytes32 commitment,bytes32 fileHash,uint8 isLeft",
  Picks: "uint256 projectId,bytes32[] commitments,uint64 sequence",
  RelayedChoice: "uint256 projectId,bytes32[] commitments,uint64 sequence,address code",
  EntryNote: "uint256 projectId,bytes32[] commitments,bytes32 fileHash,string text,uint40 time",
  NotesAccess: "uint256 projectId,address account,uint64 time",
  Join: "uint256 projectId,address account",
  Choice: "uint256 projectId,bytes32[] commitments,uint64 sequence",
  DisplayName: "string name,uint40 time",
  Claim: "bytes32 commitment,uint32 minGain,address payer",
  Payee: "uint256 projectId,address payee,uint64 sequence",
  Withdrawal: "address account,address token,address to,uint256 nonce,uint40 expiry",
};
const WITHDRAWAL_SECONDS = 365 * 86_400; // a withdrawal can be signed long before the prize is paid
const REQUIRED_FORMAT = "evaluator/11"; // release 0.11.0 was the first to list it
const POLL_MS = 2_000;
const MAX_POLLS = 90;
const TIMEOUT_MS = 30_000;

export class Relayer {
  static async connect(session, url) {
    session.dialog.say("Asking the server…");
    const relayer = Object.assign(new Relayer(), session, { listedUrl: url, url: url.replace(/\/+$/, "") });
    const { address, formats, deadline_margin_seconds: deadlineMargin } = await relayer.request("relayer");
    if (!formats?.includes(REQUIRED_FORMAT)) {
      const error = new Error(`The relayer ${relayer.url} is older than release 0.11.0, so its operator must upgrade it.`);
      throw Object.assign(error, { outdated: relayer });
    }
    return Object.assign(relayer, { address: getAddress(address), deadlineMargin });
  }

  request(path, options = {}) {
    return fetchJson(`${this.url}/v1/${path}`, { ...options, signal: AbortSignal.timeout(TIMEOUT_MS) });
  }

  // Send a signed message, in a header if there is a model too.
  post(path, fields, model) {
    const text = JSON.stringify({ account: this.wallet.account, ...fields });
    if (!model) return this.request(path, { method: "POST", body: text });
    const showProgress = this.dialog.startUpload("the entry");
    const onProgress = (fraction) => showProgress(this.url, fraction);
    return uploadFile(this.url, `/v1/${path}`, model, { headers: { "X-Signed-Message": text }, onProgress });
  }

  sign(primaryType, message, verifyingContract = this.address) {
    this.dialog.throwIfClosed();
    if (!this.wallet.hasOwnKey) this.dialog.say("Sign the message in your wallet. It costs nothing.");
    return this.wallet.sign(buildTypedData(primaryType, message), verifyingContract);
  }

  // Sign everything about an upload that the relayer acts on. `score` is the entry's public one, if it has any.
  signTerms({ id, minGain }, { commitment, fileHash, sequence, score }) {
    const scored = { hasScore: Number(score !== undefined), publicScore: score ?? 0 };
    return this.sign("EntryTerms", { projectId: id, commitment, fileHash, isPrivate: 0, minGain, work: 0, ...scored, sequence });
  }

  fetchStatus({ id }) {
    return this.request(`projects/${id}/accounts/${this.wallet.account.toLowerCase()}`);
  }

  async register({ id }, { commitment }) {
    const signature = await this.sign("Registration", { projectId: id, commitment });
    await this.post(`projects/${id}/entries`, { commitment, signature });
  }

  // Send a model with its salt, and with permission to claim with it.
  async putUnencrypted(project, { ticket, commitment }, content) {
    const claim = { commitment, minGain: project.minGain, payer: this.address };
    const signature = await this.sign("Claim", claim, project.market.holdout.address);
    const fields = { parameters_cid: ticket.parameters_cid, salt: ticket.salt, min_gain: Number(project.minGain), signature };
    const sequence = chooseSequence(0);
    const termsSignature = await this.signTerms(project, { commitment, fileHash: zeroHash, sequence });
    return this.post(`projects/${project.id}/claims`, { ...fields, is_private: false, sequence, terms_signature: termsSignature }, content);
  }

  async setName(name) {
    const message = { name, time: Math.floor(Date.now() / 1_000) };
    await this.post("names", { ...message, signature: await this.sign("DisplayName", message) });
  }

  // Poll until `isDone` confirms on chain what the relayer has promised.
  async waitFor(isDone, polls = MAX_POLLS) {
    for (let poll = 0; poll < polls; poll++) {
      if (await isDone()) return;
      this.dialog.say("Waiting for the network to record it…");
      await sleep(POLL_MS);
      this.dialog.throwIfClosed();
    }
    const alternative = this.wallet.hasOwnKey ? "" : ", or pay the network fee yourself";
    throw new Error(`The server has not recorded it yet. Try again later${alternative}.`);
  }

  sendPrizeTo(project, to) {
    return project.market.hasPayerClaims ? this.#namePayee(project, to) : this.authorizeWithdrawal(project, to);
  }

  // Have a competition's prize paid to `payee`. Unlike a withdrawal, this signature shares no nonce with another.
  async #namePayee({ id, market }, payee) {
    const [, known] = await market.holdout.read("payeeOf", id, this.wallet.account);
    const sequence = chooseSequence(known);
    const signature = await this.sign("Payee", { projectId: id, payee, sequence }, market.holdout.address);
    await this.post(`projects/${id}/payees`, { payee: { address: payee, sequence }, signature });
  }

  // Authorize one withdrawal of the account's credit in a project's token.
  async authorizeWithdrawal({ id, market, token }, to) {
    const { account } = this.wallet;
    const [nonce, expiry] = [await market.read("nonceOf", account), (await this.wallet.fetchTime()) + WITHDRAWAL_SECONDS];
    const signature = await this.sign("Withdrawal", { account, token, to, nonce, expiry }, market.address);
    await this.post(`projects/${id}/withdrawals`, { to, nonce: Number(nonce), expiry, signature });
  }
}

export function buildTypedData(primaryType, message) {
  const fields = TYPES[primaryType].split(",").map((field) => field.split(" "));
  return { primaryType, types: { [primaryType]: fields.map(([type, name]) => ({ type, name })) }, message };
}

// Return the number of a new signed choice or payee. The clock orders it after those that are not on chain yet.
export function chooseSequence(known) {
  return Math.max(Number(known) + 1, Date.now());
}

export async function isRegistered({ id, market }, { ticket, commitment }) {
  return Boolean((await market.holdout.read("entryOf", id, ticket.contributor, commitment))[0]);
}

// Have the relayer register an entry, and return once it is on chain.
export async function registerForFree(session, url, project, entry) {
  const relayer = await Relayer.connect(session, url);
  await relayer.register(project, entry);
  await relayer.waitFor(() => isRegistered(project, entry));
}

// Give the relayer a model as it is, where the competition has no release key.
export async function leaveUnencrypted(session, url, project, entry, content, payee) {
  const relayer = await Relayer.connect(session, url);
  await relayer.putUnencrypted(project, entry, content);
  if (payee) await relayer.sendPrizeTo(project, payee);
}

export async function withdrawForFree(session, options) {
  const { wallet, dialog } = session;
  const project = await wallet.fetchProject(options.project);
  const fetchCredit = () => project.market.read("creditOf", wallet.account, project.token);
  const credit = await fetchCredit();
  if (!credit) throw new Error("There is nothing left to withdraw.");
  const amount = project.currency.format(credit);
  const details = { text: `A server sends ${amount}, and pays the network fee.`, value: wallet.hasOwnKey ? "" : wallet.account, button: "Withdraw" };
  const to = await dialog.askForText("Send to", details, parseRecipient);
  const [isSent, errors] = [async () => (await fetchCredit()) < credit, []];
  const request = async (url) => {
    const relayer = await Relayer.connect(session, url);
    await relayer.authorizeWithdrawal(project, to);
    await relayer.waitFor(async () => {
      if (await isSent()) return true;
      const status = await relayer.fetchStatus(project);
      if (status.withdrawal === "failed") throw new Error(`The server could not send it: ${status.withdrawal_detail}`);
    });
  };
  for (const url of new Set([options.relayer, ...wallet.relayerUrls].map((one) => one.replace(/\/+$/, "")))) {
    await request(url).catch((error) => {
      if (isRejection(error)) throw error;
      errors.push(error);
    });
    if (await isSent()) return { text: `${amount} was sent to ${to}.` };
    dialog.throwIfClosed();
  }
  throw errors[0];
}

export async function setName(session, options) {
  const text = "Leaderboards show this name beside your address. Leave it empty to remove your name.";
  const name = await session.dialog.askForText("Name", { text, value: options.name, button: "Save the name" }, async (name) => {
    const relayer = await Relayer.connect(session, options.relayer);
    await relayer.setName(name);
    return name;
  });
  return { text: `${name ? `Your name is now ${name}` : "Your name is removed"}. The website shows that within a minute.` };
}
