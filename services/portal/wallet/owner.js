// Wallet actions of a project's owner.
import { keccak256, zeroHash } from "viem";

import { smallestUnitOf } from "./chain.js";
import { AWAITING_TEST_SET, hasCheck, sendInTime } from "./competitions.js";
import { computeDigest } from "./parameters.js";
import { prepareValue, send, withdraw } from "./payments.js";
import { fetchJson } from "./requests.js";
import { ProjectUploads, readBytes } from "./uploads.js";

export async function topUp(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const { id, market, currency, token } = project;
  // The amounts are in the unit that the form names. The portal may not know the token's decimals.
  const unit = [currency, smallestUnitOf(token)].find(({ symbol }) => symbol === options.symbol);
  if (!unit) throw new Error(`Your wallet's node does not confirm that this project pays in ${options.symbol}.`);
  const [pool, budget] = [options.pool, options.budget].map((text) => unit.parse(text));
  if (!pool && !budget) throw new Error("Enter an amount for the prize pool or the evaluation budget.");
  const value = await prepareValue(session, project, pool + budget);
  const rows = { "Prize pool": currency.format(pool), "Evaluation budget": currency.format(budget) };
  await send(session, "Top up", { ...market.call("topUp", id, pool, budget), value }, { rows });
  return { text: `${currency.format(pool + budget)} was added to the escrow.` };
}

// Upload new metadata, and point the project to it. All other fields are kept, such as the link to the preprocessing.
export async function editMetadata(session, { project, uploadUrl, title, description }) {
  if (!title.trim()) throw new Error("The title is empty. Nothing was changed.");
  const { id, market } = await session.wallet.fetchProject(project);
  const old = await fetchJson(`/projects/${id}/files/metadata.json`);
  const content = new TextEncoder().encode(`${JSON.stringify({ ...old, title, description }, null, 1)}\n`);
  const cid = await new ProjectUploads(session, id, uploadUrl).putMetadata(content);
  await send(session, "Save the changes", market.call("setMetadata", id, cid), { rows: { Title: title } });
  return { text: "The changes are saved. The project's page will show them shortly." };
}

// Upload a competition's test set, and then release it. If it is already released, only upload it.
export async function releaseTestSet(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const { id, market } = project;
  const uploads = new ProjectUploads(session, id, options.uploadUrl);
  const { seal, phase, data } = await market.holdout.read("competitionOf", id);
  const prompt = { text: "Choose the .test-set.safetensors file that was created with the project.", accept: ".safetensors" };
  const { content, digest } = await session.dialog.askForFile("Test set file", prompt, async (file) => {
    const content = await readBytes(file);
    const digest = computeDigest(content);
    if (keccak256(digest) !== seal) throw new Error("This is not the file that was sealed when you published the project.");
    return { content, digest };
  });
  const isChecked = await hasCheck(project);
  let isStored = false;
  // This runs only after a simulation has shown that the release is due, because the upload makes the file public.
  const prepare = async () => {
    isStored = Boolean(await uploads.putTestSet(content));
  };
  if (phase === AWAITING_TEST_SET || data === zeroHash) {
    const next = isChecked ? "Operators then check it, and claims open with their verdict." : "Claims open at once.";
    const text = `This uploads the test set and makes it public. ${next}`;
    await sendInTime(session, project, "Release the test set", market.holdout.call("release", id, digest), { text, prepare });
  }
  if (!isStored) {
    await uploads.putTestSet(content).catch((error) => {
      throw new Error(`The test set is released, but not uploaded. Upload it again at once. ${error.message}`);
    });
  }
  const isChecking = isChecked && phase === AWAITING_TEST_SET;
  const next = isChecking ? "Come back for the result of its check: if that fails, you must release it again." : "";
  return { text: `The test set is public. ${next}`.trim() };
}

export async function close(session, { project, warning }) {
  const { id, market } = await session.wallet.fetchProject(project);
  const text = "A closed project accepts no more entries, and cannot be reopened. Pending submissions are still paid.";
  await send(session, "Close the project", market.call("closeProject", id), { text, warning });
  return { text: "The project is closed. You can withdraw the escrow once no submission is pending." };
}

// The market first credits the escrow to the owner, who then withdraws that credit.
export async function withdrawEscrow(session, options) {
  const { id, market, currency, token, poolFree, budgetFree } = await session.wallet.fetchProject(options.project);
  await send(session, "Return the escrow", market.call("withdrawEscrow", id), {
    text: "This is the first of two transactions. The second one moves the money to your wallet.",
    rows: { "Prize pool": currency.format(poolFree), "Evaluation budget": currency.format(budgetFree) },
  });
  return withdraw(session, { token });
}
