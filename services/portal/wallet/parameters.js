// Validates model files as operators do (zarathustra/formats/parameters.py), because an invalid one costs the bond.
// Also computes CIDs as Kubo and the upload service do (zarathustra/store/unixfs.py).
import { concat, sha256, toHex } from "viem";

import { DTYPES, split } from "./safetensors.js";

const ITEM_BYTES = { F32: 4, F16: 2, BF16: 2 };
const MAX_MAGNITUDE = 1000;
const MAX_FLOAT32 = 3.4028234663852886e38;
const chunkDigests = new WeakMap(); // hashing a large model takes seconds
export const CHUNK_BYTES = 1 << 18;
const LINKS_PER_NODE = 174;
const RAW = 0x55;
const DAG_PB = 0x70;
const BASE32 = "abcdefghijklmnopqrstuvwxyz234567";

// Throw unless `file` has exactly the `expected` tensors and shapes, with all values in the allowed range.
export function validateParameters(file, expected, highest = MAX_MAGNITUDE) {
  const { header, data } = split(file);
  const metadata = header.__metadata__ ?? {};
  delete header.__metadata__;
  if (!isObject(metadata) || !Object.values(metadata).every((text) => typeof text === "string")) {
    throw new Error("The file's __metadata__ must map strings to strings.");
  }
  const differing = [...Object.keys(header), ...Object.keys(expected)].filter(
    (name) => !Object.hasOwn(header, name) || !Object.hasOwn(expected, name),
  );
  if (differing.length) {
    throw new Error(`These tensors are missing or do not belong to the architecture: ${differing.slice(0, 4).join(", ")}.`);
  }
  const ranges = Object.entries(header).map(([name, entry]) => readRange(name, entry, expected[name]));
  validateTiling(ranges, data.length);
  for (const range of ranges) validateValues(data, range, highest);
}

// The same for the weights of an owner's module (architecture/4), which may have any finite value.
export function validateStateDict(file, expected) {
  validateParameters(file, expected, MAX_FLOAT32);
}

// Throw unless `file` carries a graph of the allowed `ops`. Shapes, work and tensors are left to `submission dry-run`.
export function validateModelFile(file, ops) {
  let used;
  try {
    used = JSON.parse(split(file).header.__metadata__.graph).nodes.map((node) => node.op);
  } catch {
    throw new Error("This project takes a converted file.");
  }
  const refused = used.filter((op) => !ops.includes(op));
  if (refused.length) throw new Error(`The project does not allow the op ${refused[0]}.`);
}

export function countTensorBytes(file) {
  return split(file).data.length;
}

function readRange(name, entry, shape) {
  const { dtype, shape: found, data_offsets: offsets, ...rest } = isObject(entry) ? entry : {};
  if (!Object.hasOwn(ITEM_BYTES, dtype)) throw new Error(`${name} is not F32, F16 or BF16.`);
  if (String(found) !== String(shape) || !areIntegers(found)) {
    throw new Error(`${name} has the shape [${found}] instead of [${shape}].`);
  }
  const bytes = ITEM_BYTES[dtype] * shape.reduce((product, size) => product * size, 1);
  if (Object.keys(rest).length || !areIntegers(offsets) || offsets.length !== 2 || offsets[1] - offsets[0] !== bytes) {
    throw new Error(`${name} has an invalid entry in the safetensors header.`);
  }
  return { name, dtype, start: offsets[0], end: offsets[1] };
}

function validateTiling(ranges, length) {
  let end = 0;
  for (const range of ranges.toSorted((one, other) => one.start - other.start || one.end - other.end)) {
    if (range.start !== end) throw new Error(`There is a gap or an overlap before ${range.name}.`);
    end = range.end;
  }
  if (end !== length) throw new Error("The file is truncated, or has extra bytes after its tensors.");
}

function validateValues(data, { name, dtype, start, end }, highest) {
  const bytes = new DataView(data.buffer, data.byteOffset + start, end - start);
  const lowest = name.split(".").at(-1) === "running_var" ? 0 : -highest;
  for (let offset = 0; offset < bytes.byteLength; offset += ITEM_BYTES[dtype]) {
    const value = DTYPES[dtype].read(bytes, offset);
    if (!(value >= lowest && value <= highest)) {
      throw new Error(`${name} contains ${value}, but values must be between ${lowest} and ${highest}.`);
    }
  }
}

// Return a file's CID: version 1, with chunks of 256 KiB in a balanced tree.
export function computeCid(file) {
  return `b${toBase32(computeRootId(file))}`;
}

// Return the sha2-256 digest in a file's CID, by which the contracts name a test set.
export function computeDigest(file) {
  return toHex(computeRootId(file).slice(-32));
}

// Return the SHA-256 of each of a file's blocks.
export function hashChunks(file) {
  if (!chunkDigests.has(file)) {
    const hash = (_, index) => sha256(file.subarray(index * CHUNK_BYTES, (index + 1) * CHUNK_BYTES), "bytes");
    chunkDigests.set(file, Array.from({ length: Math.ceil(file.length / CHUNK_BYTES) || 1 }, hash));
  }
  return chunkDigests.get(file);
}

function computeRootId(file) {
  let level = hashChunks(file).map((digest, index) => {
    const size = Math.min(CHUNK_BYTES, file.length - index * CHUNK_BYTES);
    return { id: identify(RAW, digest), fileSize: size, dagSize: size };
  });
  while (level.length > 1) {
    const groups = Array.from({ length: Math.ceil(level.length / LINKS_PER_NODE) }, (_, number) =>
      level.slice(number * LINKS_PER_NODE, (number + 1) * LINKS_PER_NODE),
    );
    level = groups.map(joinBlocks);
  }
  return level[0].id;
}

function joinBlocks(children) {
  const fileSize = sum(children.map((child) => child.fileSize));
  const links = children.map((child) =>
    encodeBytes(
      2,
      concat([encodeBytes(1, child.id), encodeBytes(2, new Uint8Array()), encodeNumber(3, child.dagSize)]),
    ),
  );
  const sizes = children.map((child) => encodeNumber(4, child.fileSize));
  const block = concat([...links, encodeBytes(1, concat([encodeNumber(1, 2), encodeNumber(3, fileSize), ...sizes]))]);
  return {
    id: identify(DAG_PB, sha256(block, "bytes")),
    fileSize,
    dagSize: block.length + sum(children.map((child) => child.dagSize)),
  };
}

function identify(codec, digest) {
  return concat([Uint8Array.of(1, codec, 0x12, 32), digest]);
}

// Protobuf fields: a varint, and length-delimited bytes.
function encodeNumber(field, value) {
  return concat([Uint8Array.of(field << 3), encodeVarint(value)]);
}

function encodeBytes(field, value) {
  return concat([Uint8Array.of((field << 3) | 2), encodeVarint(value.length), value]);
}

function encodeVarint(value) {
  const bytes = [];
  for (; value > 127; value = Math.floor(value / 128)) bytes.push((value % 128) | 128);
  return Uint8Array.of(...bytes, value);
}

function toBase32(bytes) {
  const bits = Array.from(bytes, (byte) => byte.toString(2).padStart(8, "0")).join("");
  return bits
    .match(/.{1,5}/g)
    .map((five) => BASE32[parseInt(five.padEnd(5, "0"), 2)])
    .join("");
}

function sum(numbers) {
  return numbers.reduce((total, number) => total + number, 0);
}

function areIntegers(value) {
  return Array.isArray(value) && value.every(Number.isSafeInteger);
}

function isObject(value) {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}
