// The account of a visitor without a wallet. Its secret is in this browser's storage, and in a backup file.
// A join link is a further account, for its class only, so opening one never displaces a secret.
import { generatePrivateKey, privateKeyToAddress } from "viem/accounts";

import { shorten } from "./chain.js";
import { formatSecret, parseJoinCode, parseSecret } from "./secrets.js";
import { download, openStorage } from "./tickets.js";

const SECRET = "account-secret";
const LINK = "join-link-";
const [, PROJECT] = /^\/projects\/(\d+)/.exec(location.pathname) ?? [];
const BACKUP = "zarathustra-secret.txt";

// Return the `key` and `address` of the account for this page, or undefined. A link's also has `joinCode` and `projectId`.
export function findAccount() {
  return listLinkAccounts().find(({ projectId }) => projectId === Number(PROJECT)) ?? findOwnAccount();
}

export function findOwnAccount() {
  const secret = openStorage().getItem(SECRET);
  return secret ? describe(parseSecret(secret)) : undefined;
}

export function listLinkAccounts() {
  const codes = Object.entries(openStorage()).filter(([name]) => name.startsWith(LINK));
  return codes.map(([, joinCode]) => {
    const { key, projectId } = parseJoinCode(joinCode);
    return { ...describe(key), joinCode, projectId };
  });
}

export function storeLink(joinCode) {
  const { key, projectId } = parseJoinCode(joinCode);
  if (projectId !== Number(PROJECT)) throw new Error(`This join link is for competition ${projectId}, not ${PROJECT}.`);
  openStorage().setItem(LINK + PROJECT, joinCode);
  setVisitor(describe(key).address, PROJECT);
  return findAccount();
}

export function forgetLink(project = PROJECT) {
  openStorage().removeItem(LINK + project);
  setVisitor("", project);
}

export function findOrCreateAccount() {
  return findAccount() ?? store(generatePrivateKey());
}

// Tell pages/static/portal.js whose rows to highlight, in one project or by default.
export function setVisitor(address, project = "") {
  openStorage().setItem(`visitor${project}`, address);
  dispatchEvent(new Event("visitor"));
}

export function downloadBackup() {
  const { key, address } = findAccount();
  const lines = [
    `# The secret of the Zarathustra account ${address} at ${location.origin}`,
    "# Anybody who has it can enter in your name and take what you win. Share it only with your team.",
    formatSecret(key),
  ];
  download(BACKUP, `${lines.join("\n")}\n`);
}

export async function restoreAccount(dialog) {
  const read = (text) => describe(parseSecret(text));
  const hasFile = await dialog.choose("Your secret stays in this browser.", [["Choose the backup file", true], ["Paste the secret", false]]);
  const { key, address } = hasFile
    ? await dialog.askForFile("Backup file", { text: `Look for ${BACKUP}.`, accept: ".txt" }, async (file) => read(await readText(file)))
    : await dialog.askForText("Secret", { text: "", value: "", button: "Restore" }, read);
  if (findAccount() && findAccount().key !== key) await signOut(dialog);
  store(key);
  return { text: `This browser now uses the account ${shorten(address)}.` };
}

// The browser may have the only copy, so the secret is removed only after the user confirms that it has a backup.
export async function signOut(dialog) {
  const text = `This browser will forget the account ${shorten(findAccount().address)}. Only its backup can restore it.`;
  while (await dialog.choose(text, [["Download the backup", true], ["I have the backup", false]])) downloadBackup();
  openStorage().removeItem(SECRET);
  setVisitor("");
}

// On a shared computer, nobody should stay signed in to another class either.
export function signOutOfClasses() {
  for (const { projectId } of listLinkAccounts()) forgetLink(projectId);
  return { text: "You are signed out. Your join link signs you in again." };
}

// PowerShell saves a command's output as UTF-16.
async function readText(file) {
  return (await file.slice(0, 1 << 16).text()).replaceAll("\0", "");
}

function store(key) {
  openStorage().setItem(SECRET, formatSecret(key));
  return findAccount();
}

function describe(key) {
  return { key, address: privateKeyToAddress(key).toLowerCase() };
}
