// Turns the state dict of an owner's class into a project's weights file, as zarathustra/files/state_dicts.py does.
// Checkpoints with wrappers or several models are left to the command line.
import { readTensors, readValues, writeTensors } from "./safetensors.js";

const COUNTER = "num_batches_tracked"; // BatchNorm's counter affects no output, so no weights file has it
const FIXED_PREFIX = "fixed:"; // of the buffers and frozen layers in a base file
const ROUNDING = 1e-5; // a computed buffer, such as a table of sines, differs between machines in its last bits
const WEIGHT_DTYPES = ["F32", "F16", "BF16"];

/** @typedef {import("./safetensors.js").Tensor} Tensor */
/** @typedef {{names: [string, ...string[]], shape: number[], complex?: boolean}} StateTensor A tied one has several names. */

/**
 * Return the weights file for a state dict. Throw unless it means the same in the owner's module.
 * @param {Uint8Array} file
 * @param {{weights: StateTensor[], fixed?: StateTensor[]}} architecture
 * @param {() => Promise<Uint8Array>} fetchBase Is called only if the file has tensors that contributors cannot change.
 */
export async function convertStateDict(file, { weights, fixed = [] }, fetchBase) {
  const saved = readTensors(file);
  const known = new Set([...weights, ...fixed].flatMap(({ names }) => names));
  const unknown = [...saved.keys()].find((name) => !known.has(name) && !name.endsWith(COUNTER));
  if (unknown) throw new Error(`The project's model has no tensor ${unknown}.`);
  const converted = new Map(weights.map((weight) => [weight.names[0], readWeight(weight, saved)]));
  const given = fixed.filter(({ names }) => names.some((name) => saved.has(name)));
  const base = given.length ? readTensors(await fetchBase()) : new Map();
  for (const state of given) {
    const [name] = state.names;
    if (!isClose(readValues(findTensor(state, saved)), readValues(base.get(FIXED_PREFIX + name)))) {
      throw new Error(
        `${name} differs from the project's, which contributors cannot change. Do not train or round it.`,
      );
    }
  }
  return writeTensors(converted);
}

/**
 * @param {StateTensor} weight
 * @param {Map<string, Tensor>} saved
 */
function readWeight(weight, saved) {
  const tensor = findTensor(weight, saved);
  if (WEIGHT_DTYPES.includes(tensor.dtype)) return tensor;
  return { ...tensor, dtype: "F32", bytes: new Uint8Array(Float32Array.from(readValues(tensor)).buffer) };
}

/**
 * Return a tensor by any of its names, with the shape that files give it.
 * @param {StateTensor} state
 * @param {Map<string, Tensor>} saved
 * @returns {Tensor}
 */
function findTensor({ names, shape, complex }, saved) {
  const [first, ...others] = names.flatMap((name) => saved.get(name) ?? []);
  if (!first) throw new Error(`The file lacks the project's weight ${names[0]}.`);
  const stored = complex ? [...shape, 2] : shape.length ? shape : [1];
  if (![String(shape), String(stored)].includes(String(first.shape))) {
    throw new Error(`${names[0]} has the shape [${first.shape}] instead of [${shape}].`);
  }
  if (!others.every((other) => isClose(readValues(other), readValues(first), 0))) {
    throw new Error(`The project ties ${names.join(" and ")}, but they differ.`);
  }
  return { ...first, shape: stored };
}

/**
 * @param {Float64Array} found
 * @param {Float64Array} published
 */
function isClose(found, published, tolerance = ROUNDING) {
  if (found.length !== published.length) return false;
  if (found.every((value, index) => Object.is(value, published[index]))) return true;
  const sizes = published.map((value) => (Number.isFinite(value) ? Math.abs(value) : 0)).sort();
  const typical = Math.min(sizes[(sizes.length - 1) >> 1] ?? 0, 1);
  return published.every((wanted, index) => {
    const value = found[index] ?? NaN;
    if (!Number.isFinite(wanted)) return Object.is(value, wanted);
    return Math.abs(value - wanted) <= tolerance * (typical + Math.abs(wanted));
  });
}
