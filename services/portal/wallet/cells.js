// Parses numbers and classes in table cells, as zarathustra/datasets/tables/cells.py and
// zarathustra/kinds/predictions/classes.py do. Units and times of day are left to the command line.
import { cleanText, foldCase, indexUnique, quote, TRY_COMMAND_LINE } from "./texts.js";

const MISSING = new Set([
  ...["", "-", "--", "–", "—", "?", ".", "..", "na", "n/a", "n.a.", "<na>", "nan", "nat", "null", "none", "missing"],
  ...["#n/a", "#na", "#div/0!", "#value!", "#ref!", "#num!", "#name?", "#null!", "\\n", "unknown"],
]);
const BOOLEANS = new Map([["true", 1], ["false", 0]]);
const NUMBERS = {
  ".": /^[-+]?(((\d+|[1-9]\d{0,2}(,\d{3})+)(\.\d*)?|\.\d+)(e[-+]?\d+)?|inf|infinity)$/i,
  ",": /^[-+]?(((\d+|[1-9]\d{0,2}(\.\d{3})+)(,\d*)?|,\d+)(e[-+]?\d+)?|inf|infinity)$/i,
};
const NOTATION = /^([-+−–\d.,e%$€£¥₹₩₽￥():'’ ]|[ACR]\$|US[D$]|EUR|GBP|CHF|JPY|CNY|INR|CAD|AUD|[AP]M)+$/i;

export function isNumber(text) {
  return NUMBERS["."].test(text) || NUMBERS[","].test(text);
}

// Return columns of a table as numbers, with NaN for a missing or infinite value.
export function parseNumbers({ columns, lines, decimal }, names) {
  const chosen = names.map((name) => columns.get(name));
  // The commas between a file's cells say nothing about those inside quotes: "47,135" may be a decimal too.
  const hasCommas = chosen.some((cells) => cells.some((text) => text.includes(",")));
  const mark = findDecimalMark(chosen, lines, hasCommas ? undefined : decimal);
  const refuse = (name, text, line) => {
    requirePlain(text, line);
    const problem = `line ${line}: ${quote(text, 40)} is not a number, but the column ${quote(name)} holds numbers`;
    throw new Error(`${problem}: correct or empty the cell, or leave the column out`);
  };
  return names.map((name) => columns.get(name).map((text, row) => parseNumber(text, mark) ?? refuse(name, text, lines[row])));
}

// Throw if a cell may be a number in a notation that only the command line reads.
export function requirePlain(text, line) {
  if (!/\d/.test(text) || isNumber(text) || !NOTATION.test(text)) return;
  throw new Error(`line ${line}: this page cannot read ${quote(text, 40)}: write values as in the sample, ${TRY_COMMAND_LINE}`);
}

function parseNumber(text, mark) {
  if (!NUMBERS[mark].test(text)) return MISSING.has(text.toLowerCase()) ? NaN : BOOLEANS.get(text.toLowerCase());
  const value = Number(mark === "." ? text.replaceAll(",", "") : text.replaceAll(".", "").replace(",", "."));
  return Number.isFinite(value) ? value : NaN;
}

// A cell such as "1,234" is ambiguous, so the mark comes from any cell that is not, or else from `fallback`.
function findDecimalMark(columns, lines, fallback) {
  const found = new Map();
  let ambiguous;
  const inspect = (text, row) => {
    const [hasPoint, hasComma] = [NUMBERS["."].test(text), NUMBERS[","].test(text)];
    const mark = hasPoint ? "." : ",";
    if (hasPoint !== hasComma && !found.has(mark)) found.set(mark, `line ${lines[row]}: ${quote(text)}`);
    if (hasPoint && hasComma && /[.,]/.test(text)) ambiguous ??= `line ${lines[row]}: ${quote(text)}`;
  };
  for (const column of columns) column.forEach(inspect);
  if (found.size > 1) throw new Error(`numbers are written in two ways, ${[...found.values()].join(" and ")}: use one decimal mark`);
  if (!found.size && ambiguous && !fallback) throw new Error(`${ambiguous} has two meanings: write more decimals, or no separator`);
  return [...found.keys()][0] ?? fallback ?? ".";
}

// Return each text's position among the classes, or -1. It matches by name, or by value as True, 1 and 1.0 do.
export function matchClasses(classes, texts) {
  const byName = (text) => cleanText(text).replace(/\.+$/, "");
  const keys = [byName, (text) => foldCase(byName(text)), parseValue];
  const indexes = keys.map((key) => indexUnique(classes.map(key)).set(undefined, -1));
  const match = (text) => keys.map((key, at) => indexes[at].get(key(text))).find((code) => code >= 0) ?? -1;
  const codes = new Map([...new Set(texts)].map((text) => [text, match(text)]));
  return texts.map((text) => codes.get(text));
}

// Return whether an unlisted value is of the classes' kind: a word among words, or a whole number among those.
export function couldBeClass(classes, text) {
  const isWhole = (one) => (parseValue(one) === undefined ? undefined : Number.isInteger(parseValue(one)));
  return !MISSING.has(text.toLowerCase()) && classes.some((one) => isWhole(one) === isWhole(text));
}

function parseValue(text) {
  const plain = text.replace(/^[$€£¥] ?| ?[%€]$/, "");
  const value = parseNumber(plain, ".") ?? parseNumber(plain, ",");
  return MISSING.has(plain.toLowerCase()) ? undefined : value;
}
