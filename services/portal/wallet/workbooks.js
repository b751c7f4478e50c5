// Converts an Excel workbook (.xlsx) to CSV. Each row stays on the line of its number, so that errors can name it.
import { foldCase } from "./texts.js";

const ENTITIES = new Map(Object.entries({ lt: "<", gt: ">", amp: "&", quot: '"', apos: "'" }));
const [MAX_ROWS, MAX_COLUMNS] = [1 << 20, 1 << 14]; // Excel's own limits
const HEAD_ROWS = 200; // searched for the header

/**
 * Return the first visible sheet that has a column `needed`, or else the first with any data.
 * @param {(path: string) => Promise<string>} read Returns a member of the archive, or "" if there is none.
 * @param {string} needed
 */
export async function convertWorkbook(read, needed) {
  const strings = Array.from(findElements(await read("xl/sharedStrings.xml"), "si"), ({ body }) => joinTexts(body));
  const relations = [...findElements(await read("xl/_rels/workbook.xml.rels"), "Relationship")];
  let first;
  for (const { tag } of findElements(await read("xl/workbook.xml"), "sheet")) {
    if (/hidden/i.test(getAttribute(tag, "state"))) continue;
    const relation = relations.find((one) => getAttribute(one.tag, "Id") === getAttribute(tag, String.raw`\w+:id`));
    const path = getAttribute(relation?.tag ?? "", "Target");
    const rows = readRows(await read(path.startsWith("/") ? path.slice(1) : `xl/${path}`), strings);
    const hasColumn = (/** @type {string[]} */ cells) => cells.some((cell) => foldCase(cell) === foldCase(needed));
    if (rows.slice(0, HEAD_ROWS).some(hasColumn)) return writeCsv(rows);
    if (rows.length) first ??= rows;
  }
  if (!first) throw new Error("the workbook has no visible sheet with data");
  return writeCsv(first);
}

/**
 * Return a sheet's filled cells by row and column. Both lists have holes.
 * @param {string} sheet
 * @param {string[]} strings The texts that cells share.
 */
function readRows(sheet, strings) {
  /** @type {string[][]} */
  const rows = [];
  let number = 0;
  for (const row of findElements(sheet, "row")) {
    number = Number(getAttribute(row.tag, "r")) || number + 1;
    /** @type {string[]} */
    const cells = [];
    let column = 0;
    for (const { tag, body } of findElements(row.body, "c")) {
      column = parseColumn(getAttribute(tag, "r")) || column + 1;
      if (!(number <= MAX_ROWS && column <= MAX_COLUMNS)) throw new Error("the workbook is damaged: save it as CSV");
      const text = readCell(getAttribute(tag, "t"), body, strings);
      if (text) cells[column - 1] = text;
    }
    if (cells.length) rows[number - 1] = cells;
  }
  return rows;
}

/**
 * @param {string} type
 * @param {string} body
 * @param {string[]} strings
 */
function readCell(type, body, strings) {
  if (type === "inlineStr") return joinTexts(body);
  const [element] = findElements(body, "v");
  const value = decodeEntities(element?.body ?? "");
  if (!value || type === "str" || type === "e" || type === "d") return value;
  if (type === "s") return strings[Number(value)] ?? "";
  if (type === "b") return value === "1" ? "True" : "False";
  return String(Number(value));
}

/** Return the number of a reference's column, such as 28 for "AB7". @param {string} reference */
function parseColumn(reference) {
  return [...reference.replace(/\d+$/, "")].reduce((number, letter) => 26 * number + parseInt(letter, 36) - 9, 0);
}

/** Join the runs of a formatted text, without its phonetic guide. @param {string} xml */
function joinTexts(xml) {
  const runs = findElements(xml.replace(/<rPh\b.*?<\/rPh>/gs, ""), "t");
  return Array.from(runs, ({ body }) => decodeEntities(body)).join("");
}

/**
 * Yield the elements of one name, which must not nest. A DOM of a large sheet would take gigabytes.
 * @param {string} xml
 * @param {string} name
 */
function* findElements(xml, name) {
  const pattern = new RegExp(String.raw`<(?:\w+:)?${name}(\s[^>]*?)?(?:/>|>(.*?)</(?:\w+:)?${name}>)`, "gs");
  for (const [, tag = "", body = ""] of xml.matchAll(pattern)) yield { tag, body };
}

/**
 * @param {string} tag
 * @param {string} name A pattern.
 */
function getAttribute(tag, name) {
  return new RegExp(String.raw`\s${name}=["']([^"']*)`).exec(tag)?.[1] ?? "";
}

/** @param {string} text */
function decodeEntities(text) {
  return text.replace(/&(#?)(\w+);/g, (entity, isNumeric, name) =>
    isNumeric ? String.fromCodePoint(Number(name.replace(/^x/, "0x"))) : (ENTITIES.get(name) ?? entity),
  );
}

/** @param {string[][]} rows */
function writeCsv(rows) {
  const quote = (/** @type {string} */ cell) => `"${cell.replace(/\s+/g, " ").replaceAll('"', '""')}"`;
  return rows.map((cells) => cells.map(quote).join(",")).join("\n");
}
