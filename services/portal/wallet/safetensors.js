// Reads and writes the tensors of a safetensors file. `parameters.js` has the strict checks for a submitted one.
import { concatBytes } from "@noble/hashes/utils";

export const LENGTH_BYTES = 8; // the size of the field that holds the header's length
const MAX_HEADER_BYTES = 1 << 20;
const ALIGNMENT = 8;

/** @typedef {{dtype: string, shape: number[], data_offsets: [number, number]}} HeaderEntry */
/** @typedef {{dtype: string, shape: number[], bytes: Uint8Array}} Tensor */

/**
 * Return the offset of a file's data, given at least its first LENGTH_BYTES.
 * @param {Uint8Array} file
 */
export function findDataStart(file) {
  return LENGTH_BYTES + Number(new DataView(file.buffer, file.byteOffset, LENGTH_BYTES).getBigUint64(0, true));
}

/**
 * Return a file's parsed header, and the bytes after it.
 * @param {Uint8Array} file
 * @returns {{header: Record<string, HeaderEntry>, data: Uint8Array}}
 */
export function split(file) {
  const end = file.length < LENGTH_BYTES ? Infinity : findDataStart(file);
  if (end > LENGTH_BYTES + MAX_HEADER_BYTES || end > file.length || file[LENGTH_BYTES] !== "{".charCodeAt(0)) {
    throw new Error("This is not a safetensors file.");
  }
  try {
    const text = new TextDecoder("utf-8", { fatal: true }).decode(file.subarray(LENGTH_BYTES, end));
    return { header: Object.assign(Object.create(null), JSON.parse(text)), data: file.subarray(end) };
  } catch {
    throw new Error("The file's header is not JSON.");
  }
}

/**
 * Return a file's tensors by name, in the order of their data. They are views of `file`.
 * @param {Uint8Array} file
 * @returns {Map<string, Tensor>}
 */
export function readTensors(file) {
  const { header, data } = split(file);
  const entries = Object.entries(header).filter(([name]) => name !== "__metadata__");
  if (!entries.every(([, entry]) => Array.isArray(entry?.shape) && Array.isArray(entry.data_offsets))) {
    throw new Error("The file has an invalid entry in its safetensors header.");
  }
  entries.sort(([, first], [, second]) => first.data_offsets[0] - second.data_offsets[0]);
  return new Map(
    entries.map(([name, { dtype, shape, data_offsets }]) => [
      name,
      { dtype, shape, bytes: data.subarray(...data_offsets) },
    ]),
  );
}

/** @param {Map<string, Tensor>} tensors */
export function writeTensors(tensors) {
  /** @type {Record<string, HeaderEntry>} */
  const header = {};
  let end = 0;
  for (const [name, { dtype, shape, bytes }] of tensors) {
    header[name] = { dtype, shape, data_offsets: [end, end + bytes.length] };
    end += bytes.length;
  }
  const text = new TextEncoder().encode(JSON.stringify(header));
  const start = new Uint8Array(LENGTH_BYTES + Math.ceil(text.length / ALIGNMENT) * ALIGNMENT).fill(" ".charCodeAt(0));
  new DataView(start.buffer).setBigUint64(0, BigInt(start.length - LENGTH_BYTES), true);
  start.set(text, LENGTH_BYTES);
  return concatBytes(start, ...[...tensors.values()].map(({ bytes }) => bytes));
}

const single = new DataView(new ArrayBuffer(4));

/** @type {Record<string, {size: number, read: (bytes: DataView, offset: number) => number}>} */
export const DTYPES = {
  F64: { size: 8, read: (bytes, offset) => bytes.getFloat64(offset, true) },
  F32: { size: 4, read: (bytes, offset) => bytes.getFloat32(offset, true) },
  F16: { size: 2, read: (bytes, offset) => readHalf(bytes.getUint16(offset, true)) },
  BF16: {
    size: 2,
    read: (bytes, offset) => {
      single.setUint32(0, bytes.getUint16(offset, true) << 16); // the upper half of a float32
      return single.getFloat32(0);
    },
  },
  I64: { size: 8, read: (bytes, offset) => Number(bytes.getBigInt64(offset, true)) },
  I32: { size: 4, read: (bytes, offset) => bytes.getInt32(offset, true) },
  I16: { size: 2, read: (bytes, offset) => bytes.getInt16(offset, true) },
  I8: { size: 1, read: (bytes, offset) => bytes.getInt8(offset) },
  U8: { size: 1, read: (bytes, offset) => bytes.getUint8(offset) },
  BOOL: { size: 1, read: (bytes, offset) => bytes.getUint8(offset) },
};

/** @param {number} half */
function readHalf(half) {
  const sign = half >> 15 ? -1 : 1;
  const exponent = (half >> 10) & 31;
  const fraction = half & 1023;
  if (exponent === 31) return fraction ? NaN : sign * Infinity;
  return sign * (exponent ? 2 ** (exponent - 15) * (1 + fraction / 1024) : 2 ** -14 * (fraction / 1024));
}

/** @param {Tensor} tensor */
export function readValues({ dtype, bytes }) {
  const type = Object.hasOwn(DTYPES, dtype) ? DTYPES[dtype] : undefined;
  if (!type) throw new Error(`This page cannot read tensors of the type ${dtype}.`);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  return new Float64Array(Math.floor(bytes.length / type.size)).map((_, index) => type.read(view, index * type.size));
}
