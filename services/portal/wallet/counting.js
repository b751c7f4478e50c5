// The rule for the entries that count, as in zarathustra/core/competition/counting.py.
export const RELAYED_SLOTS = 3;

// `ordered` has the commitments, the oldest first, and so has the result. `scores` has their public scores.
export function selectCounting(ordered, scores, picks, slots, countsBest) {
  const latest = [...new Set([...ordered].reverse())];
  const best = latest.filter((one) => countsBest && one in scores).sort((one, other) => scores[other] - scores[one]).slice(0, 1);
  const byPriority = [...new Set([...best, ...latest])].sort((one, other) => picks.includes(other) - picks.includes(one));
  return latest.filter((one) => byPriority.slice(0, slots).includes(one)).reverse();
}
