// The parts of the keys below a prefix, their sizes, and their changes while one looks at them.
import { call, readableRanges } from "./api.js";
import { fromBase64, keyText, prefixEnd, rangeOf, toPath } from "./bytes.js";
import { element, note } from "./dom.js";
import { Feed, ONCE, changed, failureNote } from "./feed.js";
import { Follower } from "./follow.js";
import { CUT_NAME_BYTES, cutNote, measure, sizeSummary, sizeTable } from "./space.js";
import { Table, tag } from "./table.js";
import { isPrefix, linkTo, partOf, trail } from "./trail.js";
import { previewOf } from "./value.js";

const SCANNED = 50; // keys of one request
const CHECKED = 10; // prefixes in one interval
const CHANGES = 50;

const readKeys = (range, limit) => call("kv/range", { ...range, limit, keys_only: true, serializable: true });

// The names of the first parts below a prefix.
class Names {
  all = new Set();
  doubted = new Set(); // prefixes that may have lost their last key
  reads = 0;

  constructor(prefix) {
    this.prefix = prefix;
    this.next = prefix; // where the parts begin that it does not know; null: it knows all
  }

  covers(name) {
    return this.next === null || name < this.next;
  }

  // Reads until it has at least `count` names. Returns the revision of its first read.
  async fill(count) {
    let revision;
    while (this.next !== null && this.all.size < count) {
      const { header, kvs = [], more } = await readKeys(rangeOf(this.prefix, this.next), SCANNED);
      revision ??= header.revision;
      ++this.reads;
      const parts = kvs.map((kv) => partOf(fromBase64(kv.key), this.prefix));
      for (const { name } of parts) this.all.add(name);
      // The rest of a prefix is skipped.
      const last = parts.at(-1);
      this.next = !more ? null : last.isPrefix ? prefixEnd(last.name) : `${last.name}\0`;
    }
    return revision;
  }

  async check() {
    for (const name of [...this.doubted].slice(0, CHECKED)) {
      if (!(await readKeys(rangeOf(name), 1)).kvs) this.all.delete(name);
      this.doubted.delete(name);
    }
  }

  apply(events, count) {
    for (const { type, kv } of events) {
      const { name, isPrefix } = partOf(fromBase64(kv.key), this.prefix);
      if (!this.covers(name)) continue;
      if (type !== "DELETE") {
        this.all.add(name);
        this.doubted.delete(name);
      } else if (isPrefix) {
        this.doubted.add(name);
      } else {
        this.all.delete(name);
      }
    }
    if (this.all.size <= 2 * count) return;
    const sorted = [...this.all].sort();
    this.next = sorted[count];
    this.all = new Set(sorted.slice(0, count));
    this.doubted = new Set([...this.doubted].filter((name) => this.all.has(name)));
  }
}

function commonPrefix(a, b) {
  let length = 0;
  while (length < a.length && a[length] === b[length]) ++length;
  return a.slice(0, length);
}

// A response has only the largest parts of `asked`. This measures the longer prefixes that the sorted `names` share.
async function measureNames(names, asked, sizes) {
  const groups = Map.groupBy(names.filter((name) => name !== asked && !sizes.has(name)), (name) => name[asked.length]);
  for (const group of groups.values()) {
    const { prefix, whole, parts, isCut } = await measure(commonPrefix(group[0], group.at(-1)));
    const found = isPrefix(prefix) ? [{ id: prefix, ...whole }] : parts.filter(({ id }) => group.includes(id));
    for (const part of found) sizes.set(part.id, part);
    if (isCut) await measureNames(group, prefix, sizes);
  }
}

function readableView({ key = "", range_end = "" }) {
  const [name, end] = [fromBase64(key), fromBase64(range_end)];
  if (end === "" || end === prefixEnd(name)) return linkTo({ name, isPrefix: end !== "" });
  return `from ${keyText(name)} ${end === "\0" ? "on" : `to ${keyText(end)}`}: use the search`;
}

export class PrefixPage {
  names = null;
  changes = []; // the newest first
  followedFrom = 0; // the revision after which the present watch began
  reading = Promise.resolve(); // events wait for it, so that an older response cannot undo them
  space = new Feed(() => this.measure(), ONCE);
  smallSizes = new Feed(() => this.measureShown(), ONCE);
  upkeep = new Feed(() => (this.reading = this.names.check().then(() => this.isByName && this.names.fill(this.table.most))));
  readable = new Feed(readableRanges, ONCE);
  permitted = new Table("You may read", [{ title: "keys", kind: "name", cell: readableView }], { empty: "You have no permission to read keys." });
  recent = new Table("Changes", [
    { title: "key", kind: "name", cell: ({ name, isDelete }) => [linkTo({ name }), isDelete && tag("deleted")] },
    { title: "value", kind: "preview wide", cell: (row) => row.preview },
    { title: "revision", kind: "number", cell: (row) => row.revision },
    { title: "time", kind: "number wide", cell: (row) => row.time },
  ], { most: CHANGES, empty: "Changes appear here as they happen." });

  constructor(prefix, order = "name") {
    this.prefix = prefix;
    this.watch = new Follower(rangeOf(prefix), () => this.load(), (events) => this.apply(events));
    const cell = ({ id, isDeleted }) => {
      const isPrefix = partOf(id, prefix).isPrefix || (id.length === CUT_NAME_BYTES && !this.names.all.has(id));
      return [linkTo({ name: id, isPrefix, bySize: !this.isByName }, keyText(id.slice(prefix.length)) || "(this key)"), isDeleted && tag("deleted")];
    };
    this.table = sizeTable("Keys", { title: "name", cell }, () => this.space.value.whole.total, { order, empty: "There are no keys here." });
  }

  get isDenied() {
    return Boolean(this.watch.error?.isDenied);
  }

  get feed() {
    return this.isDenied ? this.readable : this.watch;
  }

  async load() {
    const names = new Names(this.prefix);
    const revision = await names.fill(this.table.most);
    this.names = names;
    this.followedFrom = Number(revision);
    changed();
    return { revision, reads: names.reads };
  }

  async apply(events) {
    await this.reading.catch(() => {});
    this.names.apply(events, this.table.most);
    const time = new Date().toLocaleTimeString();
    const rows = events.slice(-CHANGES).map(({ type, kv }) => ({
      id: `${kv.mod_revision} ${kv.key}`,
      name: fromBase64(kv.key),
      revision: kv.mod_revision,
      time,
      isDelete: type === "DELETE",
      preview: previewOf(fromBase64(kv.value ?? "")),
    }));
    this.changes = [...rows.reverse(), ...this.changes].slice(0, CHANGES);
  }

  async measure() {
    const space = await measure(this.prefix);
    return { ...space, sizes: new Map(space.parts.map((part) => [part.id, part])), shown: 0 };
  }

  async measureShown() {
    const [space, shown] = [this.space.value, this.table.most];
    const names = [...this.names.all].sort().slice(0, shown).filter((name) => name.length < CUT_NAME_BYTES);
    await measureNames(names, this.prefix, space.sizes);
    space.shown = shown;
  }

  // In any other order, the rows are those of the measurement.
  get isByName() {
    return this.table.order === this.table.columns[0];
  }

  update() {
    this.feed.refresh();
    if (!this.names || this.feed !== this.watch) return;
    this.space.refresh();
    const lacksNames = this.isByName && this.names.next !== null && this.names.all.size < this.table.most;
    if (lacksNames || this.names.doubted.size > 0) this.upkeep.refresh();
    if (lacksNames || !this.isByName || !this.space.value?.isCut || this.space.value.shown === this.table.most) return;
    if (!this.smallSizes.error && !this.smallSizes.isBusy) this.smallSizes.again();
    this.smallSizes.refresh();
  }

  rows() {
    const { names } = this;
    const sizes = this.space.value?.sizes ?? new Map();
    const measured = [...sizes.keys()].filter((name) => !this.isByName || names.covers(name));
    return [...new Set([...names.all, ...measured])].map((id) => {
      const isKnown = names.covers(id) && id.length !== CUT_NAME_BYTES;
      return { id, ...sizes.get(id), isDeleted: isKnown ? !names.all.has(id) : sizes.get(id)?.keys === 0 };
    });
  }

  view() {
    if (this.feed === this.readable) {
      const rows = this.readable.value?.map((range, id) => ({ id, ...range }));
      return [trail(this.prefix), note("You have no permission to read all keys here."), rows && this.permitted.view(rows)];
    }
    if (!this.names) return [trail(this.prefix)];
    const rows = this.rows();
    const isCut = this.names.next !== null;
    const notes = [
      !this.isByName && this.space.value?.isCut && cutNote(),
      isCut && this.isByName && this.table.isReversed && note("Only the first names are reversed. The search finds the others."),
      this.space.value && this.table.shown.rows.some((row) => row.total === undefined) && note("A row without sizes has not been measured."),
      note(this.space.value?.isCut && "This list has only the largest of the deleted keys. ",
        element("a", { href: `#/deleted/${toPath(this.prefix)}` }, "List all deleted keys")),
      failureNote(this.upkeep, "The list"),
      failureNote(this.smallSizes, "Some sizes"),
    ];
    return [
      trail(this.prefix),
      sizeSummary(this.space),
      this.table.view(rows, { hasMore: this.isByName && isCut, onMore: () => this.upkeep.again(), notes }),
      this.recent.view(this.changes, {
        notes: note(this.changes.length === CHANGES && `These are the last ${CHANGES} changes. `,
          this.changes.at(-1)?.revision < this.followedFrom && `Changes up to revision ${this.followedFrom} may be missing.`),
      }),
    ];
  }
}

export class SizesPage extends PrefixPage {
  constructor(prefix) {
    super(prefix, "total");
  }
}
