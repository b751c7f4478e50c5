// Signs a student in with a join link. Its code is in the URL's fragment, which browsers send to no server, and the
// code's key is the account's. The host knows that key, so only a class's pages use this.
import { zeroAddress } from "viem";

import { findAccount, findOwnAccount, forgetLink, storeLink } from "./account.js";
import { connectWithKey, shorten } from "./chain.js";
import { connectRelayers } from "./leaving.js";

const LINK_CODE = /#(join[-a-z0-9]*)/i; // without the punctuation that a mail program may add

export function isJoinLink(text = "") {
  return LINK_CODE.test(text);
}

// Use a link's account from now on. A bad link signs out, or its holder would submit as the previous student.
export async function openJoinLink(link, network) {
  forgetLink();
  const { key, projectId } = storeLink(LINK_CODE.exec(link)[1]);
  const wallet = connectWithKey(key, network);
  const { user, isRevoked } = await fetchUse(wallet, projectId).catch(() => ({})); // a submission is checked anyway
  if (!(user || isRevoked) || findAccount()?.key !== key) return;
  forgetLink();
  if (isRevoked) throw new Error("The host has replaced this join link: ask for your new one.");
  if (user !== findOwnAccount()?.address) {
    throw new Error(`The account ${shorten(user)} has used this link's code. Restore that account, or ask the host to replace the link.`);
  }
}

// Return any other account that is the code's `user`, and whether the code `isRevoked`.
async function fetchUse(wallet, projectId) {
  const project = await wallet.fetchProject(projectId);
  const user = await project.market.holdout.read("accountOf", project.id, wallet.account);
  const relayers = await connectRelayers({ wallet, dialog: { say() {} } }, project);
  const isRevoked = relayers.some(({ status }) => status?.is_revoked);
  return { user: ![zeroAddress, wallet.account].includes(user) && user.toLowerCase(), isRevoked };
}
