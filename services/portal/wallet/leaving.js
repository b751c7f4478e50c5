// Leaves an entry encrypted with two relayers, so that its author need not come back, as
// zarathustra/sdk/competitions/entrant/leaving.py does.
import { sha256 } from "viem";

import { explain } from "./chain.js";
import { isRegistered, Relayer } from "./relayer.js";
import { deriveRelayerSalt, encryptEntry } from "./secrets.js";
import { buildEntry } from "./tickets.js";

export const WANTED_RELAYERS = 2; // an entry is paid if either of them is honest

// Return the relayers that respond, each with its `offer`. A relayer's own word can only move it back in the order.
export async function connectRelayers(session, { id, owner }) {
  const connect = async (url) => {
    const relayer = await Relayer.connect(session, url);
    return Object.assign(relayer, { offer: await relayer.request(`projects/${id}`), isOwner: relayer.address === owner });
  };
  const results = await Promise.allSettled(session.wallet.relayerUrls.map(connect));
  const relayers = results.flatMap(({ value }) => value ?? []);
  if (!relayers.length) throw results[0].reason;
  return relayers.sort((one, other) => takesEncrypted(other) - takesEncrypted(one) || one.isOwner - other.isOwner);
}

function takesEncrypted({ offer }) {
  return Boolean(offer.lends && offer.encrypted_per_account);
}

export function requireOffer(relayer) {
  if (!takesEncrypted(relayer)) throw new Error(`A relayer declined: ${relayer.offer.detail || "it takes no encrypted entries"}.`);
}

// Uploads one entry and its payee, if there is a prize. `holders` maps each relayer that has both to its commitment.
export class Leaver {
  holders = new Map();

  constructor({ project, entry, model, releaseKey, payee, warn }) {
    Object.assign(this, { project, entry, model, releaseKey, payee, warn });
  }

  // Supply relayers in turn until two have the entry. Throw if none has it.
  async leave(relayers) {
    const errors = [];
    for (const relayer of relayers.filter((one) => !this.holders.has(one))) {
      if (this.holders.size < WANTED_RELAYERS) await this.supply(relayer).catch((error) => errors.push(error));
    }
    if (!this.holders.size) throw errors[0];
    if (this.holders.size < Math.min(WANTED_RELAYERS, relayers[0].wallet.relayerUrls.length)) {
      this.warn(`Only one relayer has your entry. ${errors.length ? explain(errors[0]) : "The others did not respond."}`);
    }
  }

  async supply(relayer) {
    const { project, payee, warn } = this;
    requireOffer(relayer);
    const entry = project.market.hasPayerClaims ? this.entry : await this.#registerCopy(relayer);
    const { state, detail, replaced } = await this.#upload(relayer, entry);
    if (state !== "held") throw new Error(`A relayer will not claim with your entry: ${detail || state}.`);
    if (payee) await this.#sendPayee(relayer);
    this.holders.set(relayer, entry.commitment);
    if (replaced) warn(`Relayers keep your latest ${relayer.offer.encrypted_per_account} entries. To win with an older one, submit it again.`);
    if (relayer.isOwner) warn(`The competition's owner runs the relayer ${relayer.url}, so it can read your entry, and could register a copy.`);
  }

  async #upload(relayer, { ticket, commitment }) {
    const { id, minGain, market } = this.project;
    const ciphertext = encryptEntry(this.releaseKey, this.model, ticket.salt);
    const fileHash = sha256(ciphertext);
    const signature = await relayer.sign("EncryptedEntry", { projectId: id, commitment, fileHash, isPrivate: 0 });
    const consent = await relayer.sign("Claim", { commitment, minGain, payer: relayer.address }, market.holdout.address);
    const fields = { commitment, file_hash: fileHash, is_private: false, signature, min_gain: Number(minGain), claim_signature: consent };
    return relayer.post(`projects/${id}/encrypted`, fields, ciphertext);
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
    const { project, payee, warn } = this;
    const { payee: known } = await relayer.fetchStatus(project).catch(() => ({}));
    const isSame = known?.toLowerCase() === payee.toLowerCase();
    try {
      await relayer.sendPrizeTo(project, payee);
    } catch (error) {
      if (isSame && project.market.hasPayerClaims) return; // a withdrawal's nonce may be used up
      throw known && !isSame ? new Error(`A relayer still pays ${known}. ${explain(error)}`) : error;
    }
    if (known && !isSame) warn(`This address replaces ${known} for all of this account's entries in the competition.`);
  }
}
