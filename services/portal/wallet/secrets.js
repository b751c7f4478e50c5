// Account secrets, salts, join codes and encrypted entries, with the bytes of zarathustra/signing/account_secret.py,
// zarathustra/signing/join_codes.py and zarathustra/formats/release_key.py. Keys and salts are hexadecimal, with 0x.
import { hsalsa, xsalsa20poly1305 } from "@noble/ciphers/salsa.js";
import { x25519 } from "@noble/curves/ed25519";
import { blake2b } from "@noble/hashes/blake2";
import { hmac } from "@noble/hashes/hmac";
import { sha256 } from "@noble/hashes/sha2";
import { keccak_256 } from "@noble/hashes/sha3";
import { bytesToHex, concatBytes, hexToBytes, u32, u8, utf8ToBytes } from "@noble/hashes/utils";
import { base32 } from "@scure/base";

const PREFIX = "zsecret1_";
const JOIN_CODE = /^(join-(\d{1,13})-)([a-z2-7]{160})$/;

const toHex = (bytes) => `0x${bytesToHex(bytes)}`;
const toBytes = (hex) => hexToBytes(hex.slice(2));
const toWord = (number) => hexToBytes(BigInt(number).toString(16).padStart(64, "0"));

export function formatSecret(key) {
  return PREFIX + key.slice(2) + bytesToHex(sha256(toBytes(key)).subarray(0, 4));
}

export function containsSecret(text) {
  return new RegExp(`${PREFIX}[0-9a-f]{32}|join-\\d+-[a-z2-7]{32}`, "i").test(text);
}

// Return the key in a secret, or in a backup file's text.
export function parseSecret(text) {
  const [secret, other] = new Set(text.toLowerCase().match(new RegExp(`${PREFIX}[0-9a-z]*`, "g")));
  if (!secret) throw new Error(`This is not an account secret, which starts with ${PREFIX}`);
  if (other) throw new Error("The text holds more than one account secret.");
  const key = `0x${secret.slice(PREFIX.length, -8)}`;
  if (/^0x[0-9a-f]{64}$/.test(key) && formatSecret(key) === secret) return key;
  throw new Error("The account secret is incomplete or mistyped: copy it again.");
}

export function deriveSalt(key, chainId, market, projectId, cid) {
  const parts = [utf8ToBytes("zarathustra entry salt/1"), toWord(chainId), toBytes(market), toWord(projectId), utf8ToBytes(cid)];
  return toHex(hmac(sha256, toBytes(key), concatBytes(...parts)));
}

// Return the salt of a relayer's own commitment, on a market of 0.4.0.
export function deriveRelayerSalt(salt, url) {
  return toHex(keccak_256(concatBytes(utf8ToBytes("relayer salt"), toBytes(salt), utf8ToBytes(url))));
}

// Case and line breaks are ignored.
export function parseJoinCode(text) {
  const [, prefix, project, digits] = JOIN_CODE.exec(text.toLowerCase().replace(/\s/g, "")) ?? [];
  if (!prefix) throw new Error("This is not a whole join code: expected join-PROJECT- and 160 more characters.");
  const bytes = base32.decode(digits.toUpperCase());
  const checksum = keccak_256(concatBytes(utf8ToBytes(prefix), bytes.subarray(0, -3))).subarray(0, 3);
  if (toHex(checksum) !== toHex(bytes.subarray(-3))) throw new Error("The join code has a typo; copy it again.");
  return { projectId: Number(project), key: toHex(bytes.subarray(0, 32)), hostSignature: toHex(bytes.subarray(32, -3)) };
}

// Return a libsodium sealed box of the salt and the model. Its ephemeral key is derived, so that an upload can resume.
export function encryptEntry(releaseKey, model, salt) {
  const [recipient, personalization] = [toBytes(releaseKey), utf8ToBytes("entry-ephemeral\0")];
  const ephemeral = blake2b(model, { key: concatBytes(toBytes(salt), recipient), dkLen: 32, personalization });
  const [sender, key] = [x25519.getPublicKey(ephemeral), new Uint32Array(8)];
  hsalsa(u32(utf8ToBytes("expand 32-byte k")), u32(x25519.getSharedSecret(ephemeral, recipient)), new Uint32Array(4), key);
  const nonce = blake2b(concatBytes(sender, recipient), { dkLen: 24 });
  return concatBytes(sender, xsalsa20poly1305(u8(key), nonce).encrypt(concatBytes(toBytes(salt), model)));
}
