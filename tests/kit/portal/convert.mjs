// Runs functions of the portal's script. Reads a JSON list of calls, and prints each one's result or error.
import { json } from "node:stream/consumers";

import { unpack } from "../../../services/portal/wallet/archives.js";
import { selectCounting } from "../../../services/portal/wallet/counting.js";
import * as gas from "../../../services/portal/wallet/gas.js";
import { encodeLookup } from "../../../services/portal/wallet/lookup.js";
import { IdIndex, readPredictions } from "../../../services/portal/wallet/predictions.js";
import { sealModel } from "../../../services/portal/wallet/sealed_file.js";
import * as secrets from "../../../services/portal/wallet/secrets.js";
import { formatPublicScore } from "../../../services/portal/wallet/texts.js";

const toHex = (bytes) => Buffer.from(bytes).toString("hex");
const functions = {
  ...secrets,
  formatPublicScore,
  selectCounting,
  unpack: async (file, needed) => toHex(await unpack(Buffer.from(file, "hex"), 1 << 20, needed)),
  getGasLimits: () => gas,
  encryptEntry: (key, model, salt) => toHex(secrets.encryptEntry(key, Buffer.from(model, "hex"), salt)),
  sealModel: (model, ticket) => toHex(sealModel(Buffer.from(model, "hex"), ticket)),
  convert(template, sample, file) {
    const warnings = [];
    const predictions = readPredictions(Buffer.from(file, "hex"), template, new IdIndex(sample, template), (text) => warnings.push(text));
    const { model, publicPredictions } = encodeLookup(template, predictions);
    return { model: toHex(model), public: toHex(publicPredictions), warnings };
  },
};

async function call([name, ...values]) {
  try {
    return await functions[name](...values);
  } catch (error) {
    return { error: error.message };
  }
}

const results = await Promise.all((await json(process.stdin)).map(call));
console.log(JSON.stringify(results, (_, value) => (typeof value === "bigint" ? Number(value) : value)));
