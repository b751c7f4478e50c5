// Creates the entries of sealed models. A wallet does not give out its private key, so a model's key is random, and only
// its ticket holds it.
import { toHex } from "viem";

import { computeCid } from "./parameters.js";
import { fetchJson } from "./requests.js";
import { sealModel } from "./sealed_file.js";
import { buildTicket, createEntry, SEALED_FORMAT } from "./tickets.js";

const KEY_BYTES = 32;

/** @param {{format: string} | undefined} ticket */
export function isSealedTicket(ticket) {
  return ticket?.format === SEALED_FORMAT;
}

/**
 * Return the operators' keys as a ticket lists them. Throw if too few operators could read a model.
 * @param {{id: number}} project
 */
export async function fetchRecipients(project) {
  const { operatorSet, keys, hasQuorum } = await fetchJson(`/projects/${project.id}/recipients.json`);
  if (!hasQuorum)
    throw new Error("Too few operators can read a sealed model to give a verdict. Nothing was paid; try again later.");
  return { operator_set: operatorSet, recipients: keys };
}

/** @typedef {{market: {returnsOffers: boolean}, rewardsPaid: bigint}} Paying */

/**
 * Return a ticket's price, and the total of rewards beyond which its offer comes back unscored. A browser makes no dry
 * run, so this is `compute_paid_limit` of zarathustra/core/returned_offers.py for a model of unknown worth.
 * @param {Paying} project
 * @param {bigint} price
 * @returns {{price: string, paid_limit?: string}}
 */
export function describeOffer({ market, rewardsPaid }, price) {
  return { price: String(price), ...(market.returnsOffers ? { paid_limit: String(rewardsPaid + price) } : {}) };
}

/**
 * Return a new entry, and its sealed file as `content`.
 * @param {object} wallet
 * @param {{id: number} & Paying} project
 * @param {{content: Uint8Array, cid: string}} model The plain one.
 * @param {{recipients: import("./sealed_file.js").Recipients, price: bigint}} offer
 */
export async function createSealedEntry(wallet, project, { content, cid }, { recipients, price }) {
  const key = toHex(crypto.getRandomValues(new Uint8Array(KEY_BYTES)));
  const seal = {
    format: SEALED_FORMAT,
    model_cid: cid,
    key,
    ...recipients,
    ...describeOffer(project, price),
    is_price_stated: true,
  };
  const sealed = sealModel(content, { ...buildTicket(wallet, project), ...seal });
  return { ...(await createEntry(wallet, project, computeCid(sealed), seal)), content: sealed };
}
