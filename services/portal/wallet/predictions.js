// Reads a CSV file of predictions as zarathustra/kinds/predictions/entries.py does, with the same errors. This runs in the
// browser because a server that saw the predictions could enter a copy. tests/conformance/services/portal/
// test_browser_entries.py compares the two readers. A `template` is an EntryTemplate (services/portal/entry_template.py).
import { couldBeClass, matchClasses, parseNumbers } from "./cells.js";
import { findColumn, readTable, splitRows } from "./csv.js";
import { preserveOrder } from "./lookup.js";
import { foldCase, formatCount, formatNumber, indexUnique, quote, TRY_COMMAND_LINE, unescapeCell } from "./texts.js";

const ROUNDING = 0.0051; // of a probability with two decimals
const MAX_UNLISTED = 0.1; // of the rows
const PROBABILITY = { low: 0, high: 1, tolerance: 1e-3, areShares: true };
const UNLIMITED = { low: -Infinity, high: Infinity };
const INDEX_COLUMNS = ["column 1", "Unnamed: 0"]; // the unnamed index that pandas and R write
const NUMERIC_ID = /^([-+]?)(\d{1,40})(?:\.(\d{0,40}))?(?:e([-+]?\d{1,2}))?$/i;
const SEPARATOR = "\t"; // joins the cells of an id of several columns
const DATE = /(^|\t)\d{1,4}[-/.]\w{1,3}[-/.]\d{1,4}\b/;
const HARD_LABELS =
  "These predictions look like class labels, but the metric scores probabilities, so labels score much worse. Submit the result of `predict_proba` instead of `predict`.";
const FAR_OFF =
  "These predictions are far outside the range of the labels. Check their unit, and look for outliers. Scores are clipped, so this entry may get the worst possible one.";
const TOO_SMALL =
  "These predictions are far smaller than the labels. Check their unit, undo any scaling or logarithm, and write numbers without thousands separators: 77.619 is read as less than 78.";
const MAX_SHRINKAGE = 30;

// The ids of the sample submission, whose positions are the row numbers, and the `typical` numbers that it predicts.
export class IdIndex {
  #byText;
  #byUnescaped; // a sample of 0.12.0 has apostrophes that the host's own files lack
  #byValue;

  constructor(sample, { idColumns }) {
    this.ids = Array.from(splitRows(sample, ","), ({ cells }) => cells.slice(0, idColumns.length).join(SEPARATOR)).slice(1);
    const [, first] = splitRows(sample, ",");
    this.typical = first?.cells.slice(idColumns.length).map(Number) ?? [];
    this.#byText = indexUnique(this.ids);
  }

  // Return an id's position, or -1. It may differ in case, or spell the same number, as 7, 007 and 7.0 do.
  find(id) {
    const exact = this.#byText.get(id) ?? (this.#byUnescaped ??= indexUnique(this.ids.map(unescapeCell))).get(unescapeCell(id));
    return exact ?? (this.#byValue ??= indexUnique(this.ids.map(normalizeId))).get(normalizeId(id)) ?? -1;
  }
}

function quoteId(id) {
  return quote(id.replaceAll(SEPARATOR, ", "));
}

function normalizeId(id) {
  return id.split(SEPARATOR).map(normalizeCell).join(SEPARATOR);
}

function normalizeCell(text) {
  const [, sign, whole, fraction = "", exponent = 0] = NUMERIC_ID.exec(text) ?? [];
  if (!whole) return `text ${foldCase(text)}`;
  const [, digits, zeros] = /^0*(.*?)(0*)$/.exec(whole + fraction);
  return digits ? `${sign === "-" ? sign : ""}${digits}e${Number(exponent) + zeros.length - fraction.length}` : "0";
}

// Return the columns of predictions, in the order of the row numbers. A class is given by its number.
// `report` is told if they are valid, but would waste the entry.
export function readPredictions(content, template, index, warn, report = warn) {
  if (template.rows > index.ids.length) throw new Error("the host's sample submission does not fit the project's architecture");
  const names = [...template.idColumns, ...template.targets, ...template.classes];
  const table = readTable(content, { needed: template.idColumns, names, ids: new Set(index.ids.map((id) => id.split(SEPARATOR)[0])) });
  const idColumns = template.idColumns.map((name) => findColumn(name, [...table.columns.keys()]));
  const positions = matchRows(idColumns.map((name) => table.columns.get(name)), table.lines, template, index);
  for (const name of idColumns) table.columns.delete(name);
  const keepScored = (cells) => cells.filter((_, row) => positions[row] < template.rows);
  const columns = new Map([...table.columns].map(([name, cells]) => [name, keepScored(cells)]));
  const numbers = keepScored(positions);
  const predictions = readValues({ ...table, columns, lines: keepScored(table.lines) }, template, warn);
  if (areHardLabels(predictions, template)) report(HARD_LABELS);
  if (areTooSmall(predictions, template, index)) report(TOO_SMALL);
  else if (areFarOff(predictions, template, index)) report(FAR_OFF);
  return predictions.map((values) => {
    const ordered = new Float64Array(template.rows);
    values.forEach((value, row) => (ordered[numbers[row]] = value));
    return ordered;
  });
}

function areHardLabels(columns, { form }) {
  if (form === "SCORE" && new Set(columns.flatMap((values) => [...new Set(values)])).size === 2) return true; // such as -1 and 1
  const needsProbabilities = ["SCORE", "PROBABILITY", "PROBABILITIES"].includes(form);
  return needsProbabilities && columns.every((values) => values.every((value) => value === 0 || value === 1));
}

function areFarOff(columns, { maxDistance }, { typical }) {
  if (!maxDistance || typical.length !== columns.length) return false;
  const squares = columns.map((values, at) => values.reduce((sum, value) => sum + (value - typical[at]) ** 2, 0));
  return Math.sqrt(sumPairwise(squares) / (columns.length * columns[0].length)) > maxDistance;
}

function areTooSmall(columns, { minSize }, { typical }) {
  if (minSize === null || typical.length !== columns.length) return false;
  const sizes = columns.map((values) => Math.sqrt(values.reduce((sum, value) => sum + value ** 2, 0) / values.length));
  const largest = Math.max(...sizes);
  return (largest > 0 && largest < minSize) || sizes.some((size, at) => size > 0 && size * MAX_SHRINKAGE < Math.abs(typical[at]));
}

function matchRows(columns, lines, { idColumns, rows }, index) {
  const ids = lines.map((_, row) => columns.map((cells) => cells[row]).join(SEPARATOR));
  if (ids.length > 2 * index.ids.length) {
    throw new Error(`the table has ${formatCount(ids.length)} rows, but this competition has only ${formatCount(index.ids.length)} ids`);
  }
  columns.forEach((cells, at) => {
    if (!cells.includes("")) return;
    throw new Error(`line ${lines[cells.indexOf("")]}: the column ${quote(idColumns[at])} is empty, but every row needs an id`);
  });
  const positions = ids.map((id) => index.find(id));
  const locate = (row) => `line ${lines[row]}: the id ${quoteId(ids[row])}`;
  if (positions.includes(-1)) {
    const [row, more] = [positions.indexOf(-1), positions.filter((one) => one < 0).length - 1];
    const others = more ? `, nor are those of ${formatCount(more, "more row")}` : "";
    const hint = DATE.test(index.ids[0]) ? `: write dates as in the sample, ${TRY_COMMAND_LINE}` : "";
    throw new Error(`${locate(row)} is not a row of this competition${others}${hint}`);
  }
  const seenOn = new Uint32Array(index.ids.length);
  positions.forEach((position, row) => {
    if (seenOn[position]) throw new Error(`${locate(row)} is already on line ${seenOn[position]}`);
    seenOn[position] = lines[row];
  });
  const missing = index.ids.filter((_, position) => position < rows && !seenOn[position]);
  if (!missing.length) return positions;
  const examples = missing.slice(0, 3).map(quoteId).join(", ");
  throw new Error(`there is no prediction for ${formatCount(missing.length)} of the ${formatCount(rows)} ids, such as ${examples}`);
}

function readValues(table, template, warn) {
  const { form, targets, classes, maxValue } = template;
  const all = [...table.columns.keys()];
  const hasTargets = (names) => targets.every((target) => names.map(foldCase).includes(foldCase(target)));
  const byClass = targets.length > 1 ? [] : findClassColumns(all, classes);
  if (form === "PROBABILITIES" && !byClass.length) throw new Error("the table does not have one column for each class");
  const isByClass = byClass.length && (form === "PROBABILITIES" || form === "RANKING" || !hasTargets(all));
  const names = isByClass ? byClass : findTargetColumns(all, targets);
  requireFilledIn(table, names);
  if (isByClass) return readClassProbabilities(table, names, template);
  if (form === "RANKING") return readRankings(table, names[0], template);
  if (form === "CLASS") return names.map((name) => readClasses(table, name, template, warn));
  if (form === "NUMBER") {
    if (template.isRanked) return readNumbers(table, names, UNLIMITED).map((values) => preserveOrder(values, maxValue));
    return readNumbers(table, names, { high: maxValue, ...(template.isNonnegative ? { low: 0, tolerance: 1 } : { low: -maxValue }) });
  }
  requireScores(table, names);
  if (!hasTargets(names) && names[0] !== "0" && matchClasses(classes, names)[0] === 0) {
    throw new Error(`the column is named after the class ${quote(classes[0])}, but must predict ${quote(classes[1])}`);
  }
  return findClassLabels(table, names, classes) ?? readNumbers(table, names, form === "PROBABILITY" ? PROBABILITY : UNLIMITED);
}

// Return 0 and 1 for columns that have only the two classes, such as "no" and "yes".
function findClassLabels({ columns }, names, classes) {
  const distinct = [...new Set(names.flatMap((name) => columns.get(name)))];
  if (distinct.length > 2 || !matchClasses(["0", "1"], distinct).includes(-1)) return undefined; // 0 and 1 are always probabilities
  const codes = names.map((name) => matchClasses(classes, columns.get(name)));
  return codes.some((column) => column.includes(-1)) ? undefined : codes;
}

// Return the column of each class, or nothing unless every class has exactly one.
function findClassColumns(names, classes) {
  const positions = indexUnique(matchClasses(classes, names));
  const found = classes.map((_, code) => names[positions.get(code)]);
  return found.includes(undefined) ? [] : found;
}

// The only column beside the id may have any name.
function findTargetColumns(names, targets) {
  const named = names.filter((name) => !INDEX_COLUMNS.includes(name));
  const candidates = named.length ? named : names;
  return targets.length === 1 && candidates.length === 1 ? candidates : targets.map((target) => findColumn(target, names));
}

// Throw if the sample's constant is still in place, beside a column that would be ignored.
function requireFilledIn(table, used) {
  const added = findIgnoredColumn(table, used, 1);
  if (!added) return;
  throw new Error(
    `the column ${quote(used[0])} has the same value in every row, and ${quote(added)} would be ignored: write your ` +
      `predictions into ${quote(used[0])}, or remove one of the two columns`,
  );
}

// Throw for hard labels beside a column that may have the scores.
function requireScores(table, used) {
  const added = findIgnoredColumn(table, used, 2);
  if (!added) return;
  throw new Error(
    `the column ${quote(used[0])} has only two values, but the metric scores probabilities, and ${quote(added)} would be ` +
      `ignored: write your probabilities into ${quote(used[0])}, or remove the other columns`,
  );
}

// Return an unused column with more than `maxValues` distinct values, if no used column has that many.
function findIgnoredColumn({ columns }, used, maxValues) {
  const varies = (name) => new Set(columns.get(name)).size > maxValues;
  return !used.some(varies) && [...columns.keys()].find((name) => !INDEX_COLUMNS.includes(name) && varies(name));
}

function readNumbers(table, names, { low, high, tolerance = 0, areShares = false }) {
  const columns = parseNumbers(table, names, areShares);
  table.lines.forEach((line, row) => {
    const wrong = columns.findIndex((values) => !(values[row] >= low - tolerance && values[row] <= high + tolerance));
    if (wrong < 0) return;
    const [where, value] = [`line ${line}: ${quote(names[wrong])}`, columns[wrong][row]];
    if (Number.isNaN(value)) throw new Error(`${where} is empty or not finite`);
    throw new Error(`${where} is ${formatNumber(value, 10)}, but must be ${formatNumber(low)} to ${formatNumber(high)}`);
  });
  return columns.map((values) => values.map((value) => (value < low ? low : Math.min(value, high))));
}

function readClassProbabilities(table, names, { form, topK }) {
  const columns = readNumbers(table, names, PROBABILITY);
  const mapRows = (compute) => table.lines.map((_, row) => compute(columns.map((values) => values[row])));
  const sums = mapRows(sumPairwise);
  const wrong = sums.findIndex((sum) => Math.abs(sum - 1) > Math.min(ROUNDING * names.length, 0.5));
  if (wrong >= 0) throw new Error(`line ${table.lines[wrong]}: the probabilities add up to ${formatNumber(sums[wrong], 4)}, and not to 1`);
  if (form === "CLASS") return [mapRows((row) => row.indexOf(Math.max(...row)))];
  if (form === "RANKING") {
    const lists = mapRows((row) => [...row.keys()].sort((one, other) => row[other] - row[one]).slice(0, topK));
    return countPoints(lists, names, topK);
  }
  if (form === "SCORE") return columns.slice(1);
  return columns.slice(form === "PROBABILITIES" ? 0 : 1).map((values) => values.map((value, row) => value / sums[row]));
}

// Reads lists of classes, of which only the first `topK` count.
function readRankings({ columns, lines }, name, { classes, topK }) {
  const lists = columns.get(name).map((text) => text.split(" ", topK));
  const matches = matchClasses(classes, lists.flat()).values();
  const parse = (words, row) => {
    const codes = words.map(() => matches.next().value);
    const wrong = codes.findIndex((code, place) => code < 0 || codes.indexOf(code) < place);
    if (wrong < 0) return codes;
    const problem = words[wrong] ? `has ${quote(words[wrong])}${codes[wrong] < 0 ? ", not a class" : " twice"}` : "is empty";
    throw new Error(`line ${lines[row]}: ${quote(name)} ${problem}`);
  };
  return countPoints(lists.map(parse), classes, topK);
}

// Return a column for each class, with `topK` points where it is listed first, down to 0 where it is not listed.
function countPoints(lists, classes, topK) {
  const points = classes.map(() => new Uint8Array(lists.length));
  lists.forEach((codes, row) => codes.forEach((code, place) => (points[code][row] = topK - place)));
  return points;
}

// Adds in NumPy's order. The last bit of the sum shows in the logarithm of a probability near 1.
function sumPairwise(values) {
  const add = (sum, value) => sum + value;
  if (values.length > 128) {
    const half = 8 * Math.floor(values.length / 16);
    return sumPairwise(values.slice(0, half)) + sumPairwise(values.slice(half));
  }
  const [lanes, end] = [Array(8).fill(0), values.length - (values.length % 8)];
  for (let at = 0; at < end; at++) lanes[at % 8] += values[at];
  const sumFour = (at) => lanes[at] + lanes[at + 1] + (lanes[at + 2] + lanes[at + 3]);
  return values.slice(end).reduce(add, sumFour(0) + sumFour(4));
}

// A few rows may have an unlisted class, if the competition has a spare number for it.
function readClasses({ columns, lines }, name, { classes, classCount }, warn) {
  const texts = columns.get(name);
  const codes = matchClasses(classes, texts);
  const unlisted = [...codes.keys()].filter((row) => codes[row] < 0);
  if (!unlisted.length) return codes;
  const isAllowed = classes.length < classCount && unlisted.length <= MAX_UNLISTED * texts.length;
  for (const row of unlisted) {
    if (isAllowed && couldBeClass(classes, texts[row])) continue;
    throw new Error(`line ${lines[row]}: ${quote(name)} is ${texts[row] ? `${quote(texts[row])}, not a class` : "empty"}`);
  }
  const example = `${quote(texts[unlisted[0]])} on line ${lines[unlisted[0]]}`;
  warn(`A class that no test row has, such as ${example}, counts as wrong in ${formatCount(unlisted.length, "row")}.`);
  return codes.map((code) => (code < 0 ? classes.length : code));
}
