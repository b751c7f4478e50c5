// The account of a visitor without a wallet. Its secret is in this browser's storage, and in a backup file.
import { generatePrivateKey, privateKeyToAddress } from "viem/accounts";

import { shorten } from "./chain.js";
import { formatSecret, parseSecret } from "./secrets.js";
import { download, openStorage } from "./tickets.js";

const SECRET = "account-secret";
const BACKUP = "zarathustra-secret.txt";

// Return the stored account's `key` and `address`, or undefined.
export function findAccount() {
  const secret = openStorage().getItem(SECRET);
  return secret ? describe(parseSecret(secret)) : undefined;
}

export function findOrCreateAccount() {
  return findAccount() ?? store(generatePrivateKey());
}

export function downloadBackup() {
  const { key, address } = findAccount();
  const lines = [
    `# The secret of the Zarathustra account ${address} at ${location.origin}`,
    "# Anybody who has it can enter in your name and redirect your prizes. Share it only with your team.",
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
