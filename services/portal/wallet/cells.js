// Parses numbers and classes in table cells, as zarathustra/datasets/tables/cells.py and
// zarathustra/kinds/predictions/classes.py do. Times of day are left to the command line.
import { areCompatible, listDecimalMarks, parseNumber } from "./numbers.js";
import { cleanText, foldCase, indexUnique, quote } from "./texts.js";

const MISSING = new Set([
  ...["", "-", "--", "–", "—", "?", ".", "..", "na", "n/a", "n.a.", "<na>", "nan", "nat", "null", "none", "missing"],
  ...["#n/a", "#na", "#div/0!", "#value!", "#ref!", "#num!", "#name?", "#null!", "\\n", "unknown"],
]);
const BOOLEANS = new Map([["true", 1], ["false", 0]]);
const CLOCK = /^\d+:[0-5]\d(:[0-5]\d)?([.,]\d+)?( ?[AP]M)?$/i;

export function isNumber(text) {
  return listDecimalMarks(text).length > 0;
}

// Return columns of a table as numbers, with NaN for a missing or infinite value. "12%" is 12, or 0.12 if they `areShares`.
export function parseNumbers({ columns, lines, decimal }, names, areShares) {
  const chosen = names.map((name) => columns.get(name));
  // The commas between a file's cells say nothing about those inside quotes: "47,135" may be a decimal too.
  const hasCommas = chosen.some((cells) => cells.some((text) => text.includes(",")));
  const mark = findDecimalMark(chosen, lines, hasCommas ? undefined : decimal);
  return names.map((name) => {
    const { values, units } = parseColumn(name, columns.get(name), lines, mark);
    return areShares && units.has("%") ? values.map((value) => value / 100) : values;
  });
}

function parseColumn(name, cells, lines, mark) {
  const units = new Map(); // with an example of each
  const values = cells.map((text, row) => {
    const { value, unit } = parseCell(text, mark) ?? refuseCell(name, text, lines[row]);
    if (value && !units.has(unit)) units.set(unit, `line ${lines[row]}: ${quote(text)}`); // zero is the same in every unit
    return value;
  });
  if (areCompatible([...units.keys()])) return { values, units };
  throw new Error(`the column ${quote(name)} mixes units, ${[...units.values()].slice(0, 3).join(" and ")}: convert them to one`);
}

function refuseCell(name, text, line) {
  if (CLOCK.test(text)) throw new Error(`line ${line}: this page cannot read the time ${quote(text, 40)}: write it as a number of seconds`);
  const problem = `line ${line}: ${quote(text, 40)} is not a number, but the column ${quote(name)} holds numbers`;
  throw new Error(`${problem}: correct or empty the cell, or leave the column out`);
}

function parseCell(text, mark) {
  const word = text.toLowerCase();
  if (MISSING.has(word)) return { value: NaN, unit: "" };
  return BOOLEANS.has(word) ? { value: BOOLEANS.get(word), unit: "" } : parseNumber(text, mark);
}

// A cell such as "1,234" is ambiguous, so the mark comes from any cell that is not, or else from `fallback`.
function findDecimalMark(columns, lines, fallback) {
  const found = new Map();
  let ambiguous;
  const inspect = (text, row) => {
    const marks = /[.,]/.test(text) ? listDecimalMarks(text) : [];
    if (marks.length === 1 && !found.has(marks[0])) found.set(marks[0], `line ${lines[row]}: ${quote(text)}`);
    if (marks.length > 1) ambiguous ??= `line ${lines[row]}: ${quote(text)}`;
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
  return MISSING.has(text.toLowerCase()) ? undefined : (parseCell(text, ".") ?? parseCell(text, ","))?.value;
}
