// Turns predictions into a model that looks up each row's number, with the bytes of zarathustra/kinds/predictions/lookup.py.
import { concatBytes, utf8ToBytes } from "@noble/hashes/utils";

const MIN_PROBABILITY = 1e-15;
const STEP = 2 ** -4;
const TINY = 2 ** -40; // the operators' engine flushes smaller outputs to zero

// Return the `model` file, and the file of its `publicPredictions` for the leaderboard's rows, if there are any.
export function encodeLookup(template, predictions) {
  const { form, rows, classCount, publicRows } = template;
  const columns = predictions.map((values) => computeColumn(template, values));
  const nodes = [
    { id: "table", op: "Embedding", in: ["x"], args: { num_embeddings: rows, embedding_dim: columns.length } },
    { id: "row", op: "Flatten", in: ["table"] },
  ];
  const tensors = {}; // in the order of their names, as the safetensors library writes them
  const lookUp = (row, column) => columns[column][row];
  let [width, predict] = [columns.length, lookUp];
  if (form === "CLASS" && classCount > 2) {
    const [weight, bias] = [(code) => 2 * STEP * code, (code) => -STEP * code ** 2];
    nodes.push({ id: "logits", op: "Linear", in: ["row"], args: { in_features: 1, out_features: classCount } });
    tensors["logits.bias"] = buildTensor([classCount], bias);
    tensors["logits.weight"] = buildTensor([classCount, 1], weight);
    [width, predict] = [classCount, (row, code) => lookUp(row, 0) * weight(code) + bias(code)];
  }
  tensors["table.weight"] = buildTensor([rows, columns.length], lookUp);
  const outputs = buildTensor([publicRows.length, width], (row, column) => flush(predict(publicRows[row], column)));
  return {
    model: encodeTensors(tensors, { graph: JSON.stringify({ nodes, outputs: [nodes.at(-1).id] }) }),
    publicPredictions: publicRows.length ? encodeTensors({ predictions: outputs }) : undefined,
  };
}

function computeColumn({ form, classCount }, values) {
  const log = (probability) => Math.log(Math.max(probability, MIN_PROBABILITY));
  if (form === "PROBABILITIES") return values.map(log);
  if (form === "PROBABILITY") return values.map((value) => log(value) - log(1 - value));
  if (form === "CLASS" && classCount <= 2) return values.map((code) => 2 * code - 1);
  return form === "SCORE" ? rankDensely(values, STEP) : values;
}

// Replace numbers by their ranks if clipping to `limit`, or rounding to float32, would make different ones equal.
export function preserveOrder(values, limit) {
  const staysDistinct = new Set(values.map((value) => Math.fround(flush(value)))).size === new Set(values).size;
  return staysDistinct && values.every((value) => Math.abs(value) <= limit) ? values : rankDensely(values, limit / 2 ** 24);
}

function flush(value) {
  return Math.abs(Math.fround(value)) < TINY ? 0 : value;
}

function rankDensely(values, step) {
  const ranks = new Map();
  for (const value of Float64Array.from(values).sort()) if (!ranks.has(value)) ranks.set(value, ranks.size);
  return values.map((value) => step * ranks.get(value));
}

function buildTensor(shape, getValue) {
  const [rows, width = 1] = shape;
  const values = new Float32Array(rows * width).map((_, at) => getValue(Math.floor(at / width), at % width));
  return { shape, data: new Uint8Array(values.buffer) };
}

function encodeTensors(tensors, metadata) {
  const header = { __metadata__: metadata };
  let end = 0;
  for (const [name, { shape, data }] of Object.entries(tensors)) {
    header[name] = { dtype: "F32", shape, data_offsets: [end, (end += data.length)] };
  }
  const text = JSON.stringify(header);
  const padded = utf8ToBytes(text.padEnd(8 * Math.ceil(text.length / 8)));
  const length = new Uint8Array(BigUint64Array.of(BigInt(padded.length)).buffer);
  return concatBytes(length, padded, ...Object.values(tensors).map(({ data }) => data));
}
