// Unpacks a file that is compressed with gzip, is alone in a ZIP archive, or is a sheet of an Excel workbook.
import { convertWorkbook } from "./workbooks.js";

const [GZIP, ZIP, ZIP_MEMBER, ZIP_END] = [0x8b1f, 0x04034b50, 0x02014b50, 0x06054b50];
const NO_DATA = /\/$|(^|\/)\.[^/]*$/; // folders, and the hidden files that macOS adds
const DAMAGED = "the archive is damaged, encrypted or of an unusual kind: submit the CSV file itself";

// Return any other file as it is. Of a workbook's sheets, the one with the column `needed` is read.
export async function unpack(content, maxBytes, needed = "") {
  const view = new DataView(content.buffer, content.byteOffset, content.length);
  if (content.length < 4) return content;
  if (view.getUint16(0, true) === GZIP) return inflate(content, "gzip", maxBytes);
  if (view.getUint32(0, true) !== ZIP) return content;
  let members;
  try {
    members = [...listMembers(content, view)].filter(({ name }) => !NO_DATA.test(name));
  } catch {
    throw new Error(DAMAGED);
  }
  const extract = ({ data, isCompressed }) => (isCompressed ? inflate(data, "deflate-raw", maxBytes) : data);
  if (members.some(({ name }) => name === "xl/workbook.xml")) {
    const read = async (path) => {
      const member = members.find(({ name }) => name === path);
      return member ? new TextDecoder().decode(await extract(member)) : "";
    };
    return new TextEncoder().encode(await convertWorkbook(read, needed));
  }
  if (members.some(({ name }) => name.endsWith(".xml"))) return content; // another office format, which the CSV reader explains
  if (members.length !== 1) throw new Error(`the archive has ${members.length} files: put only your predictions into it`);
  return extract(members[0]);
}

// Read the central directory, because a member's own header may lack its size. An offset outside the file throws.
function* listMembers(content, view) {
  const [u16, u32] = [(at) => view.getUint16(at, true), (at) => view.getUint32(at, true)];
  let end = content.length - 22;
  while (u32(end) !== ZIP_END) end--;
  for (let at = u32(end + 16); u32(at) === ZIP_MEMBER; at += 46 + u16(at + 28) + u16(at + 30) + u16(at + 32)) {
    const header = u32(at + 42);
    const start = header + 30 + u16(header + 26) + u16(header + 28);
    const name = new TextDecoder().decode(content.subarray(at + 46, at + 46 + u16(at + 28)));
    yield { name, data: content.subarray(start, start + u32(at + 20)), isCompressed: u16(at + 10) !== 0 };
  }
}

async function inflate(data, format, maxBytes) {
  const [reader, chunks] = [new Blob([data]).stream().pipeThrough(new DecompressionStream(format)).getReader(), []];
  for (let size = 0; size <= maxBytes; size += chunks.at(-1).length) {
    const { done, value } = await reader.read().catch(() => Promise.reject(new Error(DAMAGED)));
    if (done) return new Uint8Array(await new Blob(chunks).arrayBuffer());
    chunks.push(value);
  }
  throw new Error(`the unpacked file is larger than ${maxBytes >> 20} MiB: round its numbers`);
}
