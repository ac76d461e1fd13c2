// A browser of keys that only reads: the parts of keys below a prefix, a key's value and earlier values, and their
// changes while one looks at them.
import { call, stream } from "./api.js";
import { beginning, decodeText, encodeText, fromBase64, hexDump, prefixEnd, printable, toBase64, toPath } from "./bytes.js";
import { bytesText, countText, element, idText, table } from "./dom.js";

const PARTS = 100; // on a page
const SCANNED = 50; // keys of one request
const VERSIONS = 20; // of a key's history, at a time
const MOST_VERSIONS = 200;
const EVENTS = 50;
const PREVIEW_BYTES = 200;
const SHOWN_BYTES = 100_000; // of a value
const SPACE_PATIENCE_MS = 60_000;

// A key below `prefix`, up to and including its next separator. One at the beginning of the key does not count.
// isPrefix: whether there is one.
function partOf(key, prefix) {
  const start = Math.max(prefix.length, 1);
  const separator = key.slice(start).search(/[/:]/);
  const isPrefix = separator >= 0;
  return { name: isPrefix ? key.slice(0, start + separator + 1) : key, isPrefix };
}

// Up to PARTS of them from the key `from` on. `next`: where the next page starts; null: nowhere.
async function listParts(prefix, from) {
  const parts = [];
  for (let next = from || "\0"; ; ) {
    const answer = await call("kv/range", {
      key: toBase64(next),
      range_end: toBase64(prefixEnd(prefix)),
      limit: SCANNED,
      keys_only: true,
      serializable: true,
    });
    const { revision } = answer.header;
    const keys = (answer.kvs ?? []).map((kv) => fromBase64(kv.key));
    for (const key of keys) {
      const last = parts.at(-1);
      if (last?.isPrefix && key.startsWith(last.name)) continue;
      if (parts.length === PARTS) return { parts, next: key, revision };
      parts.push(partOf(key, prefix));
    }
    if (!answer.more) return { parts, next: null, revision };
    // The rest of a prefix is skipped.
    const last = parts.at(-1);
    next = last.isPrefix ? prefixEnd(last.name) : last.name + "\0";
  }
}

const addressOf = ({ name, isPrefix }) => `#/${isPrefix ? "keys" : "key"}/${toPath(name)}`;
const linkTo = (part, text) => element("a", { href: addressOf(part) }, text);

// Links to all prefixes of the name, and a field to go elsewhere.
function trail(name) {
  const links = [linkTo({ name: "", isPrefix: true }, "all keys")];
  for (let start = 0; start < name.length; ) {
    const part = partOf(name, name.slice(0, start));
    links.push(" ", linkTo(part, printable(part.name.slice(start))));
    start = part.name.length;
  }
  const field = element("input", { type: "search", placeholder: "Go to a key, or a prefix that ends with /", autocapitalize: "none" });
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = addressOf({ name: encodeText(field.value), isPrefix: /[/:]$|^$/.test(field.value) });
  };
  return element("div", { className: "trail" }, element("p", {}, ...links), element("form", { onsubmit }, field));
}

// JSON on several lines; other text as it is. So is JSON that JavaScript would change, such as long numbers.
function indented(text) {
  const squeezed = (json) => json.replace(/\s/g, "");
  try {
    const parsed = JSON.parse(text);
    return squeezed(JSON.stringify(parsed)) === squeezed(text) ? JSON.stringify(parsed, null, 2) : text;
  } catch {
    return text;
  }
}

// The value as JSON, as text, or as bytes.
function valueView(value) {
  const shown = beginning(value, SHOWN_BYTES);
  let text = decodeText(shown);
  if (text !== null && /[\0-\x08\x0e-\x1f]/.test(text)) text = null;
  if (text !== null && shown.length === value.length) text = indented(text);
  const rest = value.length > shown.length ? `\n… and ${bytesText(value.length - shown.length)} more` : "";
  return element("pre", {}, (text ?? hexDump(shown)) + rest);
}

// Calls onEvents with the changes of the keys after `revision`, until `signal` is aborted. Returns why it ended.
async function follow(keys, revision, signal, onEvents) {
  const create_request = { ...keys, start_revision: Number(revision) + 1 };
  try {
    for await (const answer of stream("watch", { create_request }, signal)) {
      if (answer.canceled) return `No further changes are shown: ${answer.cancel_reason || "the watch was cancelled"}`;
      if (answer.events) onEvents(answer.events);
    }
    return "No further changes are shown: the member has ended the watch";
  } catch (error) {
    return `No further changes are shown: ${error.message}`;
  }
}

// A function that calls `draw` once for each picture that the browser shows, however often it is called itself.
function paced(draw) {
  let isDue = false;
  return () => {
    if (isDue) return;
    isDue = true;
    requestAnimationFrame(() => {
      isDue = false;
      draw();
    });
  };
}

const preview = (value) => element("span", { className: "preview" }, printable(beginning(value, PREVIEW_BYTES)));

export class PrefixPage {
  constructor(prefix, report) {
    this.prefix = prefix;
    this.report = report;
    this.parts = element("div");
    this.more = element("button", { hidden: true }, "More");
    this.changes = [];
    this.list = element("div");
    this.note = element("p", { className: "note" }, "Changes appear here as they happen.");
    this.view = element("div", {}, trail(prefix), this.parts, this.more, element("section", {}, element("h2", {}, "Changes"), this.list, this.note));
  }

  async run(signal) {
    const names = [];
    // The room that the parts take is a second request, since it looks at every key.
    const sizes = new Map();
    const show = () => this.parts.replaceChildren(names.length === 0
      ? element("p", { className: "note" }, "There are no keys here.")
      : table(["key", "keys", "size", "old versions"], names.map((part) => {
        const link = linkTo(part, printable(part.name.slice(this.prefix.length)) || "(this key)");
        const space = sizes.get(part.name);
        if (!space) return [link, "", "", ""];
        return [link, countText(space.keys ?? 0), bytesText(Number(space.bytes ?? 0)), countText(space.old_versions ?? 0)];
      }), "keys"));
    const load = async (from) => {
      const { parts, next, revision } = await listParts(this.prefix, from);
      names.push(...parts);
      show();
      this.more.hidden = next === null;
      this.more.onclick = () => load(next).catch(this.report);
      return revision;
    };
    const revision = await load(this.prefix);
    call("kvd/space", { prefix: toBase64(this.prefix), most: 1000 }, { patience: SPACE_PATIENCE_MS }).then(({ parts = [] }) => {
      for (const part of parts) sizes.set(fromBase64(part.name), part.space);
      show();
    }, () => {});
    const keys = { key: toBase64(this.prefix || "\0"), range_end: toBase64(prefixEnd(this.prefix)) };
    const showChanges = paced(() => this.showChanges());
    this.note.textContent = await follow(keys, revision, signal, (events) => {
      this.note.textContent = "";
      const time = new Date();
      const rows = events.slice(-EVENTS).map(({ type, kv }) => ({
        revision: kv.mod_revision,
        time,
        isDelete: type === "DELETE",
        name: fromBase64(kv.key),
        value: beginning(fromBase64(kv.value ?? ""), PREVIEW_BYTES),
      }));
      this.changes = [...rows.reverse(), ...this.changes].slice(0, EVENTS);
      showChanges();
    });
  }

  showChanges() {
    this.list.replaceChildren(table(["revision", "time", "", "key", "value"], this.changes.map(({ revision, time, isDelete, name, value }) =>
      [revision, time.toLocaleTimeString(), isDelete ? "deleted" : "put", linkTo({ name }, printable(name)), preview(value)]), "changes"));
  }
}

// The versions of one key, the newest first, and the value of one of them. Of the others it keeps the beginnings only.
export class KeyPage {
  constructor(key, report) {
    this.key = key;
    this.report = report;
    this.versions = []; // a deletion has no create_revision
    this.value = element("div");
    this.list = element("div");
    this.older = element("button", { hidden: true }, "Older");
    this.note = element("p", { className: "note" });
    this.view = element("div", {}, trail(key), this.value, element("section", {}, element("h2", {}, "History"), this.list, this.note, this.older));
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
    const start = beginning(fromBase64(kv.value ?? ""), PREVIEW_BYTES);
    this.versions.splice(place, 0, { mod_revision, create_revision, version, start });
    this.versions.length = Math.min(this.versions.length, MOST_VERSIONS);
  }

  async choose(version) {
    const { kv } = await this.at(version.mod_revision);
    this.shown = kv ?? version;
    this.follows = version === this.versions[0];
    this.show();
  }

  show() {
    const rows = this.versions.map((version) => {
      const isShown = version.mod_revision === this.shown?.mod_revision;
      const onclick = () => this.choose(version).catch(this.report);
      const button = element("button", { className: "quiet", disabled: isShown, onclick }, isShown ? "shown" : "show");
      return [version.mod_revision, version.create_revision ? `version ${version.version}` : "deleted", preview(version.start), button];
    });
    this.list.replaceChildren(rows.length > 0 ? table(["revision", "", "value", ""], rows, "history") : "");
    const { shown } = this;
    if (!shown?.create_revision) {
      this.value.replaceChildren(element("p", { className: "note" }, shown ? `Deleted at revision ${shown.mod_revision}.` : "This key does not exist."));
      return;
    }
    const value = fromBase64(shown.value ?? "");
    const facts = [
      ["size", bytesText(value.length)],
      ["changed at revision", shown.mod_revision],
      ["created at revision", shown.create_revision],
      ["lease", shown.lease ? idText(shown.lease) : "none"],
    ];
    this.value.replaceChildren(
      element("dl", { className: "facts" }, ...facts.flatMap(([name, fact]) => [element("dt", {}, name), element("dd", {}, fact)])),
      valueView(value),
    );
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
