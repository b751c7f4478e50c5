// Pages are complete without this. It keeps them current, says how long ago things were, and copies commands.
"use strict";

const main = document.getElementById("main");
const units = [["day", 86400], ["hour", 3600], ["minute", 60]];
const words = new Intl.RelativeTimeFormat("en", { numeric: "auto" });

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

function offerCopies() {
  if (!navigator.clipboard) return; // browsers give it to pages with TLS only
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

// Replace the parts that changed, and only those, so that the reader keeps place, focus and selection.
async function refresh() {
  const answer = await fetch(location.href);
  if (!answer.ok) return;
  const current = new DOMParser().parseFromString(await answer.text(), "text/html").getElementById("main");
  if (current.dataset.look !== main.dataset.look) return reload(); // the portal has a new release
  const known = new Map(parts.map((part) => [part.id, part]));
  parts = [...current.querySelectorAll(":scope [id]")].map((part) => ({ id: part.id, html: part.innerHTML }));
  for (const part of parts) {
    const shown = document.getElementById(part.id);
    if (!shown || !known.has(part.id)) return reload();
    if (known.get(part.id).html !== part.html) shown.innerHTML = part.html;
  }
  decorate();
}

// A reload would interrupt a wallet transaction, so it waits until the dialog is closed.
function reload() {
  const dialog = document.querySelector("dialog[open]");
  if (dialog) dialog.addEventListener("close", reload, { once: true });
  else location.reload();
}

function decorate() {
  tellAges();
  offerCopies();
}

// Follow the stream while the page is in sight. Browsers open only six connections to a site, for all of its tabs.
function follow(project) {
  let stream, waiting;
  let seconds = 5; // before a new stream; longer each time that none opens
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
      refreshSoon(); // the stream tells nothing that happened before it opened
    });
    // After a lost connection the browser comes back by itself, but not after a refusal, such as 503 or 429.
    stream?.addEventListener("error", ({ target }) => {
      if (target.readyState !== EventSource.CLOSED) return;
      setTimeout(() => target === stream && change(), seconds * 1000);
      seconds = Math.min(2 * seconds, 60);
    });
    stream?.addEventListener("message", (event) => {
      if (!project || JSON.parse(event.data).project_id === Number(project)) refreshSoon();
    });
  };
  setInterval(() => document.hidden || refreshSoon(), 300_000); // some proxies keep a stream's news to themselves
  // A deadline passes without an event, and the phase changes with the first block after it.
  const isDue = () => Date.parse(main.querySelector("[data-changes-at]")?.dataset.changesAt) <= Date.now();
  setInterval(() => !document.hidden && isDue() && refreshSoon(), 10_000);
  document.addEventListener("visibilitychange", change);
  addEventListener("pagehide", () => stream?.close());
  addEventListener("pageshow", change);
}

let parts = [...main.querySelectorAll("[id]")].map((part) => ({ id: part.id, html: part.innerHTML }));
decorate();
setInterval(tellAges, 30_000);
if ("live" in main.dataset) follow(main.dataset.live);
