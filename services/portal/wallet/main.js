// The page on which a contributor enters a model, finishes a submission, and takes out a credit. Every step first asks
// the chain what is done, so each can be repeated.
import { formatUnits, zeroAddress } from "viem";

import { connect, explain } from "./market.js";
import { computeCid, validateModelFile, validateParameters } from "./parameters.js";
import {
  downloadTicket,
  drawTicket,
  findTicket,
  forgetTicket,
  hasTickets,
  keepTicket,
  listTickets,
  nameTicket,
  parseTicket,
} from "./tickets.js";

const COMMITTED = 1;
const EVALUATING = 3;
const FINAL = 4;
const REVEAL = 1; // what the next submission needs, as the contract numbers it
const TURN_MS = 4_000;
const find = (id) => document.getElementById(id);
const page = find("take-part").dataset;
const projectId = Number(page.project);
const units = new Map([[zeroAddress, { symbol: "ETH", decimals: 18 }]]); // by token
let market;

async function start(provider) {
  say("Your wallet asks whether this page may see your address.");
  const nodes = page.nodes?.split(" ") ?? [];
  market = await connect(provider, { chainId: Number(page.chain), address: page.market, nodes });
  for (const event of ["accountsChanged", "chainChanged"]) provider.on?.(event, () => location.reload());
  await showCredit();
  const waiting = await findWaiting();
  show(waiting ? "reveal" : "choose");
  say(waiting ?? "Choose the model that you want to enter.");
  find("wallets").hidden = true;
  find("account").hidden = false;
  find("account").textContent = `Connected: ${market.account.slice(0, 8)}…${market.account.slice(-6)}`;
}

// Mark the step that the reader is at: connect, choose or reveal.
function show(step) {
  const steps = [...document.querySelectorAll(".steps > li")];
  const current = steps.findIndex(({ id }) => id === `step-${step}`);
  steps.forEach((one, place) => {
    one.className = place < current ? "done" : place === current ? "now" : "";
  });
}

// Return what to do for a model whose bond is paid and that is not shown yet: its time may run out. After a reload this
// is all that reminds of it.
async function findWaiting() {
  for (const { ticket, commitment } of listTickets(describePlace())) {
    const index = await market.findSubmission(ticket, commitment);
    if (index === undefined || (await fetchSubmission(index)).status !== COMMITTED) continue;
    const { text, until } = await describeTurn(index);
    return `Submission ${index} ${text}${until ? ` until block ${until}` : ""}: choose the same file.`;
  }
  return undefined;
}

// Return whether a hidden submission can be revealed, and the last block for that once the time runs.
async function describeTurn(index) {
  if (!page.inTurn) {
    const [{ since }, { revealBlocks }] = await Promise.all([
      fetchSubmission(index),
      market.read("getProject", BigInt(projectId)),
    ]);
    return { text: "waits for its reveal", until: since + revealBlocks };
  }
  const [head, need, until] = await market.read("waitOf", BigInt(projectId));
  if (head !== index) return { text: `waits for its turn, with ${index - head} before it` };
  return { text: "waits for its reveal", until: need === REVEAL ? until : undefined };
}

// ---- a submission

async function enter(file) {
  const { content, cid } = await check(file);
  const ticket = await prepareTicket(cid);
  const { name, commitment } = await keep(ticket);
  let index = await market.findSubmission(ticket, commitment);
  if (index !== undefined && (await fetchSubmission(index)).status === FINAL) {
    forgetTicket(name); // these parameters are entered once more
    return enter(file);
  }
  if (index === undefined) {
    await requireReward();
    downloadTicket(name, ticket);
    await commit(ticket, commitment, name);
    index = await market.findSubmission(ticket, commitment);
    if (index === undefined) throw new Error("The commit is not on the chain yet. Choose the file again in a minute.");
  }
  show("reveal");
  await reveal(index, ticket, content);
  find("waiting").hidden = true;
  find("entered").href = `/projects/${projectId}/submissions/${index}`;
  find("entered").hidden = false;
  say(`Submission ${index} is entered. The operators do the rest.`);
}

// Refuse to take a bond where a winner could not be paid. What the running task holds comes back unless it wins.
async function requireReward() {
  const project = await market.read("getProject", BigInt(projectId));
  const isRunning =
    project.head < project.submissionCount && (await fetchSubmission(project.head)).status === EVALUATING;
  const pool = project.poolFree + (isRunning ? project.maxReward : 0n);
  const budget = project.budgetFree + (isRunning ? project.fee : 0n);
  if (pool < project.maxReward) throw new Error("Nothing can be won now: the pool cannot pay one more reward.");
  if (budget < project.fee) throw new Error("Nothing can be won now: the budget cannot pay one more evaluation.");
}

// Refuse before anything is paid what operators would refuse, and what could not be handed in.
async function check(file) {
  say("Checking the file.");
  const wanted = await (await ask(`/v1/projects/${projectId}/parameters`)).json();
  if (file.size > wanted.max_bytes) throw new Error(`The file is too long: at most ${wanted.max_bytes} bytes fit.`);
  const content = new Uint8Array(await file.arrayBuffer());
  if (wanted.ops?.length) validateModelFile(content, wanted.ops);
  else validateParameters(content, wanted.tensors);
  await ask(`${findDropBox()}?bytes=${file.size}`);
  return { content, cid: computeCid(content) };
}

// Return the kept ticket of these parameters, whose bond may be paid already, or a new one.
async function prepareTicket(parametersCid) {
  say("Waiting until no transaction of your account is on its way.");
  await market.waitForEarlier();
  const place = describePlace();
  return findTicket(parametersCid, place) ?? drawTicket({ ...place, parametersCid, drawnAt: await market.fetchHead() });
}

async function keep(ticket) {
  const values = [BigInt(projectId), market.account, ticket.parameters_cid, ticket.salt];
  const commitment = await market.read("commitmentOf", ...values);
  const name = nameTicket(ticket, commitment);
  keepTicket(name, ticket);
  return { name, commitment };
}

function describePlace() {
  return { chainId: market.chainId, market: market.address, contributor: market.account, projectId };
}

function fetchSubmission(index) {
  return market.read("getSubmission", BigInt(projectId), index);
}

async function commit(ticket, commitment, name) {
  const { token, bond } = await market.read("getProject", BigInt(projectId));
  await learnUnit(token);
  const isCoin = token === zeroAddress;
  if (!isCoin) await allow(token, bond);
  const call = { functionName: "commit", args: [BigInt(projectId), commitment], value: isCoin ? bond : 0n };
  const note = `The ticket ${name} is in your downloads. Keep it until the outcome: without it the bond can be lost.`;
  // Another page or the command line may have committed while this one waited for a decision. The nonce is taken before
  // the chain is asked, so that of two such transactions only one can be mined.
  const prepare = async () => {
    const nonce = await market.waitForEarlier();
    if ((await market.findSubmission(ticket, commitment)) === undefined) return { nonce };
    throw new Error("The bond is paid already. Choose the file again to go on.");
  };
  await pay("Pay the bond", call, { "The bond": formatAmount(bond, token) }, { note, prepare });
}

// Let the market take the bond, unless it may already: the page was closed after that, perhaps.
async function allow(token, bond) {
  const [held, allowed] = await market.readToken(token);
  if (held < bond) {
    throw new Error(`Your account holds ${formatAmount(held, token)}, and the bond is ${formatAmount(bond, token)}.`);
  }
  if (allowed >= bond) return;
  const amounts = allowed ? [0n, bond] : [bond]; // some tokens change an allowance only from zero or to zero
  for (const amount of amounts) {
    const call = market.buildApproval(token, amount);
    await pay("Let the market take the bond", call, { "The market may take": formatAmount(amount, token) });
  }
}

// Wait until the market takes the reveal. In a market of the first release that is at once, and its time runs.
async function waitForTurn(index) {
  while (page.inTurn) {
    const { head } = await market.read("getProject", BigInt(projectId));
    if (head === index || (await fetchSubmission(index)).status !== COMMITTED) return;
    say(`Submission ${index} waits for its turn; ${index - head} are before it. You can also choose the file again later.`);
    await new Promise((resolve) => setTimeout(resolve, TURN_MS));
  }
}

async function reveal(index, ticket, content) {
  await waitForTurn(index);
  const { status, since } = await fetchSubmission(index);
  if (status !== COMMITTED) return;
  const { revealBlocks } = await market.read("getProject", BigInt(projectId));
  say("Handing the file in. Do not close this page.");
  const answer = await ask(`${findDropBox()}/submissions`, { method: "POST", body: new Blob([content]) });
  if ((await answer.json()).cid !== ticket.parameters_cid) throw new Error("The drop box gave the file another name.");
  const call = { functionName: "reveal", args: [BigInt(projectId), index, ticket.parameters_cid, ticket.salt] };
  const time = page.inTurn ? `within ${revealBlocks} blocks` : `before block ${since + revealBlocks}`;
  await pay("Reveal the model", call, {}, { note: `Do it ${time}, or the bond is lost.` });
}

function findDropBox() {
  if (!page.dropBox) throw new Error("The project has no drop box: enter the model by the command line.");
  return `${page.dropBox.replace(/\/$/, "")}/v1/projects/${projectId}`;
}

async function ask(address, options = {}) {
  let answer;
  try {
    answer = await fetch(address, { ...options, credentials: "omit", redirect: "error" });
  } catch {
    throw new Error(`${new URL(address, location).host} does not answer this page.`);
  }
  if (!answer.ok)
    throw new Error((await answer.json().catch(() => ({}))).detail ?? `Refused with status ${answer.status}.`);
  return answer;
}

// Take a ticket that another browser or the command line drew.
async function importTicket(file) {
  await keep(parseTicket(await file.text(), describePlace()));
  say("The ticket is here. Choose the same parameters as before.");
}

// ---- a credit

async function showCredit() {
  const { token } = await market.read("getProject", BigInt(projectId));
  await learnUnit(token);
  const credit = await market.read("creditOf", market.account, token);
  find("credits").hidden = false; // also when it is empty: a verdict may come while the page is open
  find("credit").textContent = formatAmount(credit, token);
  return { token, credit };
}

async function withdraw() {
  const { token, credit } = await showCredit();
  const call = { functionName: "withdraw", args: [token, market.account] };
  await pay("Withdraw", call, { "You get": formatAmount(credit, token) });
  await showCredit();
  say("The credit is in your account.");
}

// ---- what every payment shows first

// `prepare` runs when the reader has agreed; it returns more values for the call, or throws.
async function pay(title, call, amounts, { note = "", prepare = async () => ({}) } = {}) {
  const { value, fee, balance } = await market.quote(call);
  const rows = {
    ...amounts,
    "Network fee, at most": formatAmount(fee, zeroAddress),
    "Your account holds": formatAmount(balance, zeroAddress),
  };
  find("quote-title").textContent = title;
  find("quote-note").textContent = note;
  find("quote-rows").replaceChildren(
    ...Object.entries(rows).flatMap(([name, text]) => [fill("dt", name), fill("dd", text)]),
  );
  if (balance < value + fee) {
    const [held, needed] = [balance, value + fee].map((amount) => formatAmount(amount, zeroAddress));
    throw new Error(`Your account holds ${held}, and this takes ${needed}.`);
  }
  find("quote").hidden = false;
  find("pay").textContent = title;
  find("pay").focus();
  say("Look at the costs, then decide.");
  try {
    if (!(await decide())) throw new Error("Nothing was sent. Choose the file again to go on.");
  } finally {
    find("quote").hidden = true;
  }
  say("Confirm it in your wallet, and wait until it is mined.");
  await market.send({ ...call, ...(await prepare()) });
}

function decide() {
  return new Promise((resolve) => {
    find("pay").onclick = () => resolve(true);
    find("refuse").onclick = () => resolve(false);
  });
}

async function learnUnit(token) {
  if (!units.has(token)) units.set(token, await market.readUnit(token));
}

// Write an amount to six decimals, as people do; in the token's smallest unit where it has not said its own.
function formatAmount(amount, token) {
  const unit = units.get(token);
  if (!unit) return `${amount} units of ${token.slice(0, 6)}…${token.slice(-4)}`;
  const [whole, fraction = ""] = formatUnits(amount, unit.decimals).split(".");
  const shown = fraction.slice(0, 6).replace(/0+$/, "");
  if (amount && whole === "0" && !shown) return `< 0.000001 ${unit.symbol}`;
  return `${whole}${shown && `.${shown}`} ${unit.symbol}`;
}

function fill(name, text) {
  const element = document.createElement(name);
  element.textContent = text;
  return element;
}

function say(text) {
  find("state").textContent = text;
}

// Do one thing at a time, and say why it failed.
async function attempt(work) {
  find("forms").disabled = true;
  try {
    await work();
  } catch (error) {
    say(explain(error));
  } finally {
    find("forms").disabled = !market;
  }
}

function offer({ detail: { info, provider } }) {
  if (find("wallets").querySelector(`[data-wallet="${CSS.escape(info.uuid)}"]`)) return;
  const button = fill("button", `Use ${info.name}`);
  button.dataset.wallet = info.uuid;
  button.addEventListener("click", () => attempt(() => start(provider)));
  find("wallets").append(button);
  try {
    say(hasTickets(page) ? "A model of yours may wait to be shown. Connect your wallet." : "Choose a wallet.");
  } catch (error) {
    say(explain(error));
  }
}

find("file").addEventListener("change", ({ target }) => {
  const [file] = target.files;
  target.value = ""; // so that the same file can be chosen again
  if (file) attempt(() => enter(file));
});
find("ticket").addEventListener("change", ({ target }) => {
  const [file] = target.files;
  target.value = "";
  if (file) attempt(() => importTicket(file));
});
find("withdraw").addEventListener("click", () => attempt(withdraw));

export { computeCid, validateModelFile, validateParameters }; // tests compare them with what operators and the drop box do

show("connect");
say("No wallet has answered. Install one in this browser, or use the command line.");
addEventListener("eip6963:announceProvider", offer);
dispatchEvent(new Event("eip6963:requestProvider"));
