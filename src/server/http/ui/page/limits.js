// What `kvctl limit list` shows: the limits of prefixes and users, and their use. The member collects their state from
// all members (limits_relay.h).
import { call } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { bytesText, countText, element, note, withCommands } from "./dom.js";
import { Feed, INTERVAL_MS } from "./feed.js";
import { Table, figure, tag } from "./table.js";
import { linkTo } from "./trail.js";

const WARNINGS = 3;
// By state: its rank, its text, its CSS class, and what a warning says of the limit.
const STATES = {
  OFF: [0, "off", "warning"],
  OK: [0, "ok", "good"],
  NEAR: [1, "near", "warning", "is nearly reached"],
  WAITING: [1, "slowing", "warning", "makes writes wait"],
  REFUSING: [2, "refusing", "bad", "refuses writes"],
};

async function ask() {
  const { all: { limits = [], history_counts = false }, missing } = await call("ui/limits");
  const hasUsers = limits.some(({ user }) => user) && (await call("auth/status").catch((error) => (error.isDenied ? { enabled: true } : Promise.reject(error)))).enabled;
  const rows = limits.map(({ prefix = "", user, state = "OK", reason, ...figures }) => {
    const number = (name) => Number(figures[name] ?? 0);
    const isOff = user && !hasUsers;
    return {
      id: user ? `user ${user}` : `prefix ${fromBase64(prefix)}`,
      prefix: fromBase64(prefix),
      user,
      state: isOff ? STATES.OFF : state === "NEAR" && figures.waiting ? STATES.WAITING : STATES[state] ?? STATES.NEAR,
      reason: isOff ? "a user's limit is off without authentication" : reason,
      bytes: user ? null : number("bytes"),
      oldBytes: user ? null : number("old_bytes"),
      maxBytes: number("max_bytes") || null,
      maxWrites: number("writes_per_second") || null,
      maxByteRate: number("bytes_per_second") || null,
      waiting: number("waiting"),
      puts: number("puts"),
      refusals: number("refusals"),
      fill: figures.max_bytes ? number("fill") : null,
      watchesBehind: number("watches_behind"),
    };
  });
  return { rows: rows.sort((a, b) => b.fill - a.fill), historyCounts: history_counts, missing };
}

const nameView = ({ user, prefix }) => (user ? `user ${user}` : linkTo({ name: prefix, isPrefix: true }, prefix ? null : "all keys"));

export class Limits {
  feed = new Feed(ask, 2 * INTERVAL_MS);
  table = new Table("Limits", [
    { title: "for", kind: "name above", value: (row) => row.id, cell: (row) => [nameView(row), row.reason && note(row.reason)] },
    { title: "state", value: ({ state }) => state[0], format: String, cell: ({ state }) => tag(state[1], state[2]) },
    figure("used", "fill", (fill) => `${Math.floor(100 * fill)} %`),
    figure("size", "bytes", bytesText, "wide"),
    figure("old size", "oldBytes", bytesText, "wide"),
    figure("limit", "maxBytes", bytesText),
    figure("most writes/s", "maxWrites", countText),
    figure("most bytes/s", "maxByteRate", bytesText),
    figure("puts", "puts", countText, "wide"),
    figure("waiting", "waiting", countText, "wide"),
    figure("refused", "refusals", countText),
    figure("watches behind", "watchesBehind", countText, "wide"),
  ], {
    order: "state",
    most: 20,
    empty: withCommands("There are none that you may see. To add one, see `kvctl limit set --help`"),
    shares: ({ fill }) => fill !== null && [fill],
  });

  // For the overview: the limits that are near or refuse writes, and the members of which that is unknown.
  warnings() {
    const missing = this.feed.current?.missing ?? [];
    const rows = (this.feed.current?.rows ?? []).filter(({ state }) => state[0] > 0).sort((a, b) => b.state[0] - a.state[0]);
    return [
      rows.slice(0, WARNINGS).map((row) => element("p", { key: row.id, class: "problem mild" }, `A limit ${row.state[3]}: ${row.reason}. `,
        element("a", { href: "#/usage/" }, "See who writes"), ". Then let that program write less, free some space, or raise the limit.")),
      rows.length > WARNINGS && note(element("a", { href: "#/usage/" }, `${countText(rows.length - WARNINGS)} more limits are near, or refuse writes.`)),
      missing.length > 0 && element("p", { class: "problem mild" },
        `There is no report on the limits from ${missing.toSorted().join(", ")}, so this page cannot tell whether a limit refuses writes there. `,
        "A member sends none if it is unreachable, or runs an older version."),
    ];
  }

  view() {
    const { value } = this.feed;
    const notes = value?.rows.length > 0 && note("Each member counts its refusals since its start.",
      value.missing.length > 0 && element("span", { class: "warning" }, ` The states and counts lack ${value.missing.toSorted().join(", ")}.`),
      value.historyCounts && " Space is short, so a write can also be refused for old versions.");
    return value && this.table.view(value.rows, { notes });
  }
}
