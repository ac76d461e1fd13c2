// The versions of one key that the member still has, across its deletions. Of each value it keeps only a preview.
import { call, replayDeletions } from "./api.js";
import { fromBase64, toBase64 } from "./bytes.js";
import { previewOf } from "./value.js";

export const valueOf = (kv) => fromBase64(kv.value ?? "");

// `id` is its revision. A deletion has the version 0.
export function versionOf(kv) {
  return { id: Number(kv.mod_revision), version: Number(kv.version ?? 0), preview: previewOf(valueOf(kv)) };
}

export class History {
  versions = []; // the newest first, without a gap
  end = null; // why there are no older ones: "complete" or "compacted"; null: there may be some
  revision = 0; // `versions` has all changes up to this one
  deletions = { revisions: [], upTo: 0, isCompacted: false };

  constructor(key) {
    this.key = toBase64(key);
  }

  // { kv, revision }: the key at a revision, or now for 0, and the member's revision.
  async at(revision) {
    const { header, kvs = [] } = await call("kv/range", { key: this.key, revision, serializable: true });
    return { kv: kvs[0], revision: Number(header.revision) };
  }

  // The last revision at which a version was current, because a compaction may have taken its own. 0: it still is.
  lastRevisionOf(id) {
    const place = this.versions.findIndex((version) => version.id === id);
    return place < 0 ? id : place === 0 ? 0 : this.versions[place - 1].id - 1;
  }

  async read(id) {
    const { kv } = await this.at(this.lastRevisionOf(id));
    return Number(kv?.mod_revision) === id ? kv : (await this.at(id)).kv;
  }

  // The member has all of `versions` as long as it has this revision.
  get oldestRevision() {
    const oldest = this.versions.findLast(({ version }) => version > 0);
    return oldest ? this.lastRevisionOf(oldest.id) : 0;
  }

  // After a compaction. `fill` finds what is left.
  forget() {
    this.versions = this.versions.slice(0, 1);
    this.end = null;
  }

  // Begins again at the present, unless the key is as it was. Returns what `at` does.
  async restart() {
    const { kv, revision } = await this.at(0);
    // After a restore, the revisions mean something else.
    if (revision < this.revision) this.deletions = { revisions: [], upTo: 0, isCompacted: false };
    if (revision !== this.revision && !(kv && Number(kv.mod_revision) === this.versions[0]?.id)) {
      this.versions = kv ? [versionOf(kv)] : [];
      this.end = null;
    }
    this.revision = revision;
    return { kv, revision };
  }

  // Keeps at most `count` versions.
  add(events, count) {
    this.versions.unshift(...events.slice(-count - 1).map(({ kv }) => versionOf(kv)).reverse());
    this.revision = this.versions[0].id;
    if (this.versions.length <= count) return;
    this.versions.length = count;
    this.end = null;
  }

  // Only a watch finds a deletion. No revision is searched twice.
  async deletionBefore(revision) {
    const { deletions } = this;
    while (deletions.upTo < revision - 1) {
      const revisions = [];
      const found = await replayDeletions({ key: this.key }, deletions.upTo + 1, revision - 1, (kv) => revisions.push(Number(kv.mod_revision)));
      deletions.revisions = deletions.revisions.concat(revisions);
      deletions.isCompacted ||= found.compacted > 0;
      deletions.upTo = found.revision;
    }
    return deletions.revisions.findLast((deleted) => deleted < revision);
  }

  // The change before a revision, or why there is none.
  async before(revision) {
    try {
      const { kv } = await this.at(revision - 1);
      if (kv) return { version: versionOf(kv) };
    } catch (error) {
      if (error.isCompacted) return { end: "compacted" };
      throw error;
    }
    const deleted = await this.deletionBefore(revision);
    return deleted ? { version: versionOf({ mod_revision: deleted }) } : { end: this.deletions.isCompacted ? "compacted" : "complete" };
  }

  // Reads older versions until it has `count`.
  async fill(count) {
    while (this.end === null && this.versions.length < count) {
      const [{ versions }, last] = [this, this.versions.at(-1)];
      const { version, end = null } = await this.before(last?.id ?? this.revision + 1);
      if (versions !== this.versions || last !== versions.at(-1)) continue; // changes have come meanwhile
      if (version) versions.push(version);
      this.end = end;
    }
  }
}
