// The wallet for a prize: shows and checks it, and confirms a change, as zarathustra/chain/wallets.py and
// zarathustra/sdk/competitions/entrant/payee.py do.
import { encodeFunctionData, erc20Abi, getAddress, isAddress, zeroAddress, zeroHash } from "viem";

import { haveAllResponded, listHeld } from "./candidates.js";
import { explain, shorten } from "./chain.js";
import { connectRelayers } from "./leaving.js";
import { parseRecipient } from "./payments.js";
import { fetchJson } from "./requests.js";
import { openStorage } from "./tickets.js";

const RESERVED = /^0x0{36}/; // precompiles, and burn addresses
const UNKNOWN = "unknown"; // a wallet that another device may have given to a relayer that is down
const FAILED = /revert|out ?of ?gas|opcode|invalid ?jump|stack ?(under|over)flow|evm error/i;

const isSame = (one, other) => one.toLowerCase() === other.toLowerCase();

// Throw if a project's market could not pay `payee` now, or the money would be lost.
async function validateReceiver({ client }, { market, token }, payee) {
  const simulate = (call) =>
    client.request({ method: "eth_call", params: [{ from: market.address, ...call }, "latest"] }, { retryCount: 0 }).catch((error) => {
      if (!FAILED.test(error.details ?? error.message)) throw error;
    });
  const callToken = (to, functionName, ...args) => simulate({ to, data: encodeFunctionData({ abi: erc20Abi, functionName, args }) });
  const canPay = async (to) => ![undefined, zeroHash].includes(await callToken(token, "transfer", to, 1n));
  const refuse = (why) => new Error(`${payee} cannot receive the prize: ${why}.`);
  const isToken = Number(await callToken(payee, "decimals")) > 0 && (await callToken(payee, "totalSupply"))?.length > 2;
  if (RESERVED.test(payee) || isToken) throw refuse("it is a contract's address or a burn address, not a wallet's");
  if (token === zeroAddress) {
    if (!(await simulate({ to: payee, value: "0x1" }))) throw refuse("it rejects ETH");
  } else if (!(await canPay(payee)) && (await canPay(market.address))) {
    throw refuse("the prize's token blocks it"); // a paused token pays nobody
  }
}

// Return the `wallets` that the chain and the relayers have for an account. There are several during a change.
// Unless the list `isComplete`, a relayer that did not respond may have another one.
export async function fetchWalletsInForce(wallet, relayers, { id, market }) {
  const [onChain, sequence] = market.hasPayerClaims ? await market.holdout.read("payeeOf", id, wallet.account) : [];
  const atRelayers = relayers.map(({ status }) => String(status?.payee).toLowerCase()).filter((one) => isAddress(one));
  const reported = [...(sequence ? [onChain] : []), ...atRelayers];
  return { wallets: [...new Set(reported.map((one) => getAddress(one)))], isComplete: haveAllResponded(relayers) };
}

export function describeWalletsInForce({ wallets, isComplete }) {
  const listed = wallets.join(" or ");
  if (isComplete) return listed && `A prize for any of your entries goes to ${listed}.`;
  return listed && `A prize goes to ${listed}, unless a scoring server that is down has another wallet of yours.`;
}

// Return the wallet that an entry names, or undefined to keep the one in force. Ask before the `named` one replaces it.
// The `fallback` is for an account that has certainly named none.
export async function choosePayee({ wallet, dialog }, relayers, project, named, fallback) {
  const { wallets, isComplete } = await fetchWalletsInForce(wallet, relayers, project);
  const others = wallets.filter((one) => !named || !isSame(one, named));
  if (named) {
    const question = `A prize goes to ${others.join(" or ")} now. Should it go to ${named} instead, for all of this account's entries in the competition?`;
    if (!others.length || (await dialog.choose(question, [["Change the wallet", true], [`Keep ${others.map(shorten).join(" or ")}`, false]]))) return named;
  }
  if (!isComplete) return undefined;
  if (!wallets.length) return fallback;
  // A relayer that is new to the account needs the wallet too. A relayer could report its own, so this browser must have named it.
  const isOwn = wallets.length === 1 && isSame(wallets[0], openStorage().getItem(nameStorage(wallet, project)) ?? "");
  return isOwn ? wallets[0] : undefined;
}

function nameStorage({ chainId, account }, { id, market }) {
  return `payees-${chainId}-${market.address}-${id}-${account}`;
}

// Call this before an entry. The returned function, for after it, throws if any relayer may still pay another wallet.
// `added` is the commitment that this submission has already registered, if any.
export async function preparePayee(wallet, relayers, project, payee, added) {
  if (!payee) return async () => {};
  await validateReceiver(wallet, project, payee);
  // The storage lists every wallet that a relayer may have, so that repeating a failed change cannot hide the failure.
  const [storage, key] = [openStorage(), nameStorage(wallet, project)];
  const statuses = relayers.map(({ status }) => status ?? {});
  const named = [payee, ...(storage.getItem(key)?.split(" ") ?? []), ...statuses.flatMap((status) => status.payee ?? [])];
  if (named.length === 1 && !haveAllResponded(relayers)) {
    if ((await fetchCommitments(wallet, project)).some((one) => one !== added)) named.push(UNKNOWN);
  }
  const wallets = [...new Set(named.map((one) => String(one).toLowerCase()))];
  storage.setItem(key, wallets.join(" "));
  return async () => {
    if (wallets.length === 1) return;
    const results = await Promise.allSettled(relayers.map((relayer) => replacePayee(relayer, project, payee)));
    const error = results.find(({ reason }) => reason)?.reason;
    if (error || relayers[0].isAnyMissing) {
      const why = error ? explain(error) : "A scoring server is down or too old.";
      throw new Error(`Your entry is stored, but its prize may still go to your earlier address. ${why} Submit it again later.`);
    }
    storage.setItem(key, payee);
  };
}

// Name the wallet for all of an account's entries, without a new one. Return a sentence on the result.
export async function changePayee(session, projectId, payee) {
  const project = await session.wallet.fetchProject(projectId);
  const relayers = await connectRelayers(session, project);
  const holders = relayers.filter((one) => listHeld(one).length || one.status?.payee);
  if (!holders.length && haveAllResponded(relayers)) throw new Error("Submit an entry first. The wallet is saved with it.");
  await preparePayee(session.wallet, relayers, project, payee);
  const results = await Promise.allSettled(holders.map((relayer) => relayer.sendPrizeTo(project, payee)));
  const error = results.find(({ reason }) => reason)?.reason;
  if (error || !haveAllResponded(relayers)) {
    throw new Error(`The wallet may not be saved everywhere. ${error ? explain(error) : "A server does not respond."} Save it again later.`);
  }
  openStorage().setItem(nameStorage(session.wallet, project), payee);
  return describeWalletsInForce({ wallets: [payee], isComplete: true });
}

export async function askForPayee(session, { project }) {
  const details = { text: "Use an Ethereum wallet that you control, not an exchange's deposit address.", value: "", button: "Save the wallet" };
  const payee = await session.dialog.askForText("Wallet for the prize", details, (text) => parsePayee(text, session.wallet));
  return { text: await changePayee(session, project, payee) };
}

// Return a checksummed address, unless it is one of the network's contracts.
export function parsePayee(text, { markets, tokens }) {
  const payee = parseRecipient(text.trim());
  const contracts = [...Object.values(markets).flatMap(({ address, holdout }) => [address, holdout]), ...Object.values(tokens)];
  if (contracts.includes(payee.toLowerCase())) throw new Error("This is a contract's address, not a wallet's.");
  return payee;
}

// Many public nodes serve only recent logs. The portal has all of them, a little later.
function fetchCommitments(wallet, project) {
  return wallet.findRegistrations(project).catch(async () => {
    const { items } = await fetchJson(`/v1/projects/${project.id}/entries/${wallet.account.toLowerCase()}`);
    return items.map(({ commitment }) => commitment);
  });
}

async function replacePayee(relayer, project, payee) {
  const { payee: known } = await relayer.fetchStatus(project);
  if (known && !isSame(known, payee)) await relayer.sendPrizeTo(project, payee);
}
