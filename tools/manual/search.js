// The search page. It ranks the sections from `search_index.py` with MiniSearch (BM25), in the browser.
import MiniSearch from "minisearch";
import { stemmer } from "stemmer";

/**
 * @typedef {object} Section
 * @property {string} part
 * @property {string} page
 * @property {string} heading
 * @property {string} url
 * @property {number} weight
 * @property {string[]} passages
 * @property {string[]} [questions]
 */

const MAX_RESULTS = 20;
const EXCERPT_LENGTH = 260;
const WORD = /[\p{L}\p{N}]+/gu;
// People type whole questions, in which these words say nothing about the topic.
const STOP_WORDS = new Set(
  `a about am an and any are as at be by can could did do does for from get go goes had happen happens has have how i if in into
  is it its me much my need of on or our s should so t than that the their them then there this to want was we what
  when where which who why will with would you your`.split(/\s+/),
);
// The words of each group find each other. Add one if readers use another word than the manual does.
const SYNONYMS = [
  "pay paid payout",
  "win won winner",
  "lose lost forfeit",
  "send sent",
  "submit submission",
  "bond deposit",
  "cost fee price",
  "prize reward",
  "withdraw refund cash collect",
  "cancel close stop",
  "leave quit exit unregister unstake",
  "upgrade update",
  "extend postpone",
  "hardware cpu memory ram",
  "steal cheat",
  "reject refuse",
  "supported allowed",
  "big large size",
  "calculate compute",
  "offline outage downtime unreachable",
  "llm pretrained",
  "usdc token",
  "pytorch torch",
  "mac macos macbook osx",
  "gpu cuda",
  "wallet account",
  "forgot forget lost",
].map((group) => group.split(" ").map(stemmer));
const SYNONYM_WEIGHT = 0.6;
const HEADING_REPEATS = 4;
// A score grows by these factors if the query is a section's heading, or the home page's question that leads to it.
const HEADING_BONUS = 1.5;
const QUESTION_BONUS = 3;

/** @type {Section[]} */
const sections = Reflect.get(window, "manualSections");
/** @type {Map<string, string>} */
const stems = new Map();

/** Return a word's index term, or null for a stop word. @param {string} word */
function toTerm(word) {
  const lower = word.toLowerCase();
  if (STOP_WORDS.has(lower)) return null;
  const stem = stems.get(lower) ?? stemmer(lower);
  stems.set(lower, stem);
  return stem;
}

/** @param {string} text */
function tokenize(text) {
  return text.replace(/\bback up\b/gi, "backup").match(WORD) ?? [];
}

/** @param {string} text */
function listTerms(text) {
  return tokenize(text)
    .map(toTerm)
    .filter((term) => term !== null);
}

/** Headings are repeated in the only field. In a field of their own, common words would seem rare. */
function buildIndex() {
  const index = new MiniSearch({
    fields: ["text"],
    tokenize,
    processTerm: toTerm,
    searchOptions: { processTerm: (term) => term, bm25: { k: 1.6, b: 0.7, d: 0.3 } },
  });
  sections.forEach(({ page, heading, passages, questions = [] }, id) => {
    index.add({ id, text: [page, `${heading} `.repeat(HEADING_REPEATS), ...questions, ...passages].join(" ") });
  });
  return index;
}

/**
 * Look up one word of a query. Return each section's score, and the index terms that stand for the word.
 * @param {string} term
 */
function findTerm(term) {
  const synonyms = SYNONYMS.filter((group) => group.includes(term)).flat();
  const exact = index.search(term);
  const isKnown = exact.length > 0 || synonyms.length > 0;
  const similar = isKnown
    ? synonyms.flatMap((synonym) => index.search(synonym))
    : index.search(term, { prefix: true, fuzzy: 0.2 }); // an unfinished or mistyped word
  const matches = [...exact, ...similar.map((match) => ({ ...match, score: match.score * SYNONYM_WEIGHT }))];
  const ascending = matches.sort((a, b) => a.score - b.score); // so that the map keeps a section's best score
  return {
    scores: new Map(ascending.map((match) => [match.id, match.score])),
    terms: new Set(matches.flatMap((match) => match.terms)),
  };
}

/** @typedef {ReturnType<typeof findTerm>} QueryWord */

/**
 * Rank the sections by BM25. Having the words in one passage, or in the heading, multiplies the score.
 * @param {string} query
 */
function search(query) {
  const words = [...new Set(listTerms(query))].map(findTerm);
  const terms = new Set(words.flatMap((word) => [...word.terms]));
  const ids = new Set(words.flatMap((word) => [...word.scores.keys()]));
  const results = [...ids].map((id) => {
    const section = sections[id];
    const relevance = words.reduce((sum, word) => sum + (word.scores.get(id) ?? 0), 0);
    const { passage, count } = findBestPassage(section, words);
    const headingBonus = HEADING_BONUS * measureSimilarity(section.heading, words);
    const questions = (section.questions ?? []).map((question) => measureSimilarity(question, words));
    const questionBonus = QUESTION_BONUS * Math.max(0, ...questions);
    const score = relevance * section.weight * Math.sqrt(count) * (1 + headingBonus + questionBonus);
    return { section, passage, terms, score };
  });
  return results.sort((a, b) => b.score - a.score).slice(0, MAX_RESULTS);
}

/** @param {string[]} terms @param {QueryWord[]} words */
function countWords(terms, words) {
  return words.filter((word) => terms.some((term) => word.terms.has(term))).length;
}

/**
 * Return how closely a heading or a question matches the query, from 0 to 1.
 * @param {string} text @param {QueryWord[]} words
 */
function measureSimilarity(text, words) {
  const terms = listTerms(text);
  const shared = countWords(terms, words);
  return shared === 0 ? 0 : (shared / words.length) ** 2 * Math.min(1, shared / terms.length);
}

/**
 * Return the passage that has most of the query's words, together with its headings.
 * @param {Section} section @param {QueryWord[]} words
 */
function findBestPassage({ page, heading, passages, questions = [] }, words) {
  const titles = listTerms([page, heading, ...questions].join(" "));
  const counted = passages.map((passage) => {
    const own = listTerms(passage);
    return { passage, count: countWords([...titles, ...own], words), ownCount: countWords(own, words) };
  });
  return counted.sort((a, b) => b.count - a.count || b.ownCount - a.ownCount)[0];
}

/** @param {string} tag @param {...(string | Node)} children */
function element(tag, ...children) {
  const node = document.createElement(tag);
  node.append(...children);
  return node;
}

/**
 * Show the part of a passage around its first match, with the matches marked.
 * @param {string} passage @param {Set<string>} terms
 */
function renderExcerpt(passage, terms) {
  const isMatch = (/** @type {string} */ word) => terms.has(toTerm(word) ?? "");
  const first = [...passage.matchAll(WORD)].find(([word]) => isMatch(word))?.index ?? 0;
  const start = first < EXCERPT_LENGTH / 2 ? 0 : passage.indexOf(" ", first - EXCERPT_LENGTH / 4) + 1;
  const end = start + EXCERPT_LENGTH;
  const text = `${start > 0 ? "… " : ""}${passage.slice(start, end)}${end < passage.length ? " …" : ""}`;
  const pieces = text.split(new RegExp(`(${WORD.source})`, "u"));
  return element("p", ...pieces.map((piece) => (isMatch(piece) ? element("mark", piece) : piece)));
}

/** @param {ReturnType<typeof search>[number]} result */
function renderResult({ section, passage, terms }) {
  const link = element("a", section.heading);
  // A text fragment scrolls to one item of a long list. Browsers that lack them go to the heading.
  const opening = encodeURIComponent(passage.split(" ", 4).join(" ")).replaceAll("-", "%2D");
  const isListItem = sections.filter(({ url }) => url === section.url).length > 1;
  link.setAttribute("href", isListItem ? `${section.url}:~:text=${opening}` : section.url);
  return element("li", element("small", `${section.part} › ${section.page}`), link, renderExcerpt(passage, terms));
}

/** @param {string} query */
function showResults(query) {
  const results = search(query);
  const advice = query.trim() ? "Nothing was found. Try other words." : "Type a question or a few words above.";
  document.getElementById("search-status")?.replaceChildren(results.length > 0 ? `Results for “${query}”` : advice);
  document.getElementById("search-results")?.replaceChildren(...results.map(renderResult));
}

const index = buildIndex();
const input = /** @type {HTMLInputElement} */ (document.querySelector(".manual-search input"));
input.value = new URLSearchParams(location.search).get("q") ?? "";
input.addEventListener("input", () => {
  history.replaceState(null, "", `?${new URLSearchParams({ q: input.value })}`); // for the Back button
  showResults(input.value);
});
showResults(input.value);
