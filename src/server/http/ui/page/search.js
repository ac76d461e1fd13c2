// Finds keys by their names, also deleted ones. It reads the names of all keys that the user may read, but no values.
import { call, callsSignal, needLeader, readableRanges, replayDeletions } from "./api.js";
import { decodeText, fromBase64, rangeOf, toBase64 } from "./bytes.js";
import { button, countText, element, note } from "./dom.js";
import { Feed, ONCE, adviceFor, ageText } from "./feed.js";
import { Table, tag } from "./table.js";
import { linkTo, trail } from "./trail.js";

const SCANNED = 5000; // keys of one request

// What a search looks for. To find deleted keys, the member reads all its old revisions, which costs far more than the names.
const EXISTING = { existing: true, deleted: false };
const DELETED = { existing: false, deleted: true };
const BOTH = { existing: true, deleted: true };

// Only ASCII letters: other bytes are parts of characters.
const lowerCase = (bytes) => bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());

const deletedText = (count) => `${countText(count)} deleted ${count === 1 ? "key" : "keys"}`;

// The keys that contain a text.
export class SearchPage {
  feed = new Feed(() => this.search(), ONCE);
  table = new Table("Keys", [
    { title: "name", kind: "name", cell: ({ id, isDeleted }) => [linkTo({ name: id }), isDeleted && tag("deleted")] },
  ], { most: 200 });

  // With a `prefix`, it lists only deleted keys, and only those below the prefix.
  constructor(text, prefix = null) {
    Object.assign(this, { text, prefix });
    this.restart(prefix === null ? EXISTING : DELETED);
  }

  restart(asked) {
    this.asked = asked;
    this.sought = asked; // DELETED follows EXISTING if that has found nothing
    this.all = rangeOf(this.prefix ?? "");
    this.ranges = [this.all]; // that are left
    this.scanned = 0;
    this.found = new Map(); // by name, whether the key is deleted. The ranges of a user's roles may overlap
    this.compacted = 0;
    this.replayError = null;
    this.started = Date.now();
    this.feed.again();
  }

  // The sorted names that `matches` accepts, of the keys that have been deleted up to a revision. Some may exist again.
  async onceDeleted(range, revision, matches) {
    const names = new Set();
    const signal = callsSignal();
    try {
      const add = ({ key }) => matches(fromBase64(key)) && names.add(fromBase64(key));
      this.compacted = (await replayDeletions(range, 1, revision, add)).compacted;
    } catch (error) {
      if (signal.aborted) throw error;
      this.replayError = error;
    }
    return [...names].sort();
  }

  // Searches the next keys of the first range.
  async scan(matches) {
    const { key, range_end, candidates } = this.ranges[0];
    const { header, kvs = [], more } = await call("kv/range", { key, range_end, limit: SCANNED, keys_only: true, serializable: true });
    const keys = kvs.map((kv) => fromBase64(kv.key));
    const left = candidates ?? (this.sought.deleted ? await this.onceDeleted({ key, range_end }, Number(header.revision), matches) : []);
    const passed = left.splice(0, more ? left.findLastIndex((name) => name <= keys.at(-1)) + 1 : left.length);
    const existing = new Set(keys);
    for (const name of passed) if (!existing.has(name)) this.found.set(name, true);
    if (this.sought.existing) {
      for (const name of keys.filter(matches)) this.found.set(name, false);
      this.scanned += keys.length;
    }
    const goesOn = more && (this.sought.existing || left.length > 0);
    this.ranges.splice(0, 1, ...(goesOn ? [{ key: toBase64(`${keys.at(-1)}\0`), range_end, candidates: left }] : []));
  }

  // Goes on where the last call has stopped, until the table is full.
  async search() {
    const wanted = lowerCase(this.text);
    while (this.ranges.length > 0 && this.found.size < this.table.most) {
      try {
        await this.scan((name) => lowerCase(name).includes(wanted));
      } catch (error) {
        if (!error.isDenied || this.ranges[0] !== this.all || this.prefix !== null) throw error;
        this.ranges = await readableRanges();
      }
      if (this.ranges.length === 0 && this.found.size === 0 && !this.sought.deleted) [this.sought, this.ranges] = [DELETED, [this.all]];
    }
    await needLeader();
  }

  update() {
    this.feed.refresh();
  }

  view() {
    const { isBusy } = this.feed;
    const rows = [...this.found.keys()].sort().map((id) => ({ id, isDeleted: this.found.get(id) }));
    const deleted = rows.filter(({ isDeleted }) => isDeleted).length;
    const count = this.prefix !== null ? `Found ${deletedText(deleted)}. ` :
      `Found in ${countText(rows.length - deleted)} of ${countText(this.scanned)} keys${deleted > 0 ? `, and in ${deletedText(deleted)}` : ""}. `;
    return [
      trail(this.prefix ?? "", decodeText(this.text) ?? ""),
      note(count, isBusy ? "Searching… " : `Searched ${ageText(this.started)} ago. `, button("Search again", () => this.feed.isBusy || this.restart(this.asked))),
      !this.sought.deleted && !isBusy && note("Deleted keys are not included yet. ", button("Include deleted keys", () => this.feed.isBusy || this.restart(BOTH))),
      this.replayError && element("p", { class: "error" }, "Deleted keys are missing: ", adviceFor(this.replayError)),
      this.compacted > 0 && note(`Keys that were deleted before revision ${this.compacted} have been compacted, so the search cannot find them.`),
      rows.length > 0 && this.table.view(rows, { hasMore: !isBusy && this.ranges.length > 0, onMore: () => this.feed.again() }),
    ];
  }
}

export class DeletedPage extends SearchPage {
  constructor(prefix) {
    super("", prefix);
  }
}
