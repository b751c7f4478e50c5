// The account of a visitor without a wallet. Its secret is in this browser's storage, and in a backup file.
// A join link is a further account, for its class only, and opening one never deletes a secret.
import { generatePrivateKey, privateKeyToAddress } from "viem/accounts";

import * as session from "../pages/static/session.js";
import { shorten } from "./chain.js";
import { readText } from "./decoding.js";
import { formatSecret, parseJoinCode, parseSecret } from "./secrets.js";
import { download, openStorage } from "./tickets.js";

const [, PROJECT] = /^\/projects\/(\d+)/.exec(location.pathname) ?? [];
const BACKUP = "zarathustra-secret.txt";

// Return the `key` and `address` of the account for this page, or undefined. A link's also has `joinCode`, `projectId` and `name`.
export function findAccount() {
  openStorage(); // explains why there is none
  const secret = session.findSecret();
  return listLinkAccounts().find(({ projectId }) => projectId === Number(PROJECT)) ?? (secret ? describe(parseSecret(secret)) : undefined);
}

export function listLinkAccounts() {
  return session.listLinks().map((link) => ({ ...link, ...describe(parseJoinCode(link.joinCode).key) }));
}

export function listSignedOutAccounts() {
  return session.listSignedOutSecrets().map((secret) => describe(parseSecret(secret)));
}

export function storeLink(joinCode, name) {
  const { key, projectId } = parseJoinCode(joinCode);
  if (projectId !== Number(PROJECT)) throw new Error(`This join link is for competition ${projectId}, not ${PROJECT}.`);
  session.signInWithLink({ projectId, joinCode, name, address: describe(key).address });
  return { key, projectId };
}

export function signInAgain({ key }) {
  session.signEverybodyOut();
  store(key);
}

export function findOrCreateAccount() {
  return findAccount() ?? store(generatePrivateKey());
}

// Tell pages/static/portal.js whose rows to highlight, except in the class of a join link.
export function setVisitor(address) {
  openStorage().setItem("visitor", address);
  dispatchEvent(new Event("visitor"));
}

export function downloadBackup({ key, address }) {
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
  const account = findAccount(); // another tab may change it while the dialog is open
  const text = `This browser will forget the account ${shorten(account.address)}. Only its backup can restore it.`;
  while (await dialog.choose(text, [["Download the backup", true], ["I have the backup", false]])) downloadBackup(account);
  session.deleteSecret(formatSecret(account.key));
  setVisitor("");
}

function store(key) {
  session.signInWithSecret(formatSecret(key));
  return findAccount();
}

function describe(key) {
  return { key, address: privateKeyToAddress(key).toLowerCase() };
}
