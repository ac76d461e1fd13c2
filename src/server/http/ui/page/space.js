// What `kvctl usage` shows: the room that keys take. A measurement looks at every key below its prefix.
import { call } from "./api.js";
import { fromBase64, toBase64 } from "./bytes.js";
import { bytesText, countText, element, note } from "./dom.js";
import { ageNote, failureNote } from "./feed.js";
import { Table, figure } from "./table.js";

export const MOST_PARTS = 1000; // of one response
export const CUT_NAME_BYTES = 512;
const PATIENCE_MS = 60_000;

export function sizeOf({ keys = 0, bytes = 0, old_versions = 0, old_bytes = 0 } = {}) {
  return { keys: Number(keys), bytes: Number(bytes), oldVersions: Number(old_versions), oldBytes: Number(old_bytes), total: Number(bytes) + Number(old_bytes) };
}

// The size of all keys below the prefix, and its largest parts as rows, the largest first. A part's `id` is its name.
export async function measure(prefix) {
  const { total, parts = [] } = await call("kvd/space", { prefix: toBase64(prefix), most: MOST_PARTS }, { patience: PATIENCE_MS });
  return { prefix, whole: sizeOf(total), parts: parts.map(({ name, space }) => ({ id: fromBase64(name), ...sizeOf(space) })), isCut: parts.length === MOST_PARTS };
}

// `first`: the column with the names. `whole()`: the bytes that fill a bar.
export function sizeTable(title, first, whole, options) {
  return new Table(title, [
    { kind: "name", value: (row) => row.id, ...first },
    figure("keys", "keys", countText, "wide"),
    figure("size", "bytes", bytesText, "wide"),
    figure("old versions", "oldVersions", countText, "wide"),
    figure("old size", "oldBytes", bytesText),
    figure("total", "total", bytesText),
  ], { order: "total", shares: (row) => row.total !== undefined && [row.bytes / whole(), row.oldBytes / whole()], ...options });
}

// The sums, which are also the legend of the bars, and the age of the measurement in `feed`.
export function sizeSummary(feed) {
  const { whole } = feed.value ?? {};
  return [
    element("div", { class: "totals" },
      whole && element("p", {}, element("strong", {}, bytesText(whole.total)),
        element("span", { class: "line0" }, `${bytesText(whole.bytes)} in ${countText(whole.keys)} ${whole.keys === 1 ? "key" : "keys"}`),
        element("span", { class: "line1" }, `${bytesText(whole.oldBytes)} in ${countText(whole.oldVersions)} old ${whole.oldVersions === 1 ? "version" : "versions"}`)),
      ageNote(feed, ["Measuring", "Sizes measured", "Measure"])),
    failureNote(feed, "The sizes"),
  ];
}

export const cutNote = () => note(`Only the ${countText(MOST_PARTS)} largest parts are compared.`);
