// Entry point of the wallet pages. A button or form with `data-action` runs that action, with its other data attributes
// and its fields as options. Handlers are on the document, because live updates replace parts of the page.
import { followSession, hasStorage, isJoinLink } from "../pages/static/session.js";
import { downloadBackup, findAccount, listLinkAccounts, listSignedOutAccounts, restoreAccount, setVisitor, signInAgain, signOut } from "./account.js";
import { connect, connectWithKey, explain, reconnect, shorten } from "./chain.js";
import { create, runInDialog } from "./dialog.js";
import { enter, register } from "./entering.js";
import { openJoinLink } from "./join_links.js";
import * as owner from "./owner.js";
import { askForPayee } from "./payee.js";
import { fetchStakeCredit, withdraw } from "./payments.js";
import { showPrivateNotes } from "./private_notes.js";
import { Relayer, setName, withdrawForFree } from "./relayer.js";
import * as submissions from "./submissions.js";
import { UploadForm } from "./upload_form.js";

export { computeCid, validateModelFile, validateParameters, validateStateDict } from "./parameters.js"; // for tests
export { convertStateDict } from "./state_dicts.js"; // for tests

const ACTIONS = {
  connect: async () => undefined,
  open_account: async ({ wallet }) => location.assign(accountUrl(wallet)),
  enter,
  register,
  withdraw,
  withdraw_for_free: withdrawForFree,
  set_name: setName,
  set_payee: askForPayee,
  reveal: submissions.finishSubmission,
  offer: submissions.finishSubmission,
  publish_key: submissions.publishKey,
  cancel: submissions.finishSubmission,
  upload: submissions.uploadAgain,
  forfeit: submissions.forfeit,
  extend: submissions.extend,
  expire: submissions.expire,
  release_reward: submissions.releaseReward,
  take_turn: submissions.takeTurn,
  settle: submissions.settle,
  refund: submissions.refund,
  top_up: owner.topUp,
  edit: owner.editMetadata,
  release_test_set: owner.releaseTestSet,
  close: owner.close,
  withdraw_escrow: owner.withdrawEscrow,
};
const ACCOUNT_ACTIONS = { backup: () => downloadBackup(findAccount()), restore: restoreAccount, sign_out: signOut };
const SIGNED_ACTIONS = ["set_name", "set_payee", "withdraw_for_free"]; // they send no transaction, so they need no wallet

const find = (id) => document.getElementById(id);
const page = find("wallet-dialog").dataset;
const network = JSON.parse(page.network);
const providers = new Map(); // by name, as EIP-6963 announces them
const uploadForm = find("upload") && new UploadForm(find("upload"), network, showBrowserAccount);
let provider;
let shownAddress;
let latestLink;

function run(element, title, fields = {}) {
  const { action, ...options } = element.dataset;
  return runInDialog(title, async (dialog) => {
    const key = SIGNED_ACTIONS.includes(action) && findPageKey();
    if (key) return ACTIONS[action]({ wallet: connectWithKey(key, network), dialog }, options);
    provider ??= await chooseProvider(dialog);
    const wallet = await connect(provider, network); // each time: the account or chain may have changed
    showAccount(wallet);
    if (page.account && page.account !== wallet.account.toLowerCase()) {
      throw new Error(`This needs account ${shorten(page.account)}, but your wallet uses ${shorten(wallet.account)}.`);
    }
    await showStakeCredit(wallet);
    const result = await ACTIONS[action]({ wallet, dialog }, { ...options, ...fields });
    if (action === "withdraw") await showStakeCredit(wallet);
    if (action === "top_up") element.reset();
    return result;
  });
}

// Return the key of the account that this page is about, if the browser holds it.
function findPageKey() {
  return hasStorage() && [findAccount(), ...listLinkAccounts()].find((one) => one?.address === page.account)?.key;
}

function chooseProvider(dialog) {
  if (providers.size > 1) return dialog.choose("Choose a wallet.", [...providers]);
  const [only = window.ethereum] = providers.values(); // the browsers in many mobile wallets predate EIP-6963
  if (!only) throw new Error("No wallet was found in this browser. Install one, or use the command line.");
  return only;
}

// Show the account of a wallet that this site was connected to before.
async function restoreConnection() {
  const [only = window.ethereum] = providers.values();
  const wallet = only && providers.size < 2 && (await reconnect(only, network));
  if (!wallet) return;
  showAccount(wallet);
  if (page.account === wallet.account.toLowerCase()) await showStakeCredit(wallet);
}

function showAccount(wallet) {
  const link = find("wallet-account");
  Object.assign(link, { hidden: false, href: accountUrl(wallet), textContent: `Connected: ${shorten(wallet.account)}` });
  find("wallet-connect").hidden = true;
  if (hasStorage() && !findAccount()) setVisitor(wallet.account.toLowerCase());
}

// Show the account whose secret this browser holds.
function showBrowserAccount() {
  const [section, { address, joinCode, name } = {}] = [find("browser-account"), findAccount()];
  if (address !== shownAddress && find("joined")?.matches(".callout")) find("joined").replaceChildren(); // it spoke to somebody else
  shownAddress = address;
  const classes = joinCode || location.pathname === "/account" ? listLinkAccounts() : [];
  const states = { linked: classes.length, unlinked: !joinCode, present: address && !joinCode, absent: !address && !classes.length };
  for (const part of document.querySelectorAll("[data-if]")) part.hidden = !states[part.dataset.if];
  const link = (one) => create("a", `My submissions in class ${one.projectId}`, { className: "button", href: `/projects/${one.projectId}/entries/${one.address}` });
  find("classes").replaceChildren(...(joinCode ? [] : classes.map(link)));
  if (states.present) {
    Object.assign(section.querySelector("a"), { href: `/accounts/${address}`, textContent: shorten(address) });
    setVisitor(address);
  }
  showSignedOutAccounts(joinCode ? [] : listSignedOutAccounts());
  uploadForm?.showAccount(address, name);
  if (find("winnings")) showWinnings(states.present && address);
}

function showOwnNotes() {
  const connectRelayers = () => {
    const session = { wallet: connectWithKey(findAccount().key, network), dialog: { say() {}, throwIfClosed() {} } };
    return network.relayerUrls.map((url) => Relayer.connect(session, url));
  };
  return showPrivateNotes(() => findAccount()?.address, connectRelayers);
}

// Copy an account's balances from its own page.
async function showWinnings(address) {
  const section = find("winnings");
  section.hidden = true;
  const response = address && (await fetch(`/accounts/${address}`).catch(() => {}));
  if (!response?.ok) return;
  const balances = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("balances");
  if (address !== shownAddress) return;
  section.firstElementChild.replaceChildren(...balances.children);
  section.querySelector("a").href = `/accounts/${address}`;
  section.hidden = false;
}

function showSignedOutAccounts(accounts) {
  const buttons = accounts.map((account) => {
    const onclick = () => {
      signInAgain(account);
      showBrowserAccount();
    };
    return create("button", `Sign in as ${shorten(account.address)}`, { className: "small", onclick });
  });
  find("signed-out").querySelector(".buttons").replaceChildren(...buttons);
  find("signed-out").hidden = !accounts.length;
}

async function followJoinLink() {
  const link = location.href;
  if (!isJoinLink(link)) return;
  latestLink = link;
  history.replaceState(null, "", location.pathname); // a student may share the page's address, or the screen
  const show = (className, textContent) => Object.assign(find("joined"), { className, textContent });
  show("busy", "Checking your join link…");
  const error = await openJoinLink(link, network).catch((error) => error);
  if (link !== latestLink) return;
  if (hasStorage()) showBrowserAccount();
  if (error) show("callout bad", explain(error));
  else show("callout good", "Your join link has signed you in. Keep it to yourself, and open it again on any device.");
}

async function showStakeCredit(wallet) {
  const section = find("stake-credit");
  if (!section) return;
  const { token, amount } = await fetchStakeCredit(wallet);
  section.querySelector("strong").textContent = (await wallet.fetchCurrency(token)).format(amount);
  section.querySelector("button").dataset.token = token;
  section.hidden = !amount;
}

function accountUrl({ account }) {
  return `/accounts/${account.toLowerCase()}`;
}

document.addEventListener("click", ({ target }) => {
  const button = target.closest("button[data-action]");
  if (button) run(button, button.textContent);
  const { accountAction } = target.dataset;
  if (accountAction) find("joined")?.replaceChildren();
  if (accountAction) runInDialog(target.textContent, ACCOUNT_ACTIONS[accountAction]).then(showBrowserAccount);
});
document.addEventListener("submit", (event) => {
  if (!event.target.dataset.action) return;
  event.preventDefault();
  run(event.target, event.target.querySelector("button.main").textContent, Object.fromEntries(new FormData(event.target)));
});
addEventListener("eip6963:announceProvider", ({ detail }) => providers.set(detail.info.name, detail.provider));
dispatchEvent(new Event("eip6963:requestProvider"));
if (find("wallet")) restoreConnection().catch(() => {}); // the user can still connect by hand, and then sees the error
if (find("holder") && findPageKey()) {
  [find("holder").parentNode.open, find("wallet").hidden] = [true, true];
  find("main").classList.add("browser-key");
}
if (find("joined")) {
  addEventListener("hashchange", followJoinLink);
  followJoinLink();
}
if (find("browser-account")) followSession(showBrowserAccount);
if (hasStorage()) {
  followSession(showOwnNotes);
  addEventListener("content", showOwnNotes);
}
