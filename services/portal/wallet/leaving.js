// Leaves an entry encrypted with two relayers, so that its author need not come back, as
// zarathustra/sdk/competitions/entrant/leaving.py does.
import { sha256 } from "viem";

import { findLatestSequence, findPicks, listHeld, refreshStatuses, sendPicks } from "./candidates.js";
import { explain } from "./chain.js";
import { chooseSequence, isRegistered, Relayer } from "./relayer.js";
import { deriveRelayerSalt, encryptEntry } from "./secrets.js";
import { buildEntry } from "./tickets.js";

export const WANTED_RELAYERS = 2; // an entry is paid if either of them is honest
export const REPLACES = "This entry replaces an earlier one. Your list of entries shows which ones count.";

// Return the relayers that respond, each with its `offer` and `status`. Its own word can only move one back in the order.
// With `isAnyMissing`, another relayer may have entries or a wallet of the account.
export async function connectRelayers(session, { id, owner }) {
  const connect = async (url) => {
    const relayer = await Relayer.connect(session, url);
    return Object.assign(relayer, { offer: await relayer.request(`projects/${id}`), isOwner: relayer.address === owner });
  };
  const results = await Promise.allSettled(session.wallet.relayerUrls.map(connect));
  const relayers = results.flatMap(({ value }) => value ?? []);
  if (!relayers.length) throw results[0].reason;
  const missing = await Promise.all(results.map(({ reason }) => reason && mayKnowAccount(reason, { id })));
  for (const relayer of relayers) relayer.isAnyMissing = missing.some(Boolean);
  await refreshStatuses(relayers, { id });
  return relayers.sort((one, other) => other.offer.lends - one.offer.lends || one.isOwner - other.isOwner);
}

// A relayer that is only outdated can still report that it has no file or wallet of the account.
async function mayKnowAccount({ outdated }, project) {
  const status = await outdated?.fetchStatus(project).catch(() => undefined);
  return !status || status.withdrawal !== "none" || listHeld({ status }).length > 0;
}

export function requireOffer({ offer }) {
  if (!offer.lends) throw new Error(`A relayer declined: ${offer.detail || "it takes no entries"}.`);
}

// Uploads one entry and its payee, if there is a prize. `holders` maps each relayer that has both to its commitment.
// `isKept` stays false if the account's picks leave no slot for the entry.
export class Leaver {
  holders = new Map();
  isKept = false;

  constructor({ project, entry, model, releaseKey, payee, warn, picks, score, isInvited }) {
    Object.assign(this, { project, entry, model, releaseKey, payee, warn, picks, score, isInvited });
  }

  // Supply relayers in turn until two have the entry. Throw if none has it. Only an `isFinal` call warns.
  async leave(relayers, isFinal = true) {
    this.picks ??= await findPicks(relayers, this.project);
    const errors = [];
    for (const relayer of relayers.filter((one) => !this.holders.has(one))) {
      if (this.holders.size < WANTED_RELAYERS) await this.supply(relayer).catch((error) => errors.push(error));
    }
    if (!this.holders.size) throw errors[0];
    if (isFinal && this.holders.size < Math.min(WANTED_RELAYERS, relayers[0].wallet.relayerUrls.length)) {
      this.warn(`Only one relayer has your entry. ${errors.length ? explain(errors[0]) : "The others are down or too old."}`);
    }
  }

  async supply(relayer) {
    const { project, payee, warn } = this;
    requireOffer(relayer);
    const entry = project.market.hasPayerClaims ? this.entry : await this.#registerCopy(relayer);
    relayer.status ??= await relayer.fetchStatus(project);
    const hasEntries = listHeld(relayer).length > 0; // a relayer takes picks only from its entrants
    if (hasEntries) await sendPicks(relayer, project, this.picks);
    const { state, detail, replaced, is_dropped: isDropped } = await this.#upload(relayer, entry);
    if (!hasEntries) await sendPicks(relayer, project, this.picks);
    if (state !== "held" && (this.isInvited || !isDropped)) throw new Error(`A relayer will not use your entry: ${detail || state}.`);
    if (payee) await this.#sendPayee(relayer);
    this.holders.set(relayer, entry.commitment);
    this.isKept ||= !isDropped;
    if (replaced && !isDropped && !this.isInvited) warn(REPLACES);
    if (relayer.isOwner) warn(`The competition's host runs the relayer ${relayer.url}, so it can read your entry, and could register a copy.`);
  }

  async #upload(relayer, { ticket, commitment }) {
    const { id, minGain, market } = this.project;
    const ciphertext = encryptEntry(this.releaseKey, this.model, ticket.salt);
    const fileHash = sha256(ciphertext);
    const [sequence, { score }] = [chooseSequence(findLatestSequence(relayer.status.entries.map((one) => one.sequence))), this];
    const signature = await relayer.signTerms(this.project, { commitment, fileHash, sequence, score });
    const consent = await relayer.sign("Claim", { commitment, minGain, payer: relayer.address }, market.holdout.address);
    const fields = { commitment, file_hash: fileHash, is_private: false, signature, min_gain: Number(minGain), claim_signature: consent };
    return relayer.post(`projects/${id}/encrypted`, { ...fields, sequence, public_score: score }, ciphertext);
  }

  // Markets of 0.4.0 accept one claim per commitment, so a relayer's false claim would void a shared one.
  async #registerCopy(relayer) {
    const { project, entry } = this;
    const copy = buildEntry({ ...entry.ticket, salt: deriveRelayerSalt(entry.ticket.salt, relayer.listedUrl) });
    await relayer.register(project, copy);
    await relayer.waitFor(() => isRegistered(project, copy));
    return copy;
  }

  // A relayer refuses the signature if it has a later one, as from a teammate whose clock is ahead.
  async #sendPayee(relayer) {
    const { project, payee } = this;
    const { payee: known } = await relayer.fetchStatus(project).catch(() => ({}));
    const isSame = known?.toLowerCase() === payee.toLowerCase();
    try {
      await relayer.sendPrizeTo(project, payee);
    } catch (error) {
      if (isSame && project.market.hasPayerClaims) return; // a withdrawal's nonce may be used up
      throw known && !isSame ? new Error(`A relayer still pays ${known}. ${explain(error)}`) : error;
    }
  }
}
