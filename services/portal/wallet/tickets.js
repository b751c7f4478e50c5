// Tickets in the format that `zarathustra submission resume` reads (zarathustra/sdk/submissions/tickets.py).
// A model cannot be revealed without its ticket's salt, so a ticket is both stored in the browser and downloaded
// before anything is paid. Here, an "entry" is a ticket together with its commitment.
import { concat, isHex, keccak256, pad, toHex } from "viem";

import { readText } from "./decoding.js";

const FORMAT = "ticket/1";
export const SEALED_FORMAT = "ticket/2";
const SALT_BYTES = 32;
const COMMITMENT_TYPE =
  "Commitment(uint256 chainId,address modelSubmission,uint256 projectId,address contributor,string parametersCid,bytes32 salt)";

// Return the stored entry for this model or its sealed file, or undefined.
export function findEntry(wallet, project, cid) {
  return listEntries(wallet, project).find(({ ticket }) => [ticket.parameters_cid, ticket.model_cid].includes(cid));
}

function listEntries({ account, chainId }, project) {
  const prefix = `${chainId}-${project.id}-`;
  return Object.entries(openStorage())
    .filter(([name]) => name.startsWith(prefix))
    .map(([name, text]) => ({ ticket: JSON.parse(text), commitment: `0x${name.slice(prefix.length, -".json".length)}` }))
    .filter(({ ticket }) => belongsTo(ticket, account, project));
}

// Return a new entry with a random salt, and any fields of a `seal`. Throw if the browser does not store it.
export async function createEntry(wallet, project, cid, seal = {}) {
  const salt = toHex(crypto.getRandomValues(new Uint8Array(SALT_BYTES)));
  const ticket = { ...buildTicket(wallet, project, cid, salt), ...seal, drawn_at: Number(await wallet.fetchHead()) };
  return storeEntry(buildEntry(ticket));
}

export function storeEntry(entry) {
  const [name, { ticket }] = [nameFile(entry), entry];
  openStorage().setItem(name, encode(ticket));
  if (openStorage().getItem(name) !== encode(ticket)) throw new Error("This browser did not store the ticket.");
  return entry;
}

export function buildTicket(wallet, project, cid, salt) {
  return {
    format: FORMAT,
    chain_id: wallet.chainId,
    market: project.market.address.toLowerCase(),
    contributor: wallet.account.toLowerCase(),
    project_id: Number(project.id),
    parameters_cid: cid,
    salt,
  };
}

// The commitment is computed here, because asking the contract would show the CID and the salt to an RPC provider.
export function buildEntry(ticket) {
  const [type, cid] = [COMMITMENT_TYPE, ticket.parameters_cid].map((text) => keccak256(toHex(text)));
  const words = [type, toHex(ticket.chain_id), ticket.market, toHex(ticket.project_id), ticket.contributor, cid, ticket.salt];
  return { ticket, commitment: keccak256(concat(words.map((word) => pad(word)))) };
}

export function forgetEntry(entry) {
  openStorage().removeItem(nameFile(entry));
}

// Return the ticket of a commitment, from the browser's storage or else from a file that the user chooses.
export async function requireTicket({ wallet, dialog }, project, commitment) {
  const name = nameFile({ ticket: { chain_id: wallet.chainId, project_id: project.id }, commitment });
  const read = async (text) => {
    const ticket = parseTicket(text);
    const isRight = belongsTo(ticket, wallet.account, project) && buildEntry(ticket).commitment === commitment;
    if (!isRight) throw new Error("This ticket belongs to a different submission.");
    return ticket;
  };
  try {
    return await read(openStorage().getItem(name));
  } catch {
    const text = `This browser does not have the ticket. Look for ${name} in your downloads, or in ~/.config/zarathustra/tickets.`;
    return dialog.askForFile("Ticket file", { text, accept: ".json" }, async (file) => read(await readText(file)));
  }
}

// Return the key of a sealed model for which `isRight` holds, from a stored ticket or else from one that the user chooses.
export async function requireModelKey({ wallet, dialog }, project, isRight) {
  const holdsKey = (ticket) => ticket.key && isRight(ticket.key);
  const stored = listEntries(wallet, project).find(({ ticket }) => holdsKey(ticket));
  if (stored) return stored.ticket.key;
  const text = "This browser does not have the ticket, which holds the key. Look for it in your downloads.";
  return dialog.askForFile("Ticket file", { text, accept: ".json" }, async (file) => {
    const ticket = parseTicket(await readText(file));
    if (!holdsKey(ticket)) throw new Error("This ticket belongs to a different submission.");
    return ticket.key;
  });
}

// Download the ticket, and optionally the model, under the names that the command line looks for.
export function downloadEntry(entry, model) {
  download(nameFile(entry), encode(entry.ticket));
  if (model) download(nameFile(entry, "safetensors"), model);
}

function nameFile({ ticket, commitment }, extension = "json") {
  return `${ticket.chain_id}-${ticket.project_id}-${commitment.slice(2)}.${extension}`;
}

export function download(name, content) {
  const href = URL.createObjectURL(new Blob([content], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
}

function parseTicket(text) {
  try {
    const ticket = JSON.parse(text);
    if ([FORMAT, SEALED_FORMAT].includes(ticket.format) && isHex(ticket.salt) && ticket.salt.length === 2 + 2 * SALT_BYTES) return ticket;
  } catch {
    // reported below
  }
  throw new Error("This file is not a ticket.");
}

function belongsTo(ticket, account, project) {
  return ticket.contributor === account.toLowerCase() && ticket.market === project.market.address.toLowerCase();
}

// A browser that blocks site data throws on any access to `localStorage`.
export function openStorage() {
  try {
    return localStorage;
  } catch {
    throw new Error("This browser blocks site data, so it cannot store your account or ticket. Allow site data for this page.");
  }
}

function encode(ticket) {
  return `${JSON.stringify(ticket, null, 2)}\n`;
}
