// The form that takes a CSV file of predictions without a wallet (templates/competition/upload.html).
import { isJoinLink } from "../pages/static/session.js";
import { findAccount, findOrCreateAccount } from "./account.js";
import { unpack } from "./archives.js";
import { connectWithKey, explain, shorten } from "./chain.js";
import { create, runInDialog } from "./dialog.js";
import { enterForFree, needsResending, pickEntry, resendEntry } from "./free_entry.js";
import { openJoinLink } from "./join_links.js";
import { connectRelayers } from "./leaving.js";
import { encodeLookup } from "./lookup.js";
import { changePayee, describeWalletsInForce, fetchWalletsInForce, parsePayee } from "./payee.js";
import { IdIndex, readPredictions } from "./predictions.js";
import { NOT_INVITED } from "./registrar.js";
import { fetchJson } from "./requests.js";
import { containsSecret } from "./secrets.js";
import { formatCount, formatPublicScore, TRY_COMMAND_LINE } from "./texts.js";
import { openStorage } from "./tickets.js";
import { readBytes } from "./uploads.js";

const MAX_FILE_MIB = 200; // a tab needs about ten times as much memory
const MAX_NOTE = 200;
const REFRESH_MS = 5_000;
const NOT_SCORED = "This entry does not count, because it could not be scored. Your earlier entries still count. Submit it again later, or pick it.";
const SWITCHED = "Somebody has signed in or out in another tab, so nothing was submitted. Check who is signed in, and choose the file again.";
const BUSY = "The file that you dropped meanwhile was not taken. Drop it again when this has finished.";
const INTERRUPTED = "Your last submission or pick was not finished when this page opened, so it may not count. Please repeat it.";
const NOT_COUNTED =
  "This entry does not count: an earlier one has the best public score or is your pick, and still counts. To use this one instead, pick it.";

const find = (id) => document.getElementById(id);
const prevent = (event) => event.preventDefault();

export class UploadForm {
  #hasShownAccount = false;
  #loading;
  #payeeRequest; // the latest
  #shownEntries;
  #running; // the status of the action in progress

  constructor(form, network, onNewAccount) {
    Object.assign(this, { form, network, onNewAccount, path: `/projects/${form.dataset.project}` });
    const preload = () => this.#load().catch(() => {}); // a submission tries again, and shows the error
    form.addEventListener("focusin", preload);
    form.addEventListener("submit", (event) => {
      event.preventDefault();
      this.#submit();
    });
    find("save-payee")?.addEventListener("click", () => this.#run((status) => this.#savePayee(status)));
    find("own-entries").addEventListener("click", ({ target: { dataset } }) => {
      if (dataset.pick) this.#run((status) => this.#pick(dataset.pick, !dataset.isPicked, status));
    });
    document.addEventListener("dragover", prevent);
    document.addEventListener("drop", (event) => {
      if (!event.dataTransfer.files.length || event.target.closest("dialog")) return;
      event.preventDefault();
      if (this.#running) return this.#running.warn(BUSY);
      form.elements.predictions.files = event.dataTransfer.files;
      form.elements.predictions.focus();
    });
    addEventListener("focus", () => this.#showPayee()); // another device may have changed it
    setInterval(() => document.hidden || this.#showEntries(), REFRESH_MS);
  }

  // Show an account's name, wallet and entries, and nothing of the previous account.
  showAccount(address, name) {
    const unnamed = address ? `Submit predictions as ${shorten(address)}` : "Submit predictions";
    this.form.querySelector("button.main").textContent = name ? `Submit as ${name}` : unnamed;
    const [isFirst, isNewAccount] = [!this.#hasShownAccount, this.#running && !this.address];
    this.#hasShownAccount = true;
    if (address === this.address) return;
    if (!isFirst && !isNewAccount) {
      this.form.reset();
      find("upload-status").hidden = find("own-entries").hidden = true;
      if (find("resend")) find("resend").hidden = true;
    }
    this.#shownEntries = undefined;
    this.address = address;
    find("payee-in-force")?.replaceChildren();
    this.#showPayee();
    if (!this.#running && !this.form.dataset.isReleased && openStorage().getItem(`unfinished-${address}${this.path}`)) {
      new Status(this.form.dataset).finish("warn", INTERRUPTED);
    }
    this.#showEntries();
  }

  #submit() {
    const { form } = this;
    const fields = Object.fromEntries(new FormData(form));
    if (form.dataset.isReleased) return this.#run((status) => this.#resend(fields.predictions, status));
    return this.#run(async (status) => {
      const result = await this.#enter(fields, status);
      for (const name of ["predictions", "note", "joinCode", "payee"]) if (form.elements[name]) form.elements[name].value = "";
      form.elements.isPicked.checked = false;
      return result;
    });
  }

  async #savePayee(status) {
    const [field, account] = [this.form.elements.payee, findAccount()];
    if (account?.address !== this.address) throw new Error(SWITCHED);
    if (!account) throw new Error("Submit an entry first. The wallet is saved with it.");
    const payee = this.#parsePayee(field.value.trim(), status);
    const text = await changePayee({ wallet: connectWithKey(account.key, this.network), dialog: status }, this.#rule.project, payee);
    field.value = "";
    return ["good", text];
  }

  async #resend(file, status) {
    const { key } = findAccount() ?? {};
    if (!key) throw new Error("This browser has no account. Open your join link, or restore the account that you entered with.");
    await resendEntry({ wallet: connectWithKey(key, this.network), dialog: status }, key, await this.#convert(file, status, () => {}), this.#rule);
    return ["good", "A relayer has this entry. Check in a few minutes that your list shows its score on the test set."];
  }

  async #pick(commitment, isPicked, status) {
    const { key, address, joinCode = this.form.elements.joinCode?.value } = findOrCreateAccount();
    const session = { wallet: connectWithKey(key, this.network), dialog: status };
    const counts = await this.#track(address, () => pickEntry(session, commitment, isPicked, { ...this.#rule, joinCode }));
    const state = !counts ? "does not count" : `counts, ${isPicked ? "whatever you submit later" : "until a later one replaces it"}`;
    return [counts ? "good" : "warn", `That entry ${state}. The list shows this within a minute.`];
  }

  // Leave a mark until some work has succeeded, so that a visitor who closes the page meanwhile is told on coming back.
  async #track(address, work) {
    const mark = `unfinished-${address}${this.path}`;
    openStorage().setItem(mark, "yes");
    const result = await work();
    openStorage().removeItem(mark);
    return result;
  }

  get #rule() {
    const { project, slots, countsBest } = this.form.dataset;
    return { project, slots: Number(slots), countsBest: Boolean(countsBest) };
  }

  // Run one action at a time, and show the tone and text that it returns.
  async #run(action) {
    if (this.#running) return;
    const status = (this.#running = new Status(this.form.dataset));
    this.#updateControls();
    addEventListener("beforeunload", prevent);
    try {
      status.finish(...(await action(status)));
    } catch (error) {
      status.finish("bad", explain(error));
    }
    removeEventListener("beforeunload", prevent);
    find("payee-in-force")?.replaceChildren(); // the action may have changed the wallet
    this.#running = undefined;
    dispatchEvent(new Event("content")); // a student's note can change while the list stays the same
    this.#updateControls();
    this.#showEntries();
    this.#showPayee();
  }

  // The field stays empty: a wallet that it remembered could replace a later one from another device.
  async #showPayee() {
    const [line, { address }] = [find("payee-in-force"), this];
    if (!line || !address || this.#running) return;
    const fetchText = async () => {
      const wallet = connectWithKey(findAccount().key, this.network);
      const project = await wallet.fetchProject(this.#rule.project);
      const relayers = await connectRelayers({ wallet, dialog: { say() {} } }, project);
      return describeWalletsInForce(await fetchWalletsInForce(wallet, relayers, project));
    };
    const request = (this.#payeeRequest = fetchText().catch(() => ""));
    const text = await request;
    if (request === this.#payeeRequest && address === this.address) line.textContent = text && `${text} Leave the field empty to keep that.`;
  }

  // A click during an action would be lost, so nothing may look as if it could be clicked.
  #updateControls() {
    const controls = [this.form.querySelector("fieldset"), ...find("own-entries").querySelectorAll("[data-pick]")];
    for (const control of controls) control.disabled = Boolean(this.#running);
  }

  async #enter(fields, status) {
    if (containsSecret(fields.note + fields.predictions.name)) throw new Error("The note contains an account secret, which others could read. Nothing was submitted.");
    const named = fields.payee && this.#parsePayee(fields.payee.trim(), status);
    const shown = this.address;
    const doubts = [];
    const files = await this.#convert(fields.predictions, status, (text) => doubts.push(text));
    if (doubts.length) await status.choose(doubts.join(" "), [["Submit anyway", true]]);
    const { key, address, joinCode = fields.joinCode?.split(/#|%23/).at(-1).split("&")[0] } = await this.#signIn(shown, fields.joinCode);
    const hasPrize = "payee" in fields;
    const defaultPayee = hasPrize && this.form.dataset.paysAccount ? address : undefined;
    const { releaseKey } = this.form.dataset;
    const [name, note] = [fields.name ?? "", fields.note].map((text) => text.replace(/\s+/g, " ").trim());
    // Submitting a file again must not erase its note.
    const getNote = (commitment) => (!note && document.querySelector(`[data-note-of="${commitment}"]`)?.textContent) || addFileName(note, fields.predictions);
    const options = { ...this.#rule, isPicked: Boolean(fields.isPicked), releaseKey, payee: named, defaultPayee, name, getNote, joinCode };
    const session = { wallet: connectWithKey(key, this.network), dialog: status };
    const { counts, inForce, checkMinutes, needsScore } = await this.#track(address, () => enterForFree(session, key, files, options));
    if (!counts) return ["warn", needsScore ? NOT_SCORED : NOT_COUNTED];
    return ["good", describeResult(hasPrize ? inForce : undefined, address, this.network.hasReorgs && checkMinutes)];
  }

  // Return the account that submits: the one that the button has `shown`, a pasted link's, or a new one.
  async #signIn(shown, joinCode = "") {
    if (findAccount()?.address !== shown) {
      this.onNewAccount();
      find("upload-status").hidden = false;
      throw new Error(SWITCHED);
    }
    if (this.#rule.slots && !shown && !joinCode.trim()) throw new Error(NOT_INVITED);
    if (this.form.dataset.isClass && isJoinLink(joinCode)) {
      await openJoinLink(joinCode, this.network).finally(() => (find("upload-status").hidden = false));
    }
    const account = findOrCreateAccount();
    this.onNewAccount();
    return account;
  }

  #parsePayee(text, status) {
    const payee = parsePayee(text, this.network);
    if (text !== payee) status.warn("An address in lower case has no checksum, so compare it with your wallet's. To correct it, save it again.");
    return payee;
  }

  async #convert(file, status, report) {
    if (file.size > MAX_FILE_MIB << 20) throw new Error(`The file is larger than ${MAX_FILE_MIB} MiB. Round its numbers, ${TRY_COMMAND_LINE}.`);
    const { template, index } = await this.#load();
    const content = await readBytes(file).catch(() => {
      throw new Error(`${file.name} has changed or moved. Choose it again.`);
    });
    try {
      return encodeLookup(template, readPredictions(await unpack(content, MAX_FILE_MIB << 20, template.idColumns[0]), template, index, (text) => status.warn(text), report));
    } catch (error) {
      this.form.elements.predictions.value = ""; // a browser cannot read the corrected file until it is chosen again
      throw new Error(`${file.name}: ${error.message}\nThis competition takes a table with ${template.columns}. Nothing was submitted.`);
    }
  }

  #load() {
    const load = async () => {
      const requests = [fetchJson(`${this.path}/entry-template.json`), fetch(`${this.path}/files/sample_submission.csv`)];
      const [template, sample] = await Promise.all(requests);
      if (!sample.ok) throw new Error("The sample submission is unavailable. Try again in a minute.");
      return { template, index: new IdIndex(await sample.text(), template) };
    };
    return (this.#loading ??= load().catch((error) => {
      this.#loading = undefined;
      throw error;
    }));
  }

  async #showEntries() {
    const { address } = this;
    const response = address && (await fetch(`${this.path}/entries/${address}`).catch(() => {}));
    if (!response?.ok) return;
    const section = new DOMParser().parseFromString(await response.text(), "text/html").getElementById("entries");
    if (address !== this.address) return;
    section.classList.add("mine");
    for (const button of section.querySelectorAll("[data-pick]")) button.hidden = false;
    if (section.innerHTML !== this.#shownEntries) {
      this.#shownEntries = section.innerHTML;
      find("own-entries").replaceChildren(section);
      this.#updateControls();
      dispatchEvent(new Event("content")); // for pages/static/portal.js
    }
    find("own-entries").hidden = false;
    if (find("resend")?.hidden && section.querySelector("[data-may-resend]")) await this.#offerResending(address);
  }

  // The list cannot tell an entry that was replaced from one that could not be decrypted, but the relayers can.
  async #offerResending(address) {
    const isNeeded = await needsResending(this.network.relayerUrls, this.#rule.project, address);
    if (isNeeded && address === this.address) find("resend").hidden = false;
  }
}

// The note carries the file's name to the entrant's other devices. A long note shortens the name.
function addFileName(note, { name }) {
  const letters = [...name.replace(/[\p{C}\p{Z}]+/gu, " ")].slice(0, Math.max(0, MAX_NOTE - note.length - 2));
  return [letters.join("").trim(), note].filter(Boolean).join(": ");
}

// A class has no wallets `inForce`.
function describeResult(inForce, account, checkMinutes) {
  const duties = [
    checkMinutes && `The deadline is near, so check in ${formatCount(checkMinutes, "minute")} that your entry still counts.`,
    inForce?.wallets.some((one) => one.toLowerCase() === account) && "The address is this browser's own account. Download its backup, or the prize is lost with the browser's data.",
    inForce?.wallets.length === 0 && "Unless you save a wallet, a prize goes to this browser's account. Download its backup, and collect the prize under Account.",
  ].filter(Boolean);
  const condition = inForce ? "one of the servers that have it is honest and keeps running" : "the server that has it keeps running";
  const opening = `Your entry counts${duties.length ? "" : `, and you do not have to come back, as long as ${condition}`}.`;
  return [opening, inForce && describeWalletsInForce(inForce), ...duties].filter(Boolean).join(" ");
}

// Shows one submission's progress and result. It stands in for the wallet's dialog, but cannot be closed halfway.
class Status {
  #warnings = new Set();

  constructor({ metric, factor, shuffled }) {
    Object.assign(this, { metric, factor: Number(factor), shuffled });
    for (const name of ["place", "score", "warnings"]) find(`upload-${name}`).replaceChildren();
    find("upload-status").hidden = false;
    this.say("Checking…");
    find("upload-status").scrollIntoView({ block: "center" });
  }

  throwIfClosed() {}

  choose(text, options) {
    return new Promise((resolve, reject) => {
      const ask = (dialog) => dialog.choose(text, options).then(resolve, () => reject(new Error("You cancelled, so nothing was submitted.")));
      runInDialog("Before you submit", ask);
    });
  }

  say(text) {
    Object.assign(find("upload-text"), { className: "busy", textContent: `${this.#reword(text)} Keep this page open.` });
  }

  startUpload() {
    this.say("Uploading…");
    return (_server, fraction) => this.say(`Uploading: ${Math.round(100 * fraction)}%.`);
  }

  warn(text) {
    const items = [...this.#warnings.add(this.#reword(text))].map((one) => create("p", one, { className: "callout warn" }));
    find("upload-warnings").replaceChildren(...items);
  }

  showPlace(placement) {
    find("upload-place").textContent = `Place ${formatCount(placement.place)} of ${formatCount(placement.entrants)}`;
    this.showScore(placement);
  }

  showScore({ score, best_score: best, step, best_step: bestStep, baseline, uploads_left: left, looks_shuffled: isShuffled }) {
    const facts = [
      `This entry: ${this.metric} ${this.#format(score, step)}`,
      best !== score && `Your best that counts: ${this.#format(best, bestStep)}`,
      baseline && `Baseline: ${this.#format(baseline.score, baseline.step)}`,
      `${formatCount(left, "upload")} left today`,
    ];
    find("upload-score").textContent = facts.filter(Boolean).join(" · ");
    if (isShuffled) this.warn(this.shuffled);
  }

  finish(tone, text) {
    Object.assign(find("upload-text"), { className: `callout ${tone}`, textContent: this.#reword(text) });
  }

  // This form calls a relayer a scoring server, which needs no explanation. Some of these messages are the relayer's own.
  #reword(text) {
    return text.replace(/(?<= )relayer/g, "scoring server");
  }

  #format(score, step = 0) {
    return formatPublicScore((this.factor * score) / 1e6, (this.factor * step) / 1e6);
  }
}
