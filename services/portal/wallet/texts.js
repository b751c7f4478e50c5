// Cleans, compares and quotes the cells of a table as zarathustra/datasets/tables does, and formats numbers as Python does.
const PLAIN = /^[!-~]*$/;
const INVISIBLE = /[\0-\x08\x0e-\x1b\x7f-\x84\x86-\x9f\xad\u200b\u200e\u200f\u202a-\u202e\u2060\ufeff]/g;
const FULL_WIDTH = /[\uff01-\uff5e]/g;
const FULL_WIDTH_OFFSET = 0xff01 - 0x21;

// Ends the error for a file that the command line may accept.
export const TRY_COMMAND_LINE = "or use the command line, which reads more formats";

export function cleanText(text) {
  if (PLAIN.test(text)) return text;
  const narrow = text.replace(FULL_WIDTH, (letter) => String.fromCharCode(letter.charCodeAt() - FULL_WIDTH_OFFSET));
  return narrow.replace(INVISIBLE, "").normalize().replace(/[\s\x1c-\x1f\x85]+/g, " ").trim();
}

// Remove the apostrophes that guard formulas, as zarathustra/core/formatting/spreadsheets.py does.
export function unescapeCell(text) {
  return text.replace(/(^|[;\t])'(?=[ "]*[=+\-@])/g, "$1");
}

export function foldCase(text) {
  return unescapeCell(cleanText(text)).toUpperCase().toLowerCase();
}

// Python's `repr` of a text's first characters.
export function quote(text, length = 60) {
  const shown = [...text].slice(0, length).join("").replaceAll("\\", "\\\\");
  return shown.includes("'") && !shown.includes('"') ? `"${shown}"` : `'${shown.replaceAll("'", "\\'")}'`;
}

export function formatCount(count, noun) {
  const number = count.toLocaleString("en");
  return noun ? `${number} ${noun}${count === 1 ? "" : "s"}` : number;
}

// Python's `g` format.
export function formatNumber(value, digits = 6) {
  const [mantissa, exponent] = value.toExponential(digits - 1).split("e").map(Number);
  if (exponent >= -4 && exponent < digits) return String(Number(value.toPrecision(digits)));
  return `${mantissa}e${exponent < 0 ? "-" : "+"}${String(Math.abs(exponent)).padStart(2, "0")}`;
}

// Four significant digits, but none that are finer than the leaderboard's rounding `step`. This rounds exactly as
// `format_number` in zarathustra/formats/measures.py does, so that the form and the tables show the same number.
export function formatPublicScore(value, step) {
  const magnitude = (number) => Math.floor(Math.log10(Math.abs(number)));
  const significant = value ? Math.max(3 - magnitude(Number(value.toPrecision(4))), 0) : 0;
  const decimals = Math.min(significant, -magnitude(step), 20);
  const format = (number, digits, useGrouping = true) => {
    const options = { minimumFractionDigits: digits, maximumFractionDigits: digits, roundingMode: "halfEven", signDisplay: "negative", useGrouping };
    return new Intl.NumberFormat("en", options).format(number.toFixed(100)); // a string is rounded by its exact value
  };
  return decimals >= 0 ? format(value, decimals) : format(format(value / 10 ** -decimals, 0, false) * 10 ** -decimals, 0);
}

// Return a map from each key to its position, or to -1 if the key is repeated.
export function indexUnique(keys) {
  const positions = new Map();
  keys.forEach((key, position) => positions.set(key, positions.has(key) ? -1 : position));
  return positions;
}
