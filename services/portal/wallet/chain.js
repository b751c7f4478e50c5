// Reads and calls the contracts through the user's wallet, which holds the key and provides the node. An account
// without a wallet reads from the network's public nodes, and only signs messages.
import {
  ContractFunctionRevertedError,
  ContractFunctionZeroDataError,
  createClient,
  custom,
  erc20Abi,
  fallback,
  formatUnits,
  hexToString,
  http,
  HttpRequestError,
  InsufficientFundsError,
  numberToHex,
  parseAbi,
  parseUnits,
  slice,
  zeroAddress,
} from "viem";
import { privateKeyToAccount } from "viem/accounts";
import {
  estimateContractGas,
  estimateFeesPerGas,
  getBalance,
  getBlock,
  getBlockNumber,
  getChainId,
  getContractEvents,
  getTransactionCount,
  readContract,
  requestAddresses,
  signTypedData,
  simulateContract,
  waitForTransactionReceipt,
  writeContract,
} from "viem/actions";

// Later contracts append fields to the views' structs. These ABIs decode their results too, but not the other way round.
import { abi as holdoutAbi } from "../../../zarathustra/chain/abi/0.12.0/Holdout.json";
import { abi as marketAbi } from "../../../zarathustra/chain/abi/0.12.0/ModelSubmission.json";
import { bytecode as gasProbe } from "../../../zarathustra/chain/abi/probes/GasProbe.json";
import { GAS_FLOORS, GAS_MARGIN_PERCENT, MAX_COUNTED_PENDING, PENDING_GAS, PROBE_GAS } from "./gas.js";

const POLL_MS = 1_000;
const REJECTED = 4001; // EIP-1193
const UNKNOWN_CHAIN = 4902; // EIP-3085
const PROJECTS_PER_MARKET = 2 ** 32;
const REORG_BLOCKS = 128n; // after a reorg, a commit can be in an earlier block than its ticket
const ETHER = { symbol: "ETH", decimals: 18 };
// As in zarathustra/core/formatting/amounts.py.
const SYMBOL = /^[A-Za-z][A-Za-z0-9.]{0,11}$/;
const RESERVED_SYMBOL = /^(eth|ether|gwei|wei|units)\.*$/i;
const MAX_DECIMALS = 36;

export const CAPPED = 2; // a value of the enum RewardRule
const limitsAbi = parseAbi(["function limits() view returns (uint32 maxPending)"]); // later fields differ by release
const approvalAbi = parseAbi(["function approve(address spender, uint256 amount)"]); // some tokens return nothing
const oldSymbolAbi = parseAbi(["function symbol() view returns (bytes32)"]); // tokens older than the standard
const pauseErrors = parseAbi(["error PausedUntil(uint64 until)", "error EnforcedPause()"]); // of the network, of a token
const marketErrors = [...marketAbi.filter(({ type }) => type === "error"), ...pauseErrors];
const limitedOfferAbi = parseAbi([
  "function offer(uint256 id, uint32 index, string cid, bytes32 salt, (uint96 price, uint96 paidLimit, bytes32 keyHash) terms)",
  "error OfferOutdated(uint96 rewardsPaid, uint96 largestReward)",
]);
const projectView = marketAbi.find(({ name }) => name === "getProject");
const reservingFields = [...projectView.outputs[0].components, { name: "reserved", type: "uint96" }];
const reservingAbi = [{ ...projectView, outputs: [{ type: "tuple", components: reservingFields }] }];
const centerAbi = parseAbi(["function expireTask(bytes32 taskId)"]);
const governanceAbi = parseAbi([
  "function creditOf(address account) view returns (uint256)",
  "function stakeToken() view returns (address)",
  "function withdraw(address to) returns (uint256)",
]);

const REVERTS = {
  Blocked: "The network or the token is paused, so no period can end now.",
  BondNeeded: "The claim needs a further bond before it can be extended again.",
  CannotCancel: "This competition cannot be called off any more. You can close it once it is over.",
  DepositsStopped: "The network has stopped taking deposits. You can still withdraw.",
  EnforcedPause: "The token's issuer has paused all transfers. Try again later.",
  InvitationNeeded: "This competition is by invitation. Enter it on the command line, with your join code.",
  KeyMissing: "The key of the previous champion must be published first. Try again shortly.",
  NoKeyAwaited: "The model's key is already published, or its win was undone.",
  NothingToWithdraw: "There is nothing left to withdraw.",
  NothingWithheld: "The reward has already been released.",
  NotOvertaken: "You can only forfeit if a new champion has appeared since you paid the bond.",
  NotProjectOwner: "Only the account that published the project can do this.",
  OpeningFailed: "Operators cannot start an evaluation now, so your entry stays private. Try again shortly.",
  PausedUntil: "The network is paused. Try again when the pause is over.",
  PoolAboveCap: "The reward pool would exceed this network's cap on prizes.",
  ProjectNotOpen: "The project is not open.",
  ProjectUnderfunded: "The project cannot pay for the evaluation. Its evaluation budget needs a top-up first.",
  RegistrationOver: "The registration deadline has passed.",
  ReleaseTooEarly: "It is too early to release the test set.",
  SubmissionNotNext: "It is not this submission's turn.",
  SubmissionsPending: "Some submissions are still pending. Try again once they are final.",
  TooManyPending: "The project's queue is full. Try again later.",
  TooManyPendingOfAccount: "You have too many pending submissions in this project. Wait until one is final.",
  TurnNotOver: "That period has not ended yet.",
  WithheldUntil: "The reward can still be disputed. Try again later.",
  WrongPhase: "The competition has moved on to another phase. Reload the page.",
};

// Ask the wallet for its account, and switch it to the network's chain.
export async function connect(provider, network) {
  const client = createClient({ transport: custom(provider, { retryCount: 0 }), pollingInterval: POLL_MS });
  const [account] = await requestAddresses(client);
  if ((await getChainId(client)) !== network.chainId) await switchChain(provider, network);
  const wallet = new Wallet(client, account, network);
  await wallet.requireChain();
  return wallet;
}

// Like `connect`, but return undefined instead of prompting the user.
export async function reconnect(provider, network) {
  const [accounts, chainId] = await Promise.all(["eth_accounts", "eth_chainId"].map((method) => provider.request({ method })));
  return accounts.length && Number(chainId) === network.chainId ? connect(provider, network) : undefined;
}

export function connectWithKey(key, network) {
  const transport = fallback(network.rpcUrls.map((url) => http(url, { onFetchResponse: throwOutage })));
  const client = createClient({ transport, account: privateKeyToAccount(key), ccipRead: false });
  return new Wallet(client, client.account.address, network);
}

// A private network's server says why its chain is unavailable, for example because the disk is full.
async function throwOutage(response) {
  if (!response.headers.get("Content-Type")?.startsWith("application/problem+json")) return;
  const { message } = await response.clone().json();
  if (message) throw Object.assign(new Error(`The network is unavailable: ${message}.`), { isOutage: true });
}

async function switchChain(provider, { chainId, rpcUrls }) {
  const chain = { chainId: numberToHex(chainId) };
  try {
    await provider.request({ method: "wallet_switchEthereumChain", params: [chain] });
  } catch (error) {
    if (error.code !== UNKNOWN_CHAIN) return; // `requireChain` explains it
    if (!rpcUrls.length) throw new Error(`Your wallet does not know chain ${chainId}. Add it there first.`);
    const details = { chainName: `Zarathustra ${chainId}`, nativeCurrency: { name: "Ether", ...ETHER }, rpcUrls };
    await provider.request({ method: "wallet_addEthereumChain", params: [{ ...chain, ...details }] });
  }
}

// A connected account. A `call` is a contract with viem's `functionName`, `args` and `value`.
class Wallet {
  constructor(client, account, network) {
    this.client = client;
    this.account = account;
    this.chainId = network.chainId;
    this.hasGateways = network.hasGateways;
    this.markets = network.markets;
    this.relayerUrls = network.relayerUrls;
    this.hasOwnKey = Boolean(client.account);
    this.tokens = network.tokens;
    this.governance = this.#bind(network.governance, governanceAbi);
  }

  #bind(address, abi) {
    const call = (functionName, ...args) => ({ abi, address, functionName, args, account: this.account });
    return { address, call, read: (...what) => readContract(this.client, call(...what)) };
  }

  // Return a market's contract, with its `holdout` contract and the rules of its release.
  getMarket(number) {
    const { address, holdout, ...rules } = this.markets[number];
    const contract = this.#bind(address, [...marketAbi, ...limitedOfferAbi, ...pauseErrors]);
    return { ...contract, ...rules, holdout: holdout && this.#bind(holdout, [...holdoutAbi, ...marketErrors]) };
  }

  // Return a project's state on chain, with its `id`, `market`, `currency`, `largestReward`, and whether it `isSealed`.
  async fetchProject(id) {
    const market = this.getMarket(Math.floor(Number(id) / PROJECTS_PER_MARKET));
    const project = await market.read("getProject", BigInt(id));
    const isSealed = market.sealsModels && (await market.read("gateOf", BigInt(id))) === zeroAddress;
    const largestReward = await this.#fetchLargestReward(market, BigInt(id), project);
    return { ...project, id: BigInt(id), market, isSealed, largestReward, currency: await this.fetchCurrency(project.token) };
  }

  // Return the most that a win can earn. While a task runs, the free pool lacks what that task has reserved.
  async #fetchLargestReward(market, id, { rewardRule, maxReward }) {
    if (!market.paysRemainder || rewardRule !== CAPPED) return maxReward;
    const { poolFree, reserved } = await this.#bind(market.address, reservingAbi).read("getProject", id);
    return poolFree + reserved < maxReward ? poolFree + reserved : maxReward;
  }

  // A token's contract is untrusted. If its symbol could mislead, amounts are in its smallest unit.
  async fetchCurrency(token) {
    if (token === zeroAddress) return ether;
    const listed = Object.keys(this.tokens).find((symbol) => this.tokens[symbol] === token.toLowerCase());
    const decimals = await this.#bind(token, erc20Abi).read("decimals").catch(() => Infinity);
    const symbol = listed ?? (await this.#fetchSymbol(token));
    return symbol && decimals <= MAX_DECIMALS ? new Currency({ symbol, decimals }) : smallestUnitOf(token);
  }

  async #fetchSymbol(token) {
    const readOld = async () => hexToString(await this.#bind(token, oldSymbolAbi).read("symbol"), { size: 32 });
    const symbol = await this.#bind(token, erc20Abi).read("symbol").catch(readOld).catch(() => "");
    const isTaken = Object.keys(this.tokens).some((listed) => listed.toUpperCase() === symbol.toUpperCase());
    return SYMBOL.test(symbol) && !RESERVED_SYMBOL.test(symbol) && !isTaken ? symbol : "";
  }

  // Return whether a call would succeed now.
  async canSend(call) {
    return simulateContract(this.client, call).then(() => true, () => false);
  }

  getToken(address) {
    return { ...this.#bind(address, erc20Abi), call: this.#bind(address, approvalAbi).call };
  }

  async fetchAttestationCenter(market) {
    return this.#bind(await market.read("attestationCenter"), centerAbi);
  }

  fetchHead() {
    return getBlockNumber(this.client, { cacheTime: 0 });
  }

  // Return the time of the latest block, in Unix seconds.
  async fetchTime() {
    return Number((await getBlock(this.client)).timestamp);
  }

  // Sign an EIP-712 message for a contract or a relayer.
  sign(typedData, verifyingContract, account = this.client.account ?? this.account) {
    const domain = { name: "Zarathustra", version: "1", chainId: this.chainId, verifyingContract };
    return signTypedData(this.client, { ...typedData, domain, account });
  }

  async requireChain() {
    const found = await getChainId(this.client);
    if (found === this.chainId) return;
    throw new Error(`Your wallet is on chain ${found}. Switch it to chain ${this.chainId}, and try again.`);
  }

  // Return a call's gas limit, its highest network fee, and the balance. Throw if it would revert or is unaffordable.
  async quote(call) {
    const [balance, value] = [await getBalance(this.client, { address: this.account }), call.value ?? 0n];
    const refuse = (need) => new Error(`Your account has ${ether.format(balance)}, but needs ${need}. Add funds first.`);
    if (balance <= value) throw refuse(value ? `${ether.format(value)} plus the network fee` : "ETH for the network fee");
    await simulateContract(this.client, call);
    const [estimate, floor, { maxFeePerGas }] = await Promise.all([
      estimateContractGas(this.client, call),
      this.#fetchGasFloor(call),
      estimateFeesPerGas(this.client),
    ]);
    const padded = (estimate * (100n + GAS_MARGIN_PERCENT)) / 100n;
    const gas = padded > floor ? padded : floor;
    const fee = gas * maxFeePerGas;
    if (balance < value + fee) throw refuse(`${ether.format(value + fee)} with the network fee`);
    return { gas, fee, balance };
  }

  // The gas of filling a storage slot depends on the chain's fork. The probe returns the gas before and after that.
  async #fetchSlotGas() {
    const params = [{ data: gasProbe, gas: numberToHex(PROBE_GAS) }, "latest"];
    const remaining = await this.client.request({ method: "eth_call", params });
    return BigInt(slice(remaining, 0, 32)) - BigInt(slice(remaining, 32, 64));
  }

  async #fetchGasFloor({ address, functionName }) {
    const floor = GAS_FLOORS[functionName];
    if (!floor) return 0n;
    const slot = await this.#fetchSlotGas();
    const gas = floor.execution + floor.slots * slot;
    if (functionName !== "commit") return gas;
    const maxPending = await this.#bind(address, limitsAbi).read("limits");
    return gas + PENDING_GAS * BigInt(Math.min(maxPending, MAX_COUNTED_PENDING));
  }

  // Send a call, and return once it is mined.
  async send(call) {
    await this.requireChain();
    const hash = await writeContract(this.client, { ...call, chain: null });
    let isReplaced = false;
    const onReplaced = ({ reason }) => (isReplaced = reason !== "repriced");
    const receipt = await waitForTransactionReceipt(this.client, { hash, onReplaced, timeout: 0 });
    if (isReplaced) throw new Error("The transaction was cancelled in your wallet.");
    if (receipt.status !== "success") throw new Error("The transaction failed. You only paid its network fee.");
  }

  // Return the next nonce once the account has no pending transaction. A pending commit cannot be found on chain, and
  // a second one would pay a second bond.
  async fetchSettledNonce() {
    const count = (blockTag) => getTransactionCount(this.client, { address: this.account, blockTag });
    let next = await count("latest");
    while ((await count("pending")) > next) {
      await sleep(POLL_MS);
      next = await count("latest");
    }
    return next;
  }

  // Return the commitments that anybody has registered for the account in a competition.
  async findRegistrations({ id, market, createdAt }) {
    const filter = { eventName: "ModelRegistered", args: { projectId: id, author: this.account }, fromBlock: BigInt(createdAt) };
    const events = await getContractEvents(this.client, { abi: holdoutAbi, address: market.holdout.address, ...filter });
    return events.map(({ args }) => args.commitment);
  }

  // Return the index of the submission with this commitment, or undefined if it is not on chain.
  async findSubmission(ticket, commitment) {
    const drawnAt = BigInt(ticket.drawn_at);
    const events = await getContractEvents(this.client, {
      abi: marketAbi,
      address: ticket.market,
      eventName: "SubmissionCommitted",
      args: { projectId: BigInt(ticket.project_id), contributor: this.account },
      fromBlock: drawnAt > REORG_BLOCKS ? drawnAt - REORG_BLOCKS : 0n,
      toBlock: "latest",
      strict: true,
    });
    return events.find((event) => event.args.commitment === commitment)?.args.index;
  }
}

// Formats and parses amounts of ETH or of one ERC-20 token.
class Currency {
  constructor({ symbol, decimals }) {
    this.symbol = symbol;
    this.decimals = decimals;
  }

  format(amount) {
    const [whole, fraction = ""] = formatUnits(amount, this.decimals).split(".");
    const shown = fraction.slice(0, 6).replace(/0+$/, "");
    if (amount && whole === "0" && !shown) return `< 0.000001 ${this.symbol}`;
    return `${BigInt(whole).toLocaleString("en")}${shown && `.${shown}`} ${this.symbol}`;
  }

  // An empty text is zero. Commas are refused, because "1,000" means different amounts in different countries.
  parse(text) {
    const [, number, fraction, unit] = /^(\d*(?:\.(\d+))?)(?:(?<=\d) *([A-Za-z].*))?$/.exec(text.trim()) ?? [];
    if (number === undefined) throw new Error(`"${text}" is not an amount. Write a number such as 1.5, without commas.`);
    if (unit && unit.toLowerCase() !== this.symbol.toLowerCase()) throw new Error(`"${text}" is not in ${this.symbol}.`);
    if (fraction?.length > this.decimals) throw new Error(`"${text}" has more than ${this.decimals} decimals.`);
    return parseUnits(number || "0", this.decimals);
  }
}

export const ether = new Currency(ETHER);

export function smallestUnitOf(token) {
  return new Currency({ symbol: `units of ${shorten(token)}`, decimals: 0 });
}

export function shorten(address) {
  return `${address.slice(0, 6)}…${address.slice(-4)}`.toLowerCase();
}

export function sleep(milliseconds) {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

// Return whether the user has rejected a request in the wallet.
export function isRejection(error) {
  return error.code === REJECTED || Boolean(error.walk?.((cause) => cause.code === REJECTED));
}

// Return a message for an error of the wallet, a contract or this script.
export function explain(error) {
  const find = (test) => (error.walk ? error.walk(test) : test(error) && error);
  if (isRejection(error)) return "You rejected the request in your wallet, so it was not sent.";
  if (find((cause) => cause instanceof InsufficientFundsError)) return "Your account has too little ETH for this.";
  const outage = find((cause) => cause.isOutage);
  if (outage) return outage.message;
  if (find((cause) => cause instanceof HttpRequestError)) {
    return "The network's node does not respond to this browser. Try again, or use the command line.";
  }
  if (find((cause) => cause instanceof ContractFunctionZeroDataError)) {
    return "Your wallet's node does not have this network's contracts. Check the RPC URL in your wallet.";
  }
  const name = find((cause) => cause instanceof ContractFunctionRevertedError)?.data?.errorName;
  if (name) return REVERTS[name] ?? `The contract refused this: ${name.replace(/\B[A-Z]/g, " $&").toLowerCase()}.`;
  return error.shortMessage ?? error.message;
}
