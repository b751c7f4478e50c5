// Wallet actions of a project's owner.
import { keccak256 } from "viem";

import { computeDigest } from "./parameters.js";
import { prepareValue, send, withdraw } from "./payments.js";
import { fetchJson, readBytes, UploadService } from "./uploads.js";

export async function topUp(session, options) {
  const project = await session.wallet.fetchProject(options.project);
  const { id, market, currency } = project;
  const [pool, budget] = [options.pool, options.budget].map((text) => currency.parse(text));
  if (!pool && !budget) throw new Error("Enter an amount for the prize pool or the evaluation budget.");
  const value = await prepareValue(session, project, pool + budget);
  const rows = { "Prize pool": currency.format(pool), "Evaluation budget": currency.format(budget) };
  await send(session, "Top up", { ...market.call("topUp", id, pool, budget), value }, { rows });
  return { text: `${currency.format(pool + budget)} was added to the escrow.` };
}

// Upload new metadata, and point the project to it. All other fields are kept, such as the link to the preprocessing.
export async function editMetadata(session, { project, uploadUrl, title, description }) {
  const { id, market } = await session.wallet.fetchProject(project);
  session.dialog.say("Uploading the new text…");
  const old = await fetchJson(`/projects/${id}/files/metadata.json`);
  const content = new TextEncoder().encode(`${JSON.stringify({ ...old, title, description }, null, 1)}\n`);
  const cid = await new UploadService(uploadUrl, id).put("metadata", content);
  await send(session, "Save the changes", market.call("setMetadata", id, cid), { rows: { Title: title } });
  return { text: "The changes are saved. The project's page will show them shortly." };
}

// Release a competition's test set and upload it. If it is already released, only upload it.
export async function releaseTestSet(session, { project, uploadUrl }) {
  const { id, market } = await session.wallet.fetchProject(project);
  const service = new UploadService(uploadUrl, id);
  const { seal, claimsUntil } = await market.holdout.read("competitionOf", id);
  const prompt = { text: "Choose the .test-set.safetensors file that was created with the project.", accept: ".safetensors" };
  const { content, digest } = await session.dialog.askForFile("Test set file", prompt, async (file) => {
    const content = await readBytes(file);
    const digest = computeDigest(content);
    if (keccak256(digest) !== seal) throw new Error("This is not the file that was sealed when you published the project.");
    return { content, digest };
  });
  if (!claimsUntil) {
    await send(session, "Release the test set", market.holdout.call("release", id, digest), {
      text: "This makes the test set public, and starts the period in which entrants claim their gains.",
      prepare: async () => void (await service.probe(0)), // claims must not open while entrants cannot get the file
    });
  }
  session.dialog.say("Uploading the test set. Keep this page open.");
  await service.putTestSet(content).catch((error) => {
    throw new Error(`The test set is released, but not uploaded. Upload it again at once. ${error.message}`);
  });
  return { text: "The test set is public. Entrants can now score their models." };
}

export async function close(session, { project, warning }) {
  const { id, market } = await session.wallet.fetchProject(project);
  const text = "A closed project accepts no more models, and cannot be reopened. Pending submissions are still paid.";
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
