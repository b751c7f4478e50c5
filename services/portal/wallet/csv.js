// Splits a CSV file into named columns of clean text, as zarathustra/datasets/tables/csv_file.py does.
import { isNumber } from "./cells.js";
import { cleanText, foldCase, quote, TRY_COMMAND_LINE } from "./texts.js";

const DELIMITERS = [",", ";", "\t", "|"];
const DECLARED_DELIMITER = /^"?sep=([,;\t|])"?[,;\t]*(?=\n)/i; // as Excel writes it
const OTHER_FORMAT = /^(PK\x03\x04|PAR1|ARROW1|BZh|\x1f|\s*[[{]\s*["{[])|\0/;
const TOTAL = /^(totals?|grand total|sum|average|summe|gesamt|somme|suma):*$/i;
const HEAD_ROWS = 200; // searched for the header and the delimiter
const MAX_FOOTER_ROWS = 10;
const MAX_NAMES_SHOWN = 20;

// Return a table that has the columns `needed`: its `columns` by name, its rows' `lines`, and its likely `decimal` mark.
export function readTable(content, needed) {
  const decoded = decode(content);
  if (OTHER_FORMAT.test(decoded.slice(0, 1_000))) throw new Error(`this is not a CSV file: save it as CSV, ${TRY_COMMAND_LINE}`);
  const text = decoded.replace(DECLARED_DELIMITER, "");
  const delimiter = DECLARED_DELIMITER.exec(decoded)?.[1] ?? chooseDelimiter(text, needed);
  const all = readFilledRows(text, delimiter);
  if (!all.length) throw new Error("the file is empty");
  const start = findHeader(all.slice(0, HEAD_ROWS), needed);
  const [names, body] = [parseHeader(all[start], needed), all.slice(start + 1)];
  validateRows(body, names.length);
  for (const name of needed) findColumn(name, [...new Set(names)]);
  const repeated = names.find((name, position) => names.lastIndexOf(name) !== position);
  if (repeated) throw new Error(`the column ${quote(repeated)} appears twice: rename one`);
  const rows = selectData(body, names);
  const columns = names
    .map((name, position) => [name, rows.map(({ cells }) => cells[position] ?? "")])
    .filter(([name, cells], position) => name !== `column ${position + 1}` || cells.some(Boolean));
  return { columns: new Map(columns), lines: rows.map(({ line }) => line), decimal: delimiter === "," ? "." : undefined };
}

// Return a column's name as the table spells it.
export function findColumn(name, names) {
  const found = names.includes(name) ? [name] : names.filter((one) => foldCase(one) === foldCase(name));
  if (found.length === 1) return found[0];
  const shown = names.slice(0, MAX_NAMES_SHOWN).map((one) => quote(one)).join(", ") || "none";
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
      row.cells.push(cleanText(inside === undefined ? match[0] : inside.replaceAll('""', '"') + (match[3] ?? "")));
      position = cell.lastIndex + 1;
    } while (text[position - 1] === delimiter);
    yield row;
  }
}

function decode(content) {
  const [first, second] = content;
  const encoding = first === 0xfe || first === 0 ? "utf-16be" : first === 0xff || second === 0 ? "utf-16le" : "utf-8";
  let text;
  try {
    text = new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    text = new TextDecoder("windows-1252").decode(content);
  }
  return text.replace(/\r\n?/g, "\n");
}

function readFilledRows(text, delimiter, limit = Infinity) {
  const rows = [];
  for (const row of splitRows(text, delimiter)) if (row.cells.some(Boolean) && rows.push(row) >= limit) break;
  return rows;
}

// Prefer the delimiter that finds the needed column, and then the one that gives the most uniform rows.
function chooseDelimiter(text, needed) {
  const scored = DELIMITERS.map((delimiter) => {
    const rows = readFilledRows(text, delimiter, HEAD_ROWS);
    const header = rows[findHeader(rows, needed)]?.cells ?? [];
    const uniform = header.length > 1 ? rows.filter(({ cells }) => cells.length === header.length).length : 0;
    return { delimiter, named: countNames(header, needed), uniform };
  });
  return scored.sort((one, other) => other.named - one.named || other.uniform - one.uniform)[0].delimiter;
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
  if (cells.length === 1 && !countNames(cells, needed) && countNames(cells[0].split(" "), needed)) {
    throw new Error(`line ${line}: separate the columns with commas, ${TRY_COMMAND_LINE}`);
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
function selectData(body, names) {
  const rows = body.filter(({ cells }) => names.some((name, position) => cells[position] !== name));
  const isFooter = ({ cells }) => {
    const [text, ...others] = cells.filter(Boolean);
    const isRemark = !others.length && names.length > 2 && !isNumber(text);
    return (isRemark || TOTAL.test(text)) && body.filter((row) => row.cells[cells.indexOf(text)] === text).length === 1;
  };
  for (let count = 0; count < MAX_FOOTER_ROWS && rows.length > 1 && isFooter(rows.at(-1)); count++) rows.pop();
  return rows;
}

function countNames(cells, names) {
  return names.filter((name) => cells.map(foldCase).includes(foldCase(name))).length;
}
