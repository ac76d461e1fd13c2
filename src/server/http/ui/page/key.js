// One key: its value, its earlier values, and their differences.
import { call } from "./api.js";
import { fromBase64, toBase64 } from "./bytes.js";
import { differences } from "./diff.js";
import { bytesText, element, facts, idText, note, table } from "./dom.js";
import { follow, paced, trail } from "./trail.js";
import { linesOf, previewOf } from "./value.js";

const VERSIONS = 20; // of a key's history, at a time
const MOST_VERSIONS = 200;

const valueOf = (kv) => fromBase64(kv.value ?? "");

// The versions of one key, the newest first, and the value of one of them. Of the others it keeps a preview only.
export class KeyPage {
  constructor(key, report) {
    this.key = key;
    this.report = report;
    this.versions = []; // a deletion has no create_revision
    this.showsSecrets = false;
    this.drawn = Promise.resolve();
    this.compared = null; // { before, after }: two versions with their values
    this.value = element("div");
    this.changes = element("section");
    this.list = element("div");
    this.older = element("button", { hidden: true }, "Older");
    this.note = element("p", { className: "note" });
    this.view = element("div", {}, trail(key), this.changes, this.value, element("section", {}, element("h2", {}, "History"), this.list, this.note, this.older));
  }

  async run(signal) {
    const { revision, kv } = await this.at(0);
    this.shown = kv;
    this.follows = true; // shows the newest version
    if (kv) {
      this.add(kv);
      await this.loadOlder();
    }
    this.show();
    const show = paced(() => this.show());
    this.note.textContent = await follow({ key: toBase64(this.key) }, revision, signal, (events) => {
      for (const { kv } of events) this.add(kv);
      if (this.follows) this.shown = events.at(-1).kv;
      show();
    });
  }

  async at(revision) {
    const answer = await call("kv/range", { key: toBase64(this.key), revision, serializable: true });
    return { revision: answer.header.revision, kv: answer.kvs?.[0] };
  }

  add(kv, place = 0) {
    const { mod_revision, create_revision, version } = kv;
    const start = previewOf(valueOf(kv));
    this.versions.splice(place, 0, { mod_revision, create_revision, version, start });
    this.versions.length = Math.min(this.versions.length, MOST_VERSIONS);
  }

  async choose(version) {
    const { kv } = await this.at(version.mod_revision);
    this.shown = kv ?? version;
    this.follows = version === this.versions[0];
    this.show();
  }

  // Shows what this version has changed.
  async compare(version) {
    const [before, after] = await Promise.all([this.at(Number(version.mod_revision) - 1), this.at(version.mod_revision)]);
    this.compared = { before: before.kv, after: after.kv };
    await this.show();
    this.changes.scrollIntoView({ block: "nearest" });
  }

  button(text, action, disabled = false) {
    return element("button", { className: "quiet", disabled, onclick: () => action().catch(this.report) }, text);
  }

  // One call follows the other, so that a slow response cannot show an older version.
  show() {
    this.drawn = this.drawn.then(() => this.draw()).catch(this.report);
    return this.drawn;
  }

  async draw() {
    const { shown, compared } = this;
    for (const kv of [shown, compared?.before, compared?.after]) if (kv) kv.lines ??= await linesOf(valueOf(kv));
    const rows = this.versions.map((version, i) => {
      const isShown = version.mod_revision === shown?.mod_revision;
      const hasPredecessor = version.create_revision && this.versions[i + 1]?.create_revision;
      return [
        version.mod_revision,
        version.create_revision ? `version ${version.version}` : "deleted",
        element("span", { className: "preview" }, version.start),
        this.button(isShown ? "shown" : "show", () => this.choose(version), isShown),
        hasPredecessor ? this.button("differences", () => this.compare(version)) : "",
      ];
    });
    this.list.replaceChildren(rows.length > 0 ? table(["revision", "", "value", "", ""], rows, "history") : "");
    this.changes.replaceChildren(...(compared ? this.differencesView(compared) : []));
    this.value.replaceChildren(...this.valueView(shown));
  }

  textOf({ text, masked }) {
    return this.showsSecrets ? text : masked ?? text;
  }

  differencesView({ before, after }) {
    const lines = differences(before.lines, after.lines);
    const classes = { "+": "added", "-": "removed" };
    const same = before.value === after.value ? "The value has not changed." : "The values differ only in bytes that are not shown.";
    return [
      element("h2", {}, `Differences from revision ${before.mod_revision} to ${after.mod_revision}`),
      lines.length === 0
        ? note(same)
        : element("pre", {}, ...lines.map(({ mark, line }) => element("div", { className: classes[mark] ?? "" }, `${mark} ${this.textOf(line)}`))),
    ];
  }

  valueView(kv) {
    if (!kv?.create_revision) return [note(kv ? `Deleted at revision ${kv.mod_revision}.` : "This key does not exist.")];
    const value = valueOf(kv);
    const { lines } = kv;
    const toggle = async () => {
      this.showsSecrets = !this.showsSecrets;
      this.show();
    };
    return [
      facts([
        ["size", bytesText(value.length)],
        ["changed at revision", kv.mod_revision],
        ["created at revision", kv.create_revision],
        ["lease", kv.lease ? element("a", { href: `#/leases/${kv.lease}` }, idText(kv.lease)) : "none"],
      ], "facts"),
      element("pre", {}, lines.map((line) => this.textOf(line)).join("\n")),
      lines.some((line) => line.masked) ? element("p", {}, this.button(this.showsSecrets ? "Hide secret values" : "Show secret values", toggle)) : "",
    ];
  }

  // Each earlier version is read at the revision before the next one.
  async loadOlder() {
    this.older.hidden = true;
    for (let i = 0; i < VERSIONS; ++i) {
      try {
        const { kv } = await this.at(Number(this.versions.at(-1).mod_revision) - 1);
        if (!kv) return;
        this.add(kv, this.versions.length);
      } catch (error) {
        if (!error.isCompacted) throw error;
        this.note.textContent = "Older versions have been compacted.";
        return;
      }
    }
    this.older.hidden = this.versions.length >= MOST_VERSIONS;
    this.older.onclick = () => this.loadOlder().then(() => this.show()).catch(this.report);
  }
}
