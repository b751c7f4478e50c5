// Client of the upload service (services/dropbox), and requests to the portal's own API.
import { sleep } from "./chain.js";
import { computeCid } from "./parameters.js";

const LAG_ATTEMPTS = 10;
const LAG_MS = 3_000;

export class UploadService {
  constructor(url, projectId) {
    if (!url) throw new Error("This project has no upload service. Use the command line with your own IPFS node.");
    this.url = `${url.replace(/\/$/, "")}/v1/projects/${projectId}`;
  }

  // Throw unless the service would accept a model of this size now.
  probe(bytes) {
    return fetchJson(`${this.url}?bytes=${bytes}`);
  }

  // Upload a file to the route `kind`, and return its CID.
  async put(kind, content, query = "") {
    const { cid } = await fetchJson(`${this.url}/${kind}${query}`, { method: "POST", body: new Blob([content]) });
    if (cid !== computeCid(content)) throw new Error("The upload service stored the file under a different CID.");
    return cid;
  }

  // The service refuses a test set until its own node has seen the release.
  async putTestSet(content) {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.put("test-set", content);
      } catch (error) {
        if (error.reason !== "wrong_phase" || attempt === LAG_ATTEMPTS) throw error;
        await sleep(LAG_MS);
      }
    }
  }
}

export async function fetchJson(url, options = {}) {
  let response;
  try {
    response = await fetch(url, { ...options, credentials: "omit", redirect: "error" });
  } catch {
    throw new Error(`${new URL(url, location).host} cannot be reached. Reload the page, and try again.`);
  }
  if (response.ok) return response.json();
  const { message, detail = `status ${response.status}`, reason } = await response.json().catch(() => ({}));
  throw Object.assign(new Error(`${new URL(url, location).host} refused the request: ${message || detail}`), { reason });
}

export async function readBytes(file) {
  return new Uint8Array(await file.arrayBuffer());
}
