// Splits a CSV file into named columns of clean text, as zarathustra/datasets/tables/csv_file.py does.
import { isNumber } from "./cells.js";
import { decodeLeniently, decodeUnicode } from "./decoding.js";
import { cleanText, foldCase, quote, TRY_COMMAND_LINE } from "./texts.js";

const DELIMITERS = [",", ";", "\t", "|", " "];
const MIN_UNIFORM = 0.8; // of the rows, for spaces to count as the delimiter
const DECLARED_DELIMITER = /^"?sep=([,;\t|])"?[,;\t]*(?=\n)/i; // as Excel writes it
const OTHER_FORMAT = /^(PK\x03\x04|PAR1|ARROW1|BZh|\x1f|\s*[[{]\s*["{[])|\0/;
const TOTAL = /^(totals?|grand total|sum|average|summe|gesamt|somme|suma):*$/i;
const EXCEL_ADVICE = 'In Excel, choose the file type "CSV UTF-8"';
const HEAD_ROWS = 200; // searched for the header and the delimiter
const MAX_FOOTER_ROWS = 10;
const MAX_NAMES_SHOWN = 20;

// Return a table that has the columns `needed`: its `columns` by name, its rows' `lines`, and its likely `decimal` mark.
// The expected `names`, and the `ids` in the first needed column, help to recognize its header and its last rows.
export function readTable(content, request) {
  const { needed, ids } = request;
  const beginning = decodeLeniently(content.subarray(0, 1_000));
  if (OTHER_FORMAT.test(beginning)) throw new Error(`this is neither a CSV nor an .xlsx file: save it as CSV, ${TRY_COMMAND_LINE}`);
  const decoded = decodeUnicode(content, EXCEL_ADVICE).replace(/\r\n?/g, "\n");
  const text = decoded.replace(DECLARED_DELIMITER, "");
  const delimiter = DECLARED_DELIMITER.exec(decoded)?.[1] ?? chooseDelimiter(text, request);
  const all = repairHeader(readFilledRows(text, delimiter), request);
  if (!all.length) throw new Error("the file is empty");
  const start = findHeader(all.slice(0, HEAD_ROWS), needed);
  const [names, body] = [parseHeader(all[start], needed), all.slice(start + 1)];
  validateRows(body, names.length);
  for (const name of needed) findColumn(name, [...new Set(names)]);
  const repeated = names.find((name, position) => names.lastIndexOf(name) !== position);
  if (repeated) throw new Error(`the column ${quote(repeated)} appears twice: rename one`);
  const rows = selectData(body, names, ids);
  const columns = names
    .map((name, position) => [name, rows.map(({ cells }) => cells[position] ?? "")])
    .filter(([name, cells], position) => name !== `column ${position + 1}` || cells.some(Boolean));
  return { columns: new Map(columns), lines: rows.map(({ line }) => line), decimal: delimiter === "," ? "." : undefined };
}

// Return a column's name as the table spells it.
export function findColumn(name, names) {
  const found = names.includes(name) ? [name] : names.filter((one) => foldCase(one) === foldCase(name));
  if (found.length === 1) return found[0];
  if (!names.length) throw new Error(`there is no column ${quote(name)}: add it to the table`);
  const shown = names.slice(0, MAX_NAMES_SHOWN).map((one) => quote(one)).join(", ");
  const more = names.length > MAX_NAMES_SHOWN ? ` and ${names.length - MAX_NAMES_SHOWN} more` : "";
  throw new Error(`there is no column ${quote(name)}: name one of ${shown}${more}`);
}

// Yield each row's `cells`, the `line` where it ends, and the line of a quote that is `unclosed`, if there is one.
export function* splitRows(text, delimiter) {
  const rest = `[^${delimiter}\\n]*`;
  const quoted = ` *"([^"]*(?:""[^"]*)*)" *(?=[${delimiter}\\n]|$)`;
  const cell = new RegExp(`${quoted}| *"([^"\\n]*)"(?!")(${rest})|${rest}`, "y");
  for (let position = 0, line = 1; position < text.length; line++) {
    const row = { cells: [], line, unclosed: 0 };
    do {
      cell.lastIndex = position;
      const match = cell.exec(text);
      const inside = match[1] ?? match[2];
      if (inside === undefined && match[0].trimStart().startsWith('"')) row.unclosed ||= line;
      if (inside?.includes("\n")) row.line = line += inside.split("\n").length - 1;
      const written = inside === undefined ? match[0] : inside.replaceAll('""', '"') + (match[3] ?? "");
      row.cells.push(cleanText(written));
      position = cell.lastIndex + 1;
    } while (text[position - 1] === delimiter);
    yield row;
  }
}

function readFilledRows(text, delimiter, limit = Infinity) {
  const rows = [];
  const compact = delimiter === " " ? text.replace(/ +/g, " ").replace(/^ | $/gm, "") : text;
  for (const row of splitRows(compact, delimiter)) if (row.cells.some(Boolean) && rows.push(row) >= limit) break;
  return rows;
}

// Prefer the delimiter that finds the needed column, and then the one that gives the most uniform rows.
function chooseDelimiter(text, request) {
  const scored = DELIMITERS.map((delimiter) => {
    const rows = repairHeader(readFilledRows(text, delimiter, HEAD_ROWS), request);
    const header = rows[findHeader(rows, request.needed)]?.cells ?? [];
    const uniform = header.length > 1 ? rows.filter(({ cells }) => cells.length === header.length).length : 0;
    const named = countNames(header, request.needed);
    if (delimiter !== " ") return { delimiter, named, uniform };
    return { delimiter, named: uniform > MIN_UNIFORM * rows.length ? named : 0, uniform: -1 }; // the last resort
  });
  return scored.sort((one, other) => other.named - one.named || other.uniform - one.uniform)[0].delimiter;
}

// Restore the expected names in the first row, where NumPy or R has changed them.
function repairHeader(rows, { needed, names, ids }) {
  if (rows.length < 2) return rows;
  const [first, ...body] = rows.slice(0, HEAD_ROWS).map(({ cells }) => cells);
  const written = first[0] === "#" && first.length > body[0].length ? first.slice(1) : first;
  const aliases = new Map();
  for (const name of names.filter((one) => !written.includes(one))) {
    for (const alias of [`# ${name}`, `#${name}`, spellAsInR(name)]) aliases.set(alias, aliases.has(alias) ? alias : name);
  }
  const cells = written.map((cell) => (names.includes(cell) ? cell : (aliases.get(cell) ?? cell)));
  const position = cells.map(foldCase).indexOf(foldCase(needed[0]));
  const isShort = position >= 0 && body.every((row) => row.length === cells.length + 1) && body.some((row) => row.at(-1));
  const hasRowNames = isShort && 2 * body.filter((row) => ids.has(row[position + 1])).length > body.length;
  return rows.with(0, { ...rows[0], cells: hasRowNames ? ["", ...cells] : cells });
}

function spellAsInR(name) {
  return (/^(\p{L}|\.(?!\d))/u.test(name) ? "" : "X") + name.replace(/[^\p{L}\p{N}_]/gu, ".");
}

// Return the header's position, below any titles.
function findHeader(rows, needed) {
  const filled = rows.map(({ cells }) => cells.filter(Boolean).length);
  const width = filled.toSorted((one, other) => one - other)[Math.floor(filled.length * 0.75)];
  const named = rows.findIndex(({ cells }, at) => countNames(cells, needed) && filled[at] > Math.max(...filled.slice(0, at)));
  return named >= 0 ? named : filled.findIndex((count) => 2 * count > width);
}

function parseHeader({ cells, line }, needed) {
  if (!countNames(cells, needed) && cells.filter(Boolean).every(isNumber)) {
    throw new Error(`line ${line} holds numbers: write the columns' names above them`);
  }
  return cells.map((name, position) => name || `column ${position + 1}`);
}

function validateRows(rows, width) {
  const line = rows.find((row) => row.unclosed)?.unclosed;
  if (line) throw new Error(`line ${line}: a quote is not closed. Remove it, or write the cell as "a ""quoted"" word"`);
  const long = rows.find(({ cells }) => cells.length > width && cells.slice(width).some(Boolean));
  if (long) throw new Error(`line ${long.line} has ${long.cells.length} cells, but the header has ${width}: is a delimiter not quoted?`);
  if (!rows.length) throw new Error("the table has no rows below the names of its columns");
}

// Leave out repeated headers, and totals and footnotes below the last row.
function selectData(body, names, ids) {
  const rows = body.filter(({ cells }) => names.some((name, position) => cells[position] !== name));
  const isFooter = ({ cells }) => {
    const [text, ...others] = cells.filter(Boolean);
    if (ids.has(text)) return false;
    const isRemark = !others.length && names.length > 2 && !isNumber(text);
    return (isRemark || TOTAL.test(text)) && body.filter((row) => row.cells[cells.indexOf(text)] === text).length === 1;
  };
  for (let count = 0; count < MAX_FOOTER_ROWS && rows.length > 1 && isFooter(rows.at(-1)); count++) rows.pop();
  return rows;
}

function countNames(cells, names) {
  return names.filter((name) => cells.map(foldCase).includes(foldCase(name))).length;
}
