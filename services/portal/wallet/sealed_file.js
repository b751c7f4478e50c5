// Writes a sealed model's file, with the bytes of zarathustra/formats/sealed_model.py.
import { xchacha20poly1305 } from "@noble/ciphers/chacha.js";
import { concatBytes } from "@noble/hashes/utils";
import { hexToBytes, numberToBytes, sha256, stringToBytes } from "viem";

import { encryptEntry } from "./secrets.js";

const NONCE_BYTES = 24; // all zero, which is safe only because a key encrypts one model and nothing else

/** @typedef {import("viem").Hex} Hex */
/** @typedef {{operator_set: number, recipients: Hex[]}} Recipients */

/** @param {Hex} key */
export const hashKey = (key) => sha256(key);

/**
 * Return the sealed file that a ticket describes.
 * @param {Uint8Array} model The one with the ticket's `model_cid`.
 * @param {Recipients & {market: Hex, project_id: number, contributor: Hex, key: Hex}} ticket
 */
export function sealModel(model, { market, project_id, contributor, key, operator_set, recipients }) {
  const label = concatBytes(
    stringToBytes("sealed/1"),
    hexToBytes(market),
    numberToBytes(project_id, { size: 8 }),
    hexToBytes(contributor),
    hexToBytes(hashKey(key)),
  );
  const set = [numberToBytes(operator_set, { size: 8 }), Uint8Array.of(recipients.length)];
  const copies = recipients.flatMap((recipient) => [
    hexToBytes(recipient),
    encryptEntry(recipient, new Uint8Array(), key),
  ]);
  const body = xchacha20poly1305(hexToBytes(key), new Uint8Array(NONCE_BYTES), label).encrypt(model);
  return concatBytes(label, ...set, ...copies, body);
}
