// Seals a model for the operators, with the bytes of zarathustra/formats/sealed_model.py. A wallet does not give out its
// private key, so the model's key is random, and only the ticket holds it.
import { xchacha20poly1305 } from "@noble/ciphers/chacha";
import { concatBytes } from "@noble/hashes/utils";
import { hexToBytes, numberToBytes, sha256, stringToBytes, toHex } from "viem";

import { computeCid } from "./parameters.js";
import { fetchJson } from "./requests.js";
import { encryptEntry } from "./secrets.js";
import { buildTicket, createEntry, SEALED_FORMAT } from "./tickets.js";

const KEY_BYTES = 32;
const NONCE_BYTES = 24; // all zero, which is safe only because a key encrypts one model and nothing else

export const hashKey = (key) => sha256(key);

export function isSealedTicket(ticket) {
  return ticket?.format === SEALED_FORMAT;
}

// Return the operators' keys as a ticket lists them. Throw if too few operators could read a model.
export async function fetchRecipients(project) {
  const { operatorSet, keys, hasQuorum } = await fetchJson(`/projects/${project.id}/recipients.json`);
  if (!hasQuorum) throw new Error("Too few operators can read a sealed model to give a verdict. Nothing was paid; try again later.");
  return { operator_set: operatorSet, recipients: keys };
}

// Return a new entry for a plain model with this CID, and its sealed file as `content`.
export async function createSealedEntry(wallet, project, { content, cid }, { recipients, price }) {
  const key = toHex(crypto.getRandomValues(new Uint8Array(KEY_BYTES)));
  const seal = { format: SEALED_FORMAT, model_cid: cid, key, ...recipients, price: String(price), is_price_stated: true };
  const sealed = sealAgain(content, { ...buildTicket(wallet, project), ...seal });
  return { ...(await createEntry(wallet, project, computeCid(sealed), seal)), content: sealed };
}

// Return the sealed file that a ticket describes. `model` must be the one with its `model_cid`.
export function sealAgain(model, { market, project_id, contributor, key, operator_set, recipients }) {
  const label = concatBytes(
    stringToBytes("sealed/1"),
    hexToBytes(market),
    numberToBytes(project_id, { size: 8 }),
    hexToBytes(contributor),
    hexToBytes(hashKey(key)),
  );
  const set = [numberToBytes(operator_set, { size: 8 }), Uint8Array.of(recipients.length)];
  const copies = recipients.flatMap((recipient) => [hexToBytes(recipient), encryptEntry(recipient, new Uint8Array(), key)]);
  const body = xchacha20poly1305(hexToBytes(key), new Uint8Array(NONCE_BYTES), label).encrypt(model);
  return concatBytes(label, ...set, ...copies, body);
}
