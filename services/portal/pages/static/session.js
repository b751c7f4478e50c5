// Keeps track of who is signed in to this browser. Every page runs this file, so that a join link signs the previous
// student out even if it leads to an error page. The wallet script bundles a copy for the exported functions.

// Keys of localStorage. A project's number follows LINK and NAME, and may follow VISITOR.
const LINK = "join-link-";
const NAME = "join-name-";
const VISITOR = "visitor";
const SECRET = "account-secret";
const SIGNED_OUT = "signed-out-";

// A mail program may have escaped the "#", or cut the link off anywhere after it.
const JOIN_LINK = /(#|%(25)*23)join-|\/enter\/?(\?.*)?(#|%(25)*23)(j|jo|joi|join)?$/i;

/** Return whether a text is a join link, or the damaged rest of one. */
export function isJoinLink(text = "") {
  return JOIN_LINK.test(text);
}

/** Return the join links that are signed in. Only release 0.6.0 can have stored more than one. */
export function listLinks() {
  return listItems(LINK).map(([project, joinCode]) => ({
    projectId: Number(project),
    joinCode,
    name: localStorage.getItem(NAME + project) ?? "",
  }));
}

/** @param {{projectId: number, joinCode: string, name: string, address: string}} link */
export function signInWithLink({ projectId, joinCode, name, address }) {
  signEverybodyOut();
  localStorage.setItem(NAME + projectId, name);
  localStorage.setItem(VISITOR + projectId, address);
  localStorage.setItem(LINK + projectId, joinCode);
  announceChange();
}

/** Return the secret of the browser's own account, which needs no link, if that is signed in. */
export function findSecret() {
  return localStorage.getItem(SECRET);
}

/** Return the secrets of the browser's own accounts that were signed out without a confirmed backup. */
export function listSignedOutSecrets() {
  return listItems(SIGNED_OUT).map(([, secret]) => secret);
}

/** @param {string} secret */
export function signInWithSecret(secret) {
  setSecretAside();
  localStorage.setItem(SECRET, secret);
  localStorage.removeItem(SIGNED_OUT + secret);
}

/** @param {string} secret One whose owner has confirmed a backup. */
export function deleteSecret(secret) {
  if (findSecret() === secret) localStorage.removeItem(SECRET);
  localStorage.removeItem(SIGNED_OUT + secret);
}

/** Sign out of all classes and of the browser's own account, in every tab. */
export function signEverybodyOut() {
  setSecretAside();
  for (const prefix of [LINK, NAME, VISITOR]) {
    for (const [project] of listItems(prefix)) localStorage.removeItem(prefix + project);
  }
  announceChange();
}

// A student still has the link, but the browser may have the only copy of its own account's secret.
function setSecretAside() {
  const secret = findSecret();
  if (!secret) return;
  localStorage.setItem(SIGNED_OUT + secret, secret);
  localStorage.removeItem(SECRET);
}

/**
 * Call `show` now, and whenever somebody may have signed in or out: here, in another tab, or before "Back" was pressed.
 * @param {() => void} show
 */
export function followSession(show) {
  addEventListener("session", show);
  addEventListener("pageshow", show);
  addEventListener("storage", ({ key }) => key?.startsWith(VISITOR) || show());
  show();
}

function announceChange() {
  dispatchEvent(new Event("session"));
}

/**
 * Return the stored items with a prefix, as pairs of the key's rest and the value.
 * @param {string} prefix
 * @returns {[string, string][]}
 */
function listItems(prefix) {
  const items = Object.entries(localStorage).filter(([key]) => key.startsWith(prefix));
  return items.map(([key, value]) => [key.slice(prefix.length), value]);
}

/** @param {HTMLElement} banner */
function showBanner(banner) {
  const sentences = listLinks().map(({ projectId, name }) => {
    const address = localStorage.getItem(VISITOR + projectId) ?? "";
    return `Signed in to competition ${projectId} as ${name || `${address.slice(0, 6)}…${address.slice(-4)}`}.`;
  });
  banner.querySelector("strong")?.replaceChildren(sentences.join(" "));
  banner.hidden = sentences.length === 0;
}

function startPage() {
  const signOutAtLink = () => isJoinLink(location.href) && signEverybodyOut();
  signOutAtLink();
  addEventListener("hashchange", signOutAtLink);
  const banner = /** @type {HTMLElement} */ (document.getElementById("signed-in"));
  banner.querySelector("button")?.addEventListener("click", signEverybodyOut);
  followSession(() => showBanner(banner));
}

/** Return false if the browser blocks site data. Nobody can sign in then. */
export function hasStorage() {
  try {
    return Boolean(localStorage);
  } catch {
    return false;
  }
}

const isBundled = !import.meta.url.endsWith("/session.js");
if (!isBundled && hasStorage()) startPage();
