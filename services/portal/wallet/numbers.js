// Parses a number in the notations of different countries, as zarathustra/datasets/tables/cells.py does.

/** @typedef {"." | ","} Mark A decimal mark. */

const UNIT = String.raw`(?:US|[ACR])?\$|[€£¥₹₩₽￥]|USD|EUR|GBP|CHF|JPY|CNY|INR|CAD|AUD`;
const CURRENCY = new RegExp(`^(?:${UNIT})$`);
const FRAME = new RegExp(`^([-+]?)(?:(${UNIT}) ?)?(.*?)(?: ?(${UNIT}|%))?$`, "s");
const BRACKETS = new RegExp(String.raw`^((?:${UNIT})? ?)\((.+)\)$`); // accountants' minus sign
const SPACES_IN_NUMBERS = /(?<=\d)[ '’](?=\d{3}(?!\d))/g;
const PLAIN = /^-?\d+(\.\d+)?$/; // nearly every cell, which needs none of the slower patterns
const NUMBERS = { ".": buildPattern(".", ","), ",": buildPattern(",", ".") };

/**
 * @param {Mark} mark
 * @param {Mark} group The separator of thousands.
 */
function buildPattern(mark, group) {
  const whole = String.raw`\d+|[1-9]\d{0,2}(?:[${group}]\d{3})+|[1-9]\d?(?:,\d{2})+[${group}]\d{3}`;
  return new RegExp(
    String.raw`^[-+]?(?:(?:(?:${whole})(?:[${mark}]\d*)?|[${mark}]\d+)(?:e[-+]?\d+)?|inf|infinity)$`,
    "i",
  );
}

/**
 * Return a cell's value and unit, or undefined if it is no number. An infinite value is NaN.
 * @param {string} text
 * @param {Mark} mark
 */
export function parseNumber(text, mark) {
  const { plain, unit } = splitUnit(text);
  if (!NUMBERS[mark].test(plain)) return undefined;
  const value = Number(mark === "." ? plain.replaceAll(",", "") : plain.replaceAll(".", "").replace(",", "."));
  return { value: Number.isFinite(value) ? value : NaN, unit };
}

/**
 * Return the decimal marks under which a cell is a number.
 * @param {string} text
 */
export function listDecimalMarks(text) {
  const { plain } = splitUnit(text);
  return /** @type {Mark[]} */ ([".", ","]).filter((mark) => NUMBERS[mark].test(plain));
}

/**
 * Return whether numbers with these units can share a column. People often write a currency only in some cells.
 * @param {string[]} units Distinct ones.
 */
export function areCompatible(units) {
  return units.length < 2 || (units.length === 2 && units.includes("") && CURRENCY.test(units.join("")));
}

/**
 * Separate a number from its currency or percent sign, and remove spaces between thousands.
 * @param {string} cell
 */
function splitUnit(cell) {
  if (PLAIN.test(cell)) return { plain: cell, unit: "" };
  let text = cell.replace(/[−–]/g, "-");
  if (BRACKETS.test(text)) text = text.replace(BRACKETS, "-$1$2");
  else if (text.endsWith("-")) text = `-${text.slice(0, -1)}`; // as SAP writes negative numbers
  const [, sign = "", before, digits = "", after] = FRAME.exec(text) ?? [];
  if (before && after) return { plain: text, unit: "" };
  return { plain: sign + digits.replace(SPACES_IN_NUMBERS, ""), unit: before ?? after ?? "" };
}
