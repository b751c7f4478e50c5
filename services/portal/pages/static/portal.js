// Optional enhancements: live updates, local and relative times, copy buttons and the visitor's own rows. Every page works without them.
"use strict";

const main = document.getElementById("main");
const units = [["day", 86400], ["hour", 3600], ["minute", 60]];
const words = new Intl.RelativeTimeFormat("en", { numeric: "auto" });
const localTime = new Intl.DateTimeFormat("en-US", {
  day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", hourCycle: "h23", timeZoneName: "short",
});

function describeAge(seconds) {
  const [unit, length] = units.find(([, length]) => seconds >= length) ?? ["second", 1];
  return words.format(-Math.floor(seconds / length), unit);
}

function tellAges() {
  for (const time of document.querySelectorAll("time.ago")) {
    time.title ||= time.textContent;
    time.textContent = describeAge(Math.max(0, (Date.now() - Date.parse(time.dateTime)) / 1000));
  }
}

// The server writes "8 Jan 2027, 05:28 UTC", which stays in the tooltip.
function showLocalTimes() {
  for (const time of main.querySelectorAll("time:not(.ago)")) {
    const fields = localTime.formatToParts(new Date(time.dateTime)).map(({ type, value }) => [type, value]);
    const { day, month, year, hour, minute, timeZoneName } = Object.fromEntries(fields);
    const text = `${time.matches(".estimate") ? "about " : ""}${day} ${month} ${year}, ${hour}:${minute} ${timeZoneName}`;
    if (text === time.textContent) continue;
    time.title ||= time.textContent;
    time.textContent = text;
  }
}

function offerCopies() {
  if (!navigator.clipboard) return; // only available in secure contexts
  for (const block of main.querySelectorAll("pre:not(:has(button))")) {
    const button = document.createElement("button");
    button.textContent = "Copy";
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(block.querySelector("code").textContent);
      button.textContent = "Copied";
    });
    block.append(button);
  }
  for (const code of main.querySelectorAll(".copy:not(:has(+ .copies))")) {
    const button = document.createElement("button");
    button.className = "copies";
    button.textContent = "Copy";
    button.setAttribute("aria-label", `Copy ${code.textContent}`);
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(code.textContent);
      button.textContent = "Copied";
    });
    code.after(button);
  }
}

// Replace only the parts that changed, so that the reader keeps scroll position, focus and selection.
async function refresh() {
  const answer = await fetch(location.href);
  if (!answer.ok) return;
  const current = new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("main");
  if (current.dataset.look !== main.dataset.look) return reload(); // the portal has a new release
  const known = new Map(parts.map((part) => [part.id, part]));
  parts = [...current.querySelectorAll(":scope [id]")].map((part) => ({ id: part.id, html: part.innerHTML }));
  let hasChanged = false;
  for (const part of parts) {
    const shown = document.getElementById(part.id);
    if (!shown || !known.has(part.id)) return reload();
    if (known.get(part.id).html === part.html) continue;
    shown.innerHTML = part.html;
    hasChanged = true;
  }
  if (hasChanged) dispatchEvent(new Event("content")); // for wallet/private_notes.js
  for (const id of known.keys()) if (!parts.some((part) => part.id === id)) document.getElementById(id)?.remove();
  decorate();
}

// A reload would interrupt a wallet transaction, so it waits until the dialog is closed.
function reload() {
  const dialog = document.querySelector("dialog[open]");
  if (dialog) dialog.addEventListener("close", reload, { once: true });
  else location.reload();
}

// Open the holder's part of an account page for a link to #holder, and once the account's own wallet is connected.
function followHolder(section) {
  const link = document.getElementById("wallet-account");
  const check = () => (section.open ||= location.hash === "#holder" || link.href.endsWith(section.dataset.account));
  new MutationObserver(check).observe(link, { attributeFilter: ["href"] });
  check();
}

// wallet/account.js stores the visitor's address, so that pages are the same for everybody and can be cached.
function findVisitor() {
  try {
    return localStorage.getItem(`visitor${location.pathname.split("/")[2]}`) || localStorage.getItem("visitor");
  } catch {
    return null; // the browser blocks site data
  }
}

function markVisitor() {
  const [address, tab] = [findVisitor(), main.querySelector('.tabs [href*="/entries"]')];
  for (const part of main.querySelectorAll("[data-entrant]")) part.classList.toggle("mine", part.dataset.entrant === address);
  if (!tab) return;
  tab.pathname = tab.pathname.replace(/entries.*/, address ? `entries/${address}` : "entries");
  if (address && location.pathname.endsWith("/entries")) location.replace(tab.href);
  if (tab.pathname === location.pathname) for (const one of tab.parentNode.children) one.ariaCurrent = one === tab ? "page" : null;
}

function decorate() {
  markVisitor();
  tellAges();
  showLocalTimes();
  offerCopies();
}

// Follow the event stream only while the tab is visible: browsers allow six connections per site across all tabs.
function follow(project) {
  let stream, waiting;
  let seconds = 5; // the reconnection delay, which doubles after each failure
  const refreshSoon = () => {
    waiting ??= setTimeout(() => {
      waiting = undefined;
      refresh();
    }, 500);
  };
  const change = () => {
    stream?.close();
    stream = document.hidden ? undefined : new EventSource("/v1/events");
    stream?.addEventListener("open", () => {
      seconds = 5;
      refreshSoon(); // catch up on changes from before the stream opened
    });
    // The browser reconnects by itself after a lost connection, but not after an error status such as 503 or 429.
    stream?.addEventListener("error", ({ target }) => {
      if (target.readyState !== EventSource.CLOSED) return;
      setTimeout(() => target === stream && change(), seconds * 1000);
      seconds = Math.min(2 * seconds, 60);
    });
    stream?.addEventListener("message", (event) => {
      if (!project || JSON.parse(event.data).project_id === Number(project)) refreshSoon();
    });
  };
  setInterval(() => document.hidden || refreshSoon(), 300_000); // some proxies buffer the stream
  // A deadline passes without an event, and the phase changes with the first block after it.
  const isDue = () => Date.parse(main.querySelector("[data-changes-at]")?.dataset.changesAt) <= Date.now();
  setInterval(() => !document.hidden && isDue() && refreshSoon(), 10_000);
  document.addEventListener("visibilitychange", change);
  addEventListener("pagehide", () => stream?.close());
  addEventListener("pageshow", change);
}

let parts = [...main.querySelectorAll("[id]")].map((part) => ({ id: part.id, html: part.innerHTML }));
decorate();
main.querySelectorAll(".holder").forEach(followHolder);
for (const event of ["storage", "visitor", "session"]) addEventListener(event, markVisitor);
addEventListener("content", showLocalTimes);
setInterval(tellAges, 30_000);
if ("live" in main.dataset) follow(main.dataset.live);
