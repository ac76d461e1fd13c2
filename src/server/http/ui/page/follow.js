// Follows keys with a watch, and checks that the watch keeps up.
import { CallError, WITH_LEADER, call, callsSignal, watch } from "./api.js";
import { Feed, INTERVAL_MS } from "./feed.js";

const PROGRESS_MS = INTERVAL_MS / 2;

// A quiet watch looks like a member that hangs or is cut off, and like a proxy that holds the events back. So a linearizable
// read gets the cluster's revision in each interval, and the feed is current only as far as the view has reached that revision.
// If the view has not reached it by the next interval, or after a failure, the feed begins again.
export class Follower extends Feed {
  reached = 0; // the view has all changes up to this revision
  awaited = null; // { revision, time } of a read that is ahead of the view
  notBefore = 0;

  // `keys`: { key, range_end } in base64. `load` reads them, and returns { revision, reads }: its revision and the number of its
  // calls. `onEvents` gets all later changes. With a `history` (history.js), the periodic read also notices a compaction.
  constructor(keys, load, onEvents, history) {
    super(() => this.follow());
    Object.assign(this, { keys, load, onEvents, history });
  }

  refresh() {
    if (Date.now() >= this.notBefore) super.refresh();
  }

  // Only `reach` knows when the view is current.
  confirm() {}

  reach(revision) {
    this.reached = Number(revision);
    if (!this.awaited || this.awaited.revision > this.reached) return;
    super.confirm(this.awaited.time);
    this.awaited = null;
  }

  async check(signal) {
    const { keys, history, reached } = this;
    this.awaited = null;
    try {
      const { header } = await call("kv/range", { key: keys.key, count_only: true, revision: history?.oldestRevision }, WITH_LEADER);
      if (signal.aborted) return;
      if (Number(header.revision) < reached) throw new Error("the cluster is at an earlier revision, for example after a restore");
      this.awaited = { revision: Number(header.revision), time: Date.now() };
      this.reach(this.reached);
    } catch (error) {
      if (history && error.isCompacted) history.forget();
      // Without a quorum, the keys of this member can still be seen.
      else if (error instanceof CallError && error.isUnavailable) this.error = error;
      else throw error;
    }
  }

  async checkUntilBehind(isChecked, signal) {
    if (!isChecked) await this.check(signal);
    for (;;) {
      await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
      if (signal.aborted || this.awaited) return;
      await this.check(signal);
    }
  }

  async read(signal) {
    for await (const { events, revision } of watch({ ...this.keys, start_revision: this.reached + 1 }, PROGRESS_MS, signal)) {
      if (signal.aborted) return;
      if (events.length > 0) await this.onEvents(events);
      if (revision && !signal.aborted) this.reach(revision);
    }
  }

  async follow() {
    const end = new AbortController();
    const signal = AbortSignal.any([callsSignal(), end.signal]);
    const wasBehind = this.awaited !== null;
    this.reached = 0;
    // Keys that are loaded after the check are current without any watch. Otherwise they come first: they need no quorum.
    if (wasBehind) await this.check(signal);
    const { revision, reads } = await this.load();
    this.reach(revision);
    await Promise.race([this.read(signal), this.checkUntilBehind(wasBehind, signal)]).finally(() => end.abort());
    // Without a watch, the view makes no more calls than with one: one for each interval.
    this.notBefore = this.started + (reads + 3) * INTERVAL_MS;
  }
}
