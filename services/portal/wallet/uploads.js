// Uploads a project's files to operators' gateways or an upload service, as zarathustra/gateways/project_uploads.py does.
import { sleep } from "./chain.js";
import { fetchDirectory, replicate } from "./gateways.js";
import { computeCid } from "./parameters.js";
import { fetchJson, probeBlock, uploadFile } from "./requests.js";

const LAG_ATTEMPTS = 10;
const LAG_MS = 3_000;

export class ProjectUploads {
  constructor({ wallet, dialog }, projectId, serviceUrl) {
    Object.assign(this, { wallet, dialog, path: `/v1/projects/${projectId}`, service: serviceUrl?.replace(/\/$/, "") });
  }

  // Throw unless a model of this size would be accepted now, also by any proxy.
  probe(bytes) {
    const ask = async (server, signal) => {
      await fetchJson(`${server}${this.path}?bytes=${bytes}`, { signal });
      await probeBlock(server, bytes, signal);
    };
    return this.#deliver(ask, ask, {});
  }

  // The salt proves that it is this model's turn, which exempts it from quotas that others can use up.
  putModel(content, ticket) {
    return this.#put("the entry", "submissions", content, { query: `?cid=${ticket.parameters_cid}&salt=${ticket.salt}` });
  }

  // Without its ticket, gateways take a model as a file that the chain names.
  putRevealedModel(content) {
    return this.#put("the entry", "submissions", content, { query: `?cid=${computeCid(content)}`, gatewayPath: "/v1/files" });
  }

  putTestSet(content) {
    return this.#put("the test set", "test-set", content, { serviceAttempts: LAG_ATTEMPTS });
  }

  putMetadata(content) {
    return this.#put("the new text", "metadata", content, {});
  }

  // Upload a file, and return its CID.
  async #put(name, route, content, { query = "", gatewayPath, serviceAttempts = 1 }) {
    const [cid, path, showProgress] = [computeCid(content), `${this.path}/${route}`, this.dialog.startUpload(name)];
    const send = async (server, path, attempts, signal) => {
      const onProgress = (fraction) => showProgress(server, fraction);
      const answer = await retryWhileLagging(attempts, () => uploadFile(server, path, content, { query, signal, onProgress }));
      if (answer.cid !== cid) throw new Error("The server stored the file under a different CID.");
    };
    const toGateway = async (server, signal) => {
      await send(server, gatewayPath ?? path, LAG_ATTEMPTS, signal);
      const { bytes } = await fetchJson(`${server}/v1/files/${cid}`, { signal });
      if (bytes !== content.length) throw new Error("The gateway has not kept the file.");
    };
    await this.#deliver(toGateway, (server) => send(server, path, serviceAttempts), { bytes: content.length, seed: cid + query });
    return cid;
  }

  // The upload service gets a copy only if the gateways fail, or if some operators have none.
  async #deliver(toGateway, toService, options) {
    const directory = await fetchDirectory(this.wallet);
    if (!directory.peers.length) {
      if (this.service) return toService(this.service);
      throw new Error("No gateway or upload service takes this project's files. Use the command line with your own IPFS node.");
    }
    const replicating = replicate(directory, toGateway, options);
    if (!this.service) return replicating;
    const isEnough = await replicating.then(() => true, () => false);
    if (!isEnough || 3n * directory.unlistedStake > directory.totalStake) await toService(this.service);
    else if (directory.unlistedStake) await toService(this.service).catch(() => {});
  }
}

// A server refuses a file until its own node has seen that it is due.
async function retryWhileLagging(attempts, send) {
  for (; ; await sleep(LAG_MS)) {
    try {
      return await send();
    } catch (error) {
      if (error.reason !== "wrong_phase" || !--attempts) throw error;
    }
  }
}

export async function readBytes(file) {
  return new Uint8Array(await file.arrayBuffer());
}
