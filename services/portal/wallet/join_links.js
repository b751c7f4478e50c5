// Signs a student in with a join link. Its code is in the URL's fragment, which browsers send to no server, and the
// code's key is the account's. The host knows that key, so only a class's pages use this.
// The fragment may also have the student's name on the roster, which never leaves the browser.
import { zeroAddress } from "viem";

import { signEverybodyOut } from "../pages/static/session.js";
import { findAccount, listSignedOutAccounts, signInAgain, storeLink } from "./account.js";
import { connectWithKey, shorten } from "./chain.js";
import { connectRelayers } from "./leaving.js";
import { parseJoinCode } from "./secrets.js";
import { openStorage } from "./tickets.js";

// As in zarathustra/signing/join_codes.py. A mail program may escape the fragment once more, or add punctuation to it.
const CODE = /(?:#|%(?:25)*23)(join-\d+-[a-z0-9]*)/i;
const NAME = /(?:&|&amp;|%26)name(=|%3D)([^#&]*[\p{L}\p{N}])/iu;
const DAMAGED = "This join link is incomplete or damaged, so nobody is signed in. Copy the whole link into the address bar.";

// Use a link's account from now on. A bad link signs out too, or its holder would submit as the previous student.
export async function openJoinLink(link, network) {
  openStorage(); // explains why there is none
  signEverybodyOut();
  const { key, projectId } = storeLink(readCode(link), readName(link));
  const wallet = connectWithKey(key, network);
  const { user, isRevoked } = await fetchUse(wallet, projectId).catch(() => ({})); // a submission is checked anyway
  if (findAccount()?.key !== key) throw new Error("You have been signed out meanwhile. Open your join link again.");
  if (!(user || isRevoked)) return;
  signEverybodyOut();
  if (isRevoked) throw new Error("The host has replaced this join link: ask for your new one.");
  const own = listSignedOutAccounts().find(({ address }) => address === user);
  if (!own) throw new Error(`The account ${shorten(user)} has used this link's code. Restore that account, or ask the host to replace the link.`);
  signInAgain(own);
}

function readCode(link) {
  const [, code = ""] = CODE.exec(link) ?? [];
  try {
    parseJoinCode(code);
  } catch (cause) {
    throw new Error(`${DAMAGED} ${cause.message}`, { cause });
  }
  return code;
}

function readName(link) {
  const [, equals, escaped = ""] = NAME.exec(link.slice(link.search(CODE))) ?? [];
  const decode = (text) => new URLSearchParams(`name=${text}`).get("name"); // never throws, even if the text is cut off
  const name = equals === "=" ? decode(escaped) : decode(decode(escaped));
  return name.replace(/\s+/g, " ").replace(/\p{C}/gu, "").trim();
}

// Return any other account that is the code's `user`, and whether the code `isRevoked`.
async function fetchUse(wallet, projectId) {
  const project = await wallet.fetchProject(projectId);
  const user = await project.market.holdout.read("accountOf", project.id, wallet.account);
  const relayers = await connectRelayers({ wallet, dialog: { say() {} } }, project);
  const isRevoked = relayers.some(({ status }) => status?.is_revoked);
  return { user: ![zeroAddress, wallet.account].includes(user) && user.toLowerCase(), isRevoked };
}
