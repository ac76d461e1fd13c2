// What `kvctl limit list` shows: the limits of prefixes and users, and their use. The member decides their state.
import { call } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { bytesText, countText, element, note, withCommands } from "./dom.js";
import { Feed, INTERVAL_MS } from "./feed.js";
import { Table, figure, tag } from "./table.js";
import { linkTo } from "./trail.js";

const WARNINGS = 3;
// By state: its rank, its text and its CSS class.
const STATES = { OK: [0, "ok", "good"], NEAR: [1, "near", "warning"], REFUSING: [2, "refusing", "bad"] };

async function ask() {
  const { limits = [], history_counts = false } = await call("kvd/limits");
  const hasUsers = limits.some(({ user }) => user) && (await call("auth/status").catch((error) => (error.isDenied ? { enabled: true } : Promise.reject(error)))).enabled;
  const rows = limits.map(({ prefix = "", user, state = "OK", reason, ...figures }) => {
    const number = (name) => Number(figures[name] ?? 0);
    return {
      id: user ? `user ${user}` : `prefix ${fromBase64(prefix)}`,
      prefix: fromBase64(prefix),
      user,
      state: user && !hasUsers ? [0, "off without authentication", "warning"] : STATES[state] ?? [1, state, "warning"],
      reason,
      bytes: user ? null : number("bytes"),
      oldBytes: user ? null : number("old_bytes"),
      maxBytes: number("max_bytes") || null,
      maxWrites: number("writes_per_second") || null,
      maxByteRate: number("bytes_per_second") || null,
      puts: number("puts"),
      refusals: number("refusals"),
      fill: figures.max_bytes ? number("fill") : null,
      watchesBehind: number("watches_behind"),
    };
  });
  return { rows: rows.sort((a, b) => b.fill - a.fill), historyCounts: history_counts };
}

const nameView = ({ user, prefix }) => (user ? `user ${user}` : linkTo({ name: prefix, isPrefix: true }, prefix ? null : "all keys"));

export class Limits {
  feed = new Feed(ask, 2 * INTERVAL_MS);
  table = new Table("Limits", [
    { title: "for", kind: "name", value: (row) => row.id, cell: (row) => [nameView(row), row.reason && note(withCommands(row.reason))] },
    { title: "state", value: ({ state }) => state[0], format: String, cell: ({ state }) => tag(state[1], state[2]) },
    figure("used", "fill", (fill) => `${Math.floor(100 * fill)} %`),
    figure("size", "bytes", bytesText, "wide"),
    figure("old size", "oldBytes", bytesText, "wide"),
    figure("limit", "maxBytes", bytesText),
    figure("most writes/s", "maxWrites", countText, "wide"),
    figure("most bytes/s", "maxByteRate", bytesText, "wide"),
    figure("puts", "puts", countText, "wide"),
    figure("refused", "refusals", countText, "wide"),
    figure("watches behind", "watchesBehind", countText, "wide"),
  ], {
    order: "state",
    most: 20,
    empty: withCommands("There are none that you may see. `kvctl limit set` adds one."),
    shares: ({ fill }) => fill !== null && [fill],
  });

  // For the overview: the limits that are near or refuse writes.
  warnings() {
    const rows = (this.feed.current?.rows ?? []).filter(({ state }) => state[0] > 0).sort((a, b) => b.state[0] - a.state[0]);
    return [
      rows.slice(0, WARNINGS).map((row) => element("p", { key: row.id, class: "problem mild" }, "Limit of ", nameView(row), tag(row.state[1], row.state[2]), " ", withCommands(row.reason ?? ""))),
      rows.length > WARNINGS && note(element("a", { href: "#/usage/" }, `${countText(rows.length - WARNINGS)} more limits are near, or refuse writes.`)),
    ];
  }

  view() {
    const { value } = this.feed;
    const notes = value?.rows.length > 0 && note("Refusals and watches are those of this member. It counts since its start.",
      value.historyCounts && " Space is short, so a write can also be refused for old versions.");
    return value && this.table.view(value.rows, { notes });
  }
}
