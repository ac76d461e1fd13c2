// One key: its value, its earlier values, their differences, and the command that brings one back.
import { keyText, shellWord, toArray } from "./bytes.js";
import { differences } from "./diff.js";
import { button, bytesText, command, element, facts, hasSelection, idText, note, withCommands } from "./dom.js";
import { FROM_ARCHIVE, Feed, adviceFor, changed, failureNote } from "./feed.js";
import { Follower } from "./follow.js";
import { History, valueOf } from "./history.js";
import { Table, tag } from "./table.js";
import { trail } from "./trail.js";
import { linesOf, mayBeObject, plainLines } from "./value.js";

const VERSIONS = 20; // at first
const DECODE_MS = 250; // between two values of a busy key

function endText({ end, versions }) {
  if (end === "complete") return "This is the whole history of the key.";
  if (versions.length > 0 && versions.at(-1).version !== 1) return `Older versions have been compacted. ${FROM_ARCHIVE}`;
  return `${versions.length > 0 ? "These are all versions since the key was created. " : ""}The store cannot tell whether a key had this name before its last compaction.`;
}

function absenceText({ end, versions }) {
  if (versions.length > 0) return `This key was deleted at revision ${versions[0].id}.`;
  return end === null ? "This key is not in the store now. It may have been deleted." : "This key does not exist.";
}

const decoded = async (kv) => ({ ...kv, lines: await linesOf(valueOf(kv)) });

function save(name, bytes) {
  const href = URL.createObjectURL(new Blob([toArray(bytes)], { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}

// `newest`: the key as it is now, or null.
function undoView(key, kv, history, newest) {
  const id = Number(kv.mod_revision);
  if (history.end === "compacted" && !history.versions.some((version) => version.id === id)) return note("The cluster no longer has this version.");
  if (key.includes("\0")) return note("A command line cannot name this key, because it contains the byte 0.");
  const isReplaced = newest && newest.create_revision !== kv.create_revision && (kv.isObject ??= mayBeObject(valueOf(kv)));
  const flags = `--to-revision ${history.lastRevisionOf(id) || id} --overwrite${isReplaced ? " --force replaced" : ""}`;
  return element("p", { class: "undo" },
    isReplaced && element("strong", {}, "A new object has this name now. If you replace it, Kubernetes deletes its dependents or releases its volume. "),
    "To bring this version back: ", command(key.startsWith("-") ? `kvctl undo ${flags} -- ${shellWord(key)}` : `kvctl undo ${shellWord(key)} ${flags}`),
    kv.lease && withCommands(" If its lease has ended, add `--without-lease`."));
}

export class KeyPage {
  newest; // the key as it is now. Null: it does not exist; undefined: not known yet
  chosen = null; // the version that is shown instead, with its lines
  compared = null; // [before, after], with their lines
  error = null; // of the last click
  isRaw = false;
  showsSecrets = false;
  // The value to show unless the user has chosen one: { kv, shown }. That of a deleted key is its last one.
  latest = new Feed(() => this.decodeLatest(), DECODE_MS);
  older = new Feed(() => this.history.fill(this.table.most), 0);
  table = new Table("History", [
    { title: "revision", cell: (row) => [row.id, row.version ? tag(`version ${row.version}`) : tag("deleted", "warning")] },
    { title: "value", kind: "preview wide", cell: (row) => row.preview },
    { title: "", kind: "actions", cell: (row) => this.actions(row) },
  ], { most: VERSIONS, more: "Older" });

  constructor(key) {
    this.key = key;
    this.history = new History(key);
    this.feed = new Follower({ key: this.history.key }, async () => {
      const { kv = null, revision } = await this.history.restart();
      this.newest = kv;
      return { revision, reads: 1 };
    }, (events) => {
      this.history.add(events, this.table.most);
      this.newest = events.at(-1).type === "DELETE" ? null : events.at(-1).kv;
    }, this.history);
  }

  // Back does not show a secret again.
  enter() {
    this.showsSecrets = false;
  }

  // The revision of the newest value; undefined if there is none.
  get lastPut() {
    return this.history.versions.find(({ version }) => version > 0)?.id;
  }

  get shown() {
    return this.chosen ?? (this.lastPut ? this.latest.value : null);
  }

  async decodeLatest() {
    return decoded(this.newest ?? await this.history.read(this.lastPut));
  }

  update() {
    this.feed.refresh();
    if (this.newest === undefined) return;
    if (this.history.end === null && this.history.versions.length < this.table.most) this.older.refresh();
    const isDecoded = Number(this.latest.value?.mod_revision) === this.lastPut && (!this.newest || this.newest.value === this.latest.value.value);
    // The next version would take the selection away.
    if (!isDecoded && hasSelection(document.querySelector(".value"))) this.chosen = this.shown;
    if (!this.chosen && this.lastPut && !isDecoded && (this.newest || !this.latest.error?.isCompacted)) this.latest.refresh();
  }

  follow() {
    Object.assign(this, { chosen: null, compared: null });
    getSelection().empty();
  }

  actions({ id, version }) {
    const read = async () => decoded(await this.history.read(id));
    // `task` returns the fields to set. Of two clicks, the later one counts.
    const action = (text, task, attributes) => button(text, async () => {
      const click = (this.click = {});
      const fields = await task().catch((error) => ({ error }));
      if (click !== this.click) return;
      Object.assign(this, { error: null, compared: null }, fields);
      changed();
      const detail = document.querySelector(".detail");
      if (detail?.getBoundingClientRect().top < 0) detail.scrollIntoView();
    }, attributes);
    const isShown = id === Number(this.shown?.mod_revision);
    const isOldest = id === this.history.versions.at(-1)?.id && this.history.end !== null;
    const compare = async () => {
      const compared = await Promise.all([this.history.at(id - 1).then(({ kv }) => decoded(kv)), read()]);
      return { compared, chosen: compared[1] };
    };
    return [
      version > 1 && !isOldest && action("differences", compare),
      version > 0 && action(isShown ? "shown" : "show", async () => ({ chosen: await read() }), { "aria-pressed": String(isShown) }),
    ];
  }

  textOf({ text, masked }) {
    return this.showsSecrets ? text : masked ?? text;
  }

  differencesView([before, after]) {
    const classes = { "+": "added", "-": "removed" };
    const lines = (after.differences ??= differences(before.lines, after.lines));
    const same = before.value === after.value ? "The value has not changed." : "The values differ only in bytes that are not shown.";
    return element("section", { class: "card" },
      element("h2", {}, `Differences from revision ${before.mod_revision} to ${after.mod_revision}`),
      lines.length === 0 ? note(same) : element("pre", { tabindex: 0 }, lines.map(({ mark, line }) => element("div", { class: classes[mark] }, `${mark} ${this.textOf(line)}`))));
  }

  valueView(kv) {
    const isNewest = kv.mod_revision === this.newest?.mod_revision;
    const hasSecrets = [kv, ...(this.compared ?? [])].some(({ lines }) => lines.some((line) => line.masked));
    // The raw bytes have the secrets in plain text.
    const mayBeRaw = this.showsSecrets || !hasSecrets;
    const lines = this.isRaw && mayBeRaw ? (kv.rawLines ??= plainLines(valueOf(kv), true)) : kv.lines;
    const toggle = (name) => () => (this[name] = !this[name]);
    const fileName = `${keyText(this.key).split(/[/:]/).at(-1) || "value"}-${kv.mod_revision}.bin`;
    const isEarlier = !isNewest && (this.chosen || !this.newest);
    return element("section", { class: "card value" },
      element("div", { class: "tools" },
        element("h2", {}, `Version ${kv.version}`, isEarlier ? tag("not the current value", "warning") : this.chosen && tag("held")),
        this.chosen && button("Follow the key", () => this.follow()),
        hasSecrets && button(this.showsSecrets ? "Hide secret values" : "Show secret values", toggle("showsSecrets")),
        mayBeRaw && button("Raw", toggle("isRaw"), { "aria-pressed": String(this.isRaw) }),
        mayBeRaw && button("Save", () => save(fileName, valueOf(kv)))),
      facts([
        ["size", bytesText((kv.size ??= valueOf(kv).length))],
        ["changed at revision", kv.mod_revision],
        ["created at revision", kv.create_revision],
        ["lease", kv.lease ? element("a", { href: `#/leases/${idText(kv.lease)}` }, idText(kv.lease)) : "none"],
      ]),
      element("pre", { tabindex: 0 }, lines.map((line) => this.textOf(line)).join("\n")),
      isEarlier && undoView(this.key, kv, this.history, this.newest));
  }

  view() {
    const { versions, end } = this.history;
    if (this.newest === undefined) return [trail(this.key)];
    const isFull = versions.length >= this.table.most;
    const notes = [end ? note(withCommands(endText(this.history))) : !isFull && !this.older.error && note("Looking for older versions…"), failureNote(this.older, "Older versions")];
    return [
      trail(this.key),
      !this.newest && element("p", { class: "problem mild" }, absenceText(this.history)),
      element("div", { class: "split" },
        element("div", { class: "detail" },
          this.error && element("p", { class: "problem", role: "alert" }, adviceFor(this.error)),
          failureNote(this.latest, "The value"),
          this.compared && this.differencesView(this.compared),
          this.shown && this.valueView(this.shown)),
        this.table.view(versions, { hasMore: end === null && versions.length >= VERSIONS, notes })),
    ];
  }
}
