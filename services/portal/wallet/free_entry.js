// Enters converted predictions for a browser's own account, as `submission submit --pay-to` does. It is safe to repeat.
import { keccak256, zeroHash } from "viem";

import { explain } from "./chain.js";
import { connectRelayers, Leaver, requireOffer } from "./leaving.js";
import { computeCid } from "./parameters.js";
import { preparePayee } from "./payee.js";
import { registerByInvitation, registerOpenly } from "./registrar.js";
import { deriveSalt } from "./secrets.js";
import { buildEntry, buildTicket } from "./tickets.js";

const REGISTRATION = 1; // a phase
const LATE_SECONDS = 13 * 3_600; // closer to the deadline, a relayer may be down for too long to repair a reorg

// `session.dialog` also takes warnings, and the place as soon as that is known. Return whether the entry is
// provisional, because a reorg could still drop it for good.
export async function enterForFree(session, key, { model, publicPredictions }, options) {
  const [{ wallet, dialog }, { slots, payee, releaseKey }] = [session, options];
  const project = await wallet.fetchProject(options.project);
  const { phase, deadline } = await project.market.holdout.read("competitionOf", project.id);
  if (phase !== REGISTRATION) throw new Error("It is too late: this competition takes no more entries.");
  const [relayers, cid] = [await connectRelayers(session, project), computeCid(model)];
  requireOffer(relayers[0]); // by invitation, registering would take the slot of an entry that relayers do have
  const confirmPayee = await preparePayee(wallet, relayers, project, payee);
  const isProvisional = deadline - (await wallet.fetchTime()) < LATE_SECONDS;
  const salt = deriveSalt(key, wallet.chainId, project.market.address, project.id, cid);
  const entry = buildEntry(buildTicket(wallet, project, cid, salt));
  const warn = (text) => dialog.warn(text);
  const warnOf = (what) => (error) => warn(`${what}. ${explain(error)}`);
  const leaver = new Leaver({ project, entry, model, releaseKey, payee, warn });
  const board = relayers.find(({ offer }) => offer.has_leaderboard);
  let ranking;
  const rank = () => (ranking ??= postPredictions(board, project, publicPredictions).catch(warnOf("This entry is not on the public leaderboard")));

  if (!slots) {
    await registerOpenly(relayers, project, entry, async (relayer) => {
      await rank();
      // Visitors may leave once they see their place, so one relayer gets the entry now. `leave` retries a failure.
      if (relayer === relayers[0]) await leaver.supply(relayer).catch(() => {});
    });
  } else if (await registerByInvitation(relayers, project, entry, options)) {
    warn(`This entry replaces an earlier one, because only your latest ${slots > 1 ? `${slots} entries count` : "entry counts"}.`);
  }
  const fileHash = (await rank()) ?? zeroHash;
  await leaver.leave(relayers).catch((error) => {
    throw new Error(`Your entry is incomplete, and may not be paid. Submit it again. ${explain(error)}`);
  });

  const commitments = [...new Set([entry.commitment, ...leaver.holders.values()])];
  const informed = [...new Set([board ?? [], ...leaver.holders.keys()].flat())];
  const note = { commitments, fileHash, text: options.note };
  await tellAll(informed, (relayer) => postNote(relayer, project, note)).catch(warnOf("Your list of entries lacks this note and score"));
  if (options.name) await tellAll(informed, (relayer) => relayer.setName(options.name)).catch(warnOf("Your name is not set"));
  if (payee && !project.market.hasPayerClaims) {
    warn("Keep your backup until the prize has arrived. On this market, anybody can have it paid to your account instead of your wallet.");
  }
  await confirmPayee();
  return isProvisional;
}

// Show the account's place, and return the file's hash.
async function postPredictions(relayer, { id }, file) {
  if (!file) return undefined;
  if (!relayer) throw new Error("No relayer keeps it at the moment. Submit the same file later to get a place.");
  const fileHash = keccak256(file);
  const signature = await relayer.sign("Predictions", { projectId: id, fileHash });
  relayer.dialog.showPlace(await relayer.post(`projects/${id}/predictions`, { file_hash: fileHash, signature }, file));
  return fileHash;
}

async function postNote(relayer, { id }, { commitments, fileHash, text }) {
  const fields = { commitments, text, time: Math.floor(Date.now() / 1_000) };
  const signature = await relayer.sign("EntryNote", { projectId: id, fileHash, ...fields });
  await relayer.post(`projects/${id}/notes`, { ...fields, file_hash: fileHash, signature });
}

// Throw only if no relayer accepts the request.
async function tellAll(relayers, request) {
  const results = await Promise.allSettled(relayers.map(request));
  if (results.every(({ reason }) => reason)) throw results[0].reason;
}
