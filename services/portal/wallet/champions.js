// Recognizes the weights of a project's champions, which are certain to lose. The CID of a sealed champion says nothing
// about its model, so this compares tensors, and stops each download at the first difference.
import { concatBytes } from "@noble/hashes/utils";

import { findDataStart, LENGTH_BYTES, readTensors, split } from "./safetensors.js";

/**
 * Return the first of these champions that has the same weights as `model`, or undefined.
 * @param {bigint} projectId
 * @param {number[]} indexes
 * @param {Uint8Array} model
 */
export async function findSameChampion(projectId, indexes, model) {
  for (const index of indexes) {
    const response = await fetch(`/projects/${projectId}/submissions/${index}/model.safetensors`);
    const reader = response.body?.getReader();
    const isSame = response.ok && reader && (await hasSameWeights(reader, model));
    await reader?.cancel();
    if (isSame) return index;
  }
  return undefined;
}

/**
 * @param {ReadableStreamDefaultReader<Uint8Array>} reader
 * @param {Uint8Array} model
 */
async function hasSameWeights(reader, model) {
  /** @type {Uint8Array} */
  let buffer = new Uint8Array();
  const fill = async (/** @type {number} */ length) => {
    while (buffer.length < length) {
      const { value } = await reader.read();
      if (!value) return false;
      buffer = concatBytes(buffer, value);
    }
    return true;
  };
  if (!((await fill(LENGTH_BYTES)) && (await fill(findDataStart(buffer))))) return false;
  if (readGraph(buffer) !== readGraph(model)) return false;
  const [own, theirs] = [readTensors(model), readTensors(buffer)];
  buffer = buffer.subarray(findDataStart(buffer));
  for (const [name, { dtype }] of theirs) {
    const tensor = own.get(name);
    if (tensor?.dtype !== dtype) return false;
    for (let rest = tensor.bytes; rest.length;) {
      if (!(await fill(1))) return false;
      const piece = buffer.subarray(0, rest.length);
      if (!piece.every((byte, at) => byte === rest[at])) return false;
      [buffer, rest] = [buffer.subarray(piece.length), rest.subarray(piece.length)];
    }
  }
  return true;
}

/**
 * Return the graph that a model of an open architecture carries. The same tensors can be another model under another one.
 * @param {Uint8Array} file
 */
function readGraph(file) {
  return /** @type {{graph?: string} | undefined} */ (split(file).header.__metadata__)?.graph;
}
