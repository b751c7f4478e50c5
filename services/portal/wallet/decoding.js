// Decodes users' text files as zarathustra/core/decoding.py does, except that browsers have no UTF-32.

/**
 * Return a file's text without its BOM, or throw an error that names the line and ends with `advice`.
 * @param {Uint8Array} content
 * @param {string} advice
 */
export function decodeUnicode(content, advice) {
  const encoding = detectEncoding(content);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(content);
  } catch {
    const [before = ""] = decodeLeniently(content).split("\ufffd", 1);
    const line = before.split(/\r\n?|\n/).length;
    throw new Error(`line ${line} is not valid ${encoding.replace(/[BL]E/, "")}: save the file as UTF-8. ${advice}`);
  }
}

/**
 * Return a file's text with U+FFFD for invalid bytes. Use this to search a text, and never for a table's cells.
 * @param {Uint8Array} content
 */
export function decodeLeniently(content) {
  return new TextDecoder(detectEncoding(content)).decode(content);
}

/**
 * Read a small file whose content is validated anyway, such as a backup or a ticket. PowerShell saves them as UTF-16.
 * @param {Blob} file
 */
export async function readText(file) {
  return decodeLeniently(new Uint8Array(await file.slice(0, 1 << 16).arrayBuffer()));
}

/** @param {Uint8Array} content */
function detectEncoding([first, second]) {
  if ((first === 0xfe && second === 0xff) || first === 0) return "UTF-16BE";
  return (first === 0xff && second === 0xfe) || second === 0 ? "UTF-16LE" : "UTF-8";
}
