// What the wallet actions of a competition's owner and entrants share.
import { explain } from "./chain.js";
import { send } from "./payments.js";

// Values of the contracts' enums.
export const AWAITING_TEST_SET = 2;
const CHECKED_VERSION = 2;

// Return whether a competition has the rules of contracts 0.4.0, where operators check the test set before claims open.
export async function hasCheck({ id, market }) {
  return market.hasGuarantees && (await market.holdout.read("detailsOf", id)).version >= CHECKED_VERSION;
}

// Send a call that has a deadline. If an outage blocks it while that deadline is near, offer to move the deadline:
// without operators, there may be no keeper that does so.
export async function sendInTime(session, { id, market }, title, call, details) {
  try {
    await send(session, title, call, details);
  } catch (error) {
    const prolong = market.holdout.call("prolong", id);
    if (!market.hasGuarantees || !(await session.wallet.canSend(prolong))) throw error;
    await send(session, "Extend the deadline", prolong, { text: `${explain(error)} You can move the deadline meanwhile.` });
    throw new Error("The deadline has moved, but the step itself is not done. Try it again once the outage is over.");
  }
}
