// Finds the keys that contain a text. It reads the names of all keys that the user may read, but no values.
import { call, needLeader, readableRanges } from "./api.js";
import { decodeText, fromBase64, toBase64 } from "./bytes.js";
import { button, countText, note } from "./dom.js";
import { Feed, ONCE, ageText } from "./feed.js";
import { Table } from "./table.js";
import { linkTo, trail } from "./trail.js";

const SCANNED = 5000; // keys of one request
const ALL = { key: toBase64("\0"), range_end: toBase64("\0") };

// Only ASCII letters: other bytes are parts of characters.
const lowerCase = (bytes) => bytes.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());

export class SearchPage {
  feed = new Feed(() => this.search(), ONCE);
  table = new Table("Keys", [{ title: "name", kind: "name", cell: ({ id }) => linkTo({ name: id }) }], { most: 200 });

  constructor(text) {
    this.text = text;
    this.restart();
  }

  restart() {
    this.ranges = [ALL]; // that are left
    this.scanned = 0;
    this.found = new Set(); // the ranges of a user's roles may overlap
    this.started = Date.now();
    this.feed.again();
  }

  // Goes on where the last call has stopped, until the table is full.
  async search() {
    const wanted = lowerCase(this.text);
    while (this.ranges.length > 0 && this.found.size < this.table.most) {
      const { key, range_end } = this.ranges[0];
      try {
        const { kvs = [], more } = await call("kv/range", { key, range_end, limit: SCANNED, keys_only: true, serializable: true });
        const keys = kvs.map((kv) => fromBase64(kv.key));
        for (const name of keys) if (lowerCase(name).includes(wanted)) this.found.add(name);
        this.scanned += keys.length;
        this.ranges.splice(0, 1, ...(more ? [{ key: toBase64(`${keys.at(-1)}\0`), range_end }] : []));
      } catch (error) {
        if (!error.isDenied || this.ranges[0] !== ALL) throw error;
        this.ranges = await readableRanges();
      }
    }
    await needLeader();
  }

  update() {
    this.feed.refresh();
  }

  view() {
    const { isBusy } = this.feed;
    const hasMore = !isBusy && this.ranges.length > 0;
    return [
      trail("", decodeText(this.text) ?? ""),
      note(`Found in ${countText(this.found.size)} of ${countText(this.scanned)} keys. `,
        isBusy ? "Searching…" : [`Searched ${ageText(this.started)} ago. `, button("Search again", () => this.restart())]),
      this.found.size > 0 && this.table.view([...this.found].map((id) => ({ id })), { hasMore, onMore: () => this.feed.again() }),
    ];
  }
}
