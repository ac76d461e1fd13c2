// The differences between two lists of lines, each of which has a `text`.

const CONTEXT = 3; // unchanged lines around a change
// Bounds time and memory. It allows about 4,000 changed lines.
const MOST_STEPS = 10_000_000;
const MOST_SHOWN_LINES = 5000;

const marked = (mark, lines) => lines.map((line) => ({ mark, line }));
const remark = (text) => marked("!", [{ text }]);

const endsWithAddition = (previous, removed) => removed === 0 || (removed < previous.length && previous[removed - 1] < previous[removed]);

// Myers' algorithm. reach[d][r]: how many lines of `before` are covered with d changes, of which r are removals.
// The last entry covers both lists. Null if that takes too many steps.
function reachOf(before, after) {
  const reach = [];
  for (let changes = 0, steps = 0; ; ++changes) {
    const [previous, row] = [reach.at(-1), []];
    reach.push(row);
    for (let removed = 0; removed <= changes; ++removed) {
      let i = changes === 0 ? 0 : endsWithAddition(previous, removed) ? previous[removed] : previous[removed - 1] + 1;
      let j = i + changes - 2 * removed;
      for (; i < before.length && j < after.length && before[i].text === after[j].text; ++i, ++j) ++steps;
      row.push(i);
      if (i === before.length && j === after.length) return reach;
      if (++steps > MOST_STEPS) return null;
    }
  }
}

// All lines of both, with the fewest changes.
function aligned(before, after) {
  const replaced = () => [...marked("-", before), ...marked("+", after)];
  if (before.length === 0 || after.length === 0) return replaced();
  const reach = reachOf(before, after);
  if (!reach) return [...remark("Too many lines differ to match them. All from the first change to the last are shown as replaced."), ...replaced()];
  const all = [];
  let [i, j, removed] = [before.length, after.length, reach.pop().length - 1];
  for (const previous of reach.reverse()) {
    const adds = endsWithAddition(previous, removed);
    for (const start = adds ? previous[removed] : previous[--removed] + 1; i > start; --i) all.push({ mark: " ", line: after[--j] });
    all.push(adds ? { mark: "+", line: after[--j] } : { mark: "-", line: before[--i] });
  }
  return [...marked(" ", after.slice(0, j)), ...all.reverse()];
}

// [{ mark: "-", "+" or " ", line }]; empty if the texts are equal. A line "…" replaces each run of unchanged lines.
// A line with the mark "!" says what the result lacks.
export function differences(before, after) {
  const shorter = Math.min(before.length, after.length);
  let [head, tail] = [0, 0];
  while (head < shorter && before[head].text === after[head].text) ++head;
  while (head + tail < shorter && before.at(-1 - tail).text === after.at(-1 - tail).text) ++tail;
  const middle = aligned(before.slice(head, before.length - tail), after.slice(head, after.length - tail));
  const cut = before.at(-1)?.rest === after.at(-1)?.rest ? [] : remark("Only the beginning of a long value is compared. kvctl history --diff compares all of it.");
  if (middle.length === 0) return cut;
  const all = [...marked(" ", after.slice(0, head)), ...middle, ...marked(" ", after.slice(after.length - tail))];
  const isShown = all.map((_, i) => all.slice(Math.max(0, i - CONTEXT), i + CONTEXT + 1).some(({ mark }) => mark !== " "));
  const shown = all.flatMap((entry, i) => (isShown[i] ? [entry] : i === 0 || isShown[i - 1] ? marked(" ", [{ text: "…" }]) : []));
  return [
    ...cut,
    ...(shown.length > MOST_SHOWN_LINES ? remark(`Only the first ${MOST_SHOWN_LINES} lines are shown. kvctl history --diff shows all.`) : []),
    ...shown.slice(0, MOST_SHOWN_LINES),
  ];
}
