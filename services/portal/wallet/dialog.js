// The modal dialog (templates/wallet.html) that leads the user through one action: prompts, progress and the result.
import { explain } from "./chain.js";

const element = document.getElementById("wallet-dialog");
const part = (name) => element.querySelector(`[data-part="${name}"]`);
let current;

// Escape fires "cancel" at once. "close" comes later, when the next action may already have opened the dialog.
element.addEventListener("cancel", () => current.close());

// Run `action(dialog)`, and show the message that it returns, or its error, with the `command` that cures it.
export async function runInDialog(title, action) {
  const dialog = (current = new Dialog(title));
  element.showModal();
  try {
    const result = await action(dialog);
    if (result === undefined) dialog.close();
    else dialog.finish("good", result);
  } catch (error) {
    dialog.finish("bad", { text: explain(error), command: error?.command });
  }
}

// Once the user has closed it, prompts throw but progress messages do not: an upload that must follow a transaction
// still happens.
class Dialog {
  #abort = new AbortController();

  constructor(title) {
    this.title = title;
    this.say("Waiting for your wallet…");
  }

  close() {
    if (!this.#abort.signal.aborted) element.close();
    this.#abort.abort();
  }

  // Show the dialog again after the user has closed it, unless another action is using it by now.
  reopen() {
    if (element.open) return;
    [current, this.#abort] = [this, new AbortController()];
    element.showModal();
    this.say("Reading the chain…");
  }

  throwIfClosed() {
    this.#abort.signal.throwIfAborted();
  }

  say(text) {
    this.#show({ text, tone: "busy" });
  }

  // Announce an upload, and return a function that shows the fraction that a server has received.
  startUpload(name) {
    const [field, bars] = [create("div", ""), new Map()];
    this.#show({ text: `Uploading ${name}. Keep this page open.`, tone: "busy", field });
    return (server, fraction) => {
      if (!bars.has(server)) {
        const label = field.appendChild(create("label", new URL(server).host, { className: "field" }));
        bars.set(server, label.appendChild(create("progress", "")));
      }
      bars.get(server).value = fraction;
    };
  }

  // `link` is a label and a URL.
  finish(tone, { text, command, link }) {
    const controls = link ? [create("a", link[0], { href: link[1], className: "button main" })] : [];
    this.#show({ text, tone, command, controls });
  }

  // Resolve when the user presses the button `title`. `rows` maps labels to values.
  confirm(title, { text = "", rows, warning, command }) {
    return this.#prompt((resolve) => {
      const button = create("button", title, { className: "main", onclick: resolve });
      return { title, text, rows, warning, command, controls: [button] };
    });
  }

  // Return the value of the chosen option. `options` are pairs of label and value.
  choose(text, options) {
    return this.#prompt((resolve) => ({
      text,
      controls: options.map(([label, value]) => create("button", label, { onclick: () => resolve(value) })),
    }));
  }

  // Ask for a file until `read(file)` accepts one, and return its result.
  async askForFile(label, { text, accept }, read) {
    for (let warning; ; ) {
      const file = await this.#prompt((resolve) => {
        const field = create("label", label, { className: "field" });
        field.append(create("input", "", { type: "file", accept, onchange: ({ target }) => resolve(target.files[0]) }));
        return { text, warning, field };
      });
      this.say("Checking the file…");
      try {
        return await read(file);
      } catch (error) {
        warning = explain(error);
      }
    }
  }

  // Ask for a line of text until `read(text)` accepts one, and return its result.
  async askForText(label, { text, value, button }, read) {
    for (let warning; ; ) {
      value = await this.#prompt((resolve) => {
        const input = create("input", "", { value, autocomplete: "off", spellcheck: false });
        const submit = () => resolve(input.value.trim());
        input.onkeydown = ({ key, isComposing }) => void (key === "Enter" && !isComposing && submit());
        const field = create("label", label, { className: "field" });
        field.append(input);
        return { text, warning, field, controls: [create("button", button, { className: "main", onclick: submit })] };
      });
      try {
        return await read(value);
      } catch (error) {
        warning = explain(error);
      }
    }
  }

  #prompt(build) {
    this.throwIfClosed();
    return new Promise((resolve, reject) => {
      this.#abort.signal.addEventListener("abort", reject);
      this.#show({ ...build(resolve), closeLabel: "Cancel" });
    });
  }

  #show({ title = this.title, text, tone = "", rows = {}, warning, command, field, controls = [], closeLabel = "Close" }) {
    if (this.#abort.signal.aborted) return;
    part("title").textContent = title;
    part("text").textContent = text;
    part("text").className = ["good", "bad"].includes(tone) ? `callout ${tone}` : tone;
    part("rows").replaceChildren(...Object.entries(rows).map(createRow));
    part("warning").textContent = warning ?? "";
    part("command").textContent = command ?? "";
    part("field").replaceChildren(field ?? "");
    part("controls").replaceChildren(...controls, create("button", closeLabel, { onclick: () => this.close() }));
    part("title").focus(); // not the main button: a repeated key press must not confirm a payment
  }
}

function createRow([label, value]) {
  const row = document.createElement("div");
  row.append(create("dt", label), create("dd", value));
  return row;
}

export function create(tag, textContent, properties = {}) {
  return Object.assign(document.createElement(tag), { textContent }, properties);
}
