// Follows keys with a watch.
import { CallError, WITH_LEADER, call, callsSignal, watch } from "./api.js";
import { Feed, INTERVAL_MS } from "./feed.js";

// A feed that calls `load`, which reads the keys and returns its revision, and then `onEvents` with all later changes.
// It begins again after each failure. `keys`: { key, range_end } in base64.
//
// A quiet watch looks like a member that hangs or is cut off. So the feed is current only while the member also serves
// linearizable reads, and the events are not older than these.
// With a `history` (history.js), these reads also notice a compaction.
export function follower(keys, load, onEvents, history) {
  let isBehind = false;
  let overdue = 0; // the events up to this revision are at least one interval old

  async function read(revision, signal) {
    for await (const { events } of watch({ ...keys, start_revision: Number(revision) + 1 }, signal)) {
      if (!events) continue;
      isBehind = Number(events.at(-1).kv.mod_revision) <= overdue;
      await onEvents(events);
    }
  }

  async function confirm(signal) {
    for (let revision = 0; !signal.aborted; await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS))) {
      if (isBehind) throw new Error("the keys change faster than this browser can follow");
      overdue = revision;
      try {
        revision = Number((await call("kv/range", { key: keys.key, count_only: true, revision: history?.oldestRevision }, WITH_LEADER)).header.revision);
        if (!signal.aborted) feed.confirm();
      } catch (error) {
        if (history && error.isCompacted) history.forget();
        // Without a quorum, the keys of this member can still be seen.
        else if (error instanceof CallError && error.isUnavailable) feed.error = error;
        else throw error;
      }
    }
  }

  const feed = new Feed(async () => {
    const end = new AbortController();
    const signal = AbortSignal.any([callsSignal(), end.signal]);
    [isBehind, overdue] = [false, 0];
    const revision = await load();
    await Promise.race([read(revision, signal), confirm(signal)]).finally(() => end.abort());
  });
  return feed;
}
