// Transactions that the user confirms after seeing their costs, and withdrawals.
import { getAddress, isAddress, zeroAddress } from "viem";

import { ether } from "./chain.js";

// Show a call's costs, and send it once the user agrees. `prepare` runs in between, and may return fields for the call.
export async function send({ wallet, dialog }, title, call, { prepare, rows, ...details } = {}) {
  dialog.say("Estimating the network fee…");
  const { gas, fee, balance } = await wallet.quote(call);
  const costs = { ...rows, "Network fee, at most": ether.format(fee), "Your balance": ether.format(balance) };
  await dialog.confirm(title, { ...details, rows: costs });
  dialog.say("Preparing the transaction…");
  const prepared = await prepare?.();
  dialog.throwIfClosed();
  dialog.say("Confirm the transaction in your wallet, and wait until it is mined.");
  await wallet.send({ ...call, gas, ...prepared });
}

// Return the `value` of a call that pays `amount` to a project's market, or to `spender`. Approve an ERC-20 token first.
export async function prepareValue(session, { token, market, currency }, amount, spender = market) {
  if (token === zeroAddress) return amount;
  const { account } = session.wallet;
  const contract = session.wallet.getToken(token);
  const balance = await contract.read("balanceOf", account);
  if (balance < amount) {
    throw new Error(`Your account has ${currency.format(balance)}, but needs ${currency.format(amount)}. Add funds first.`);
  }
  const allowance = await contract.read("allowance", account, spender.address);
  if (allowance >= amount) return 0n;
  // Some tokens only change an allowance from zero or to zero.
  for (const approved of allowance ? [0n, amount] : [amount]) {
    const rows = { "The market may spend": currency.format(approved) };
    await send(session, approved ? "Approve" : "Reset the approval", contract.call("approve", spender.address, approved), { rows });
  }
  return 0n;
}

// Withdraw the account's credit in one token from every contract that owes some.
export async function withdraw(session, { token }) {
  const { wallet } = session;
  const credits = await listCredits(wallet, getAddress(token));
  if (!credits.length) throw new Error("There is nothing left to withdraw.");
  const currency = await wallet.fetchCurrency(token);
  for (const [position, { amount, call }] of credits.entries()) {
    const text = credits.length > 1 ? `Contract ${position + 1} of ${credits.length} that owe you money.` : "";
    await send(session, "Withdraw", call, { text, rows: { "You receive": currency.format(amount) } });
  }
  return { text: `${currency.format(credits.reduce((sum, { amount }) => sum + amount, 0n))} is now in your wallet.` };
}

// Return the credit in the staking contract, which the portal does not index.
export async function fetchStakeCredit({ governance, account }) {
  const [token, amount] = await Promise.all([governance.read("stakeToken"), governance.read("creditOf", account)]);
  return { token, amount, call: governance.call("withdraw", account) };
}

export function parseRecipient(text) {
  if (!isAddress(text) || text === zeroAddress) throw new Error("This is not an address, or it has a typing error.");
  return getAddress(text);
}

async function listCredits(wallet, token) {
  const inMarkets = Object.keys(wallet.markets).map(async (number) => {
    const market = wallet.getMarket(number);
    const amount = await market.read("creditOf", wallet.account, token);
    return { token, amount, call: market.call("withdraw", token, wallet.account) };
  });
  const credits = await Promise.all([...inMarkets, fetchStakeCredit(wallet)]);
  return credits.filter((credit) => credit.amount && credit.token === token);
}
