// Shows a student's own file names and notes in a class. Pages never contain them, and relayers send them only to a
// request that the student or the host has signed.

/** @typedef {{commitments: string[], file_hash: string, text: string, time: number, signature: string}} Note */
/** @typedef {{
 *   wallet: {account: string},
 *   sign: (type: string, message: object) => Promise<string>,
 *   request: (path: string, options: object) => Promise<{rows: {note: Note | null}[]}>,
 * }} Relayer */

/**
 * Fill in the notes of the page's list of entries if that is the visitor's own, and otherwise remove them.
 * @param {() => string | undefined} findAddress Returns the account that is signed in.
 * @param {() => Promise<Relayer>[]} connectRelayers Connects as that account.
 */
export async function showPrivateNotes(findAddress, connectRelayers) {
  const findList = () => /** @type {HTMLElement | null} */ (document.querySelector("[data-private-notes]"));
  const isOwn = () => findList()?.dataset.entrant === findAddress();
  const project = findList()?.dataset.privateNotes;
  if (!project) return;
  const requests = isOwn() ? connectRelayers().map(async (relayer) => fetchNotes(await relayer, project)) : [];
  /** @type {Note[]} */
  const notes = [];
  const show = () => {
    const shown = isOwn() ? notes.toSorted((first, second) => first.time - second.time) : []; // somebody may have signed out
    const texts = new Map(shown.map(({ commitments, text }) => [commitments[0], text]));
    for (const cell of findList()?.querySelectorAll("[data-note-of]") ?? []) {
      cell.textContent = texts.get(cell.getAttribute("data-note-of") ?? "") ?? "";
    }
  };
  if (!requests.length) show();
  // A relayer that is down must not delay the notes that another one has.
  const receive = async (/** @type {Promise<Note[]>} */ request) => {
    notes.push(...(await request));
    show();
  };
  await Promise.allSettled(requests.map(receive));
}

/**
 * Return the notes that the account has signed. Its signatures are deterministic, so signing again checks them.
 * @param {Relayer} relayer
 * @param {string} project
 */
async function fetchNotes(relayer, project) {
  const [projectId, account] = [BigInt(project), relayer.wallet.account.toLowerCase()];
  const time = Math.floor(Date.now() / 1_000);
  const signature = await relayer.sign("NotesAccess", { projectId, account, time });
  const headers = { "X-Signed-Message": JSON.stringify({ time, signature }) };
  const { rows } = await relayer.request(`projects/${project}/history/${account}`, { headers });
  const genuine = [];
  for (const { note } of rows) {
    if (!note?.text) continue;
    const expected = await relayer.sign("EntryNote", { ...note, projectId, fileHash: note.file_hash });
    if (expected === note.signature) genuine.push(note);
  }
  return genuine;
}
