// What `kvctl top` shows: the keys and the clients that cause the most load, and the watches that are behind.
import { HERE } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { bytesText, countText, element, note, rateText, sum, withCommands } from "./dom.js";
import { pagesOf } from "./feed.js";
import { Table, figure } from "./table.js";
import { isPrefix, linkTo } from "./trail.js";

const SHOWN = 8;
const FIGURES = ["writes", "written", "reads", "read"];
const COLUMNS = [
  figure("writes", "writes", rateText),
  figure("bytes written", "written", bytesText),
  figure("reads", "reads", rateText, "wide"),
  figure("bytes read", "read", bytesText),
];

const clientName = ({ user, address = "" }) => (user ? `${user} at ${address}` : address);

// Adds up the entries of all members, by their names.
function rowsOf(entries, nameOf) {
  const rows = new Map();
  for (const entry of entries) {
    const { reads = 0, writes = 0, received_bytes = 0, sent_bytes = 0 } = entry.load ?? {};
    const id = nameOf(entry);
    const row = rows.get(id) ?? { writes: 0, written: 0, reads: 0, read: 0 };
    // The member counts the bytes of all requests together. Those of reads are small.
    const written = writes > 0 ? received_bytes : 0;
    rows.set(id, { id, writes: row.writes + writes, written: row.written + written, reads: row.reads + reads, read: row.read + sent_bytes });
  }
  return [...rows.values()].filter((row) => FIGURES.some((name) => row[name] > 0)).sort((a, b) => b.written - a.written || b.read - a.read);
}

// Without prefixes that say no more than a longer one.
const telling = (rows) => rows.filter((row) => row.id === "" || !rows.some((inner) =>
  inner !== row && inner.id.startsWith(row.id) && FIGURES.every((name) => inner[name] >= 0.9 * row[name])));

export class Load {
  constructor() {
    const table = (title, first) => new Table(
      title,
      [{ ...first, value: (row) => row.id }, ...COLUMNS],
      { order: "writes", most: SHOWN, empty: "None in the last seconds.", shares: (row, { format, value }) => format && [value(row) / value(this.total ?? {})] });
    this.prefixes = table("Heaviest keys, per second", { title: "prefix", kind: "name", cell: ({ id }) => linkTo({ name: id, isPrefix: true }, id ? null : "(no prefix)") });
    this.clients = table("Heaviest clients, per second", { title: "client", kind: "name", cell: ({ id }) => id });
    this.behind = new Table("Watches that are behind", [
      { title: "client", kind: "name", value: (row) => row.client, cell: (row) => row.client },
      { title: "member", kind: "wide", value: (row) => row.member, cell: (row) => row.member },
      { title: "furthest behind", kind: "name", cell: ({ key }) => linkTo({ name: key, isPrefix: key === "" || isPrefix(key) }, key ? null : "all keys") },
      figure("watches", "watches", countText, "wide"),
      figure("revisions", "revisions", countText),
    ], { order: "revisions", most: SHOWN });
  }

  update(members) {
    for (const member of members) if (member.mayAskLoad) member.load.refresh();
  }

  view(members) {
    if (members.find(({ url }) => url === HERE)?.load.error?.isDenied) return note("Only an administrator may see which clients and keys cause the load.");
    const tops = members.map((member) => member.load.current).filter(Boolean);
    if (tops.length === 0) return null;
    [this.total] = rowsOf(tops.map(({ total }) => ({ load: total })), () => "");
    const prefixes = rowsOf(tops.flatMap((top) => top.prefixes ?? []).filter((entry) => entry.parts), (entry) => fromBase64(entry.prefix ?? ""));
    const missing = members.filter((member) => !member.mayAskLoad || member.load.failure || (member.load.value && !member.load.isCurrent));
    return [
      element("div", { class: "columns" }, this.prefixes.view(telling(prefixes)), this.clients.view(rowsOf(tops.flatMap((top) => top.clients ?? []), clientName))),
      this.behindView(members),
      missing.length > 0 && note("These tables lack the clients of ", missing.map(({ name }) => name).join(", "), withCommands(". See `kvctl top`"),
        pagesOf(missing.map(({ info }) => info)).map((link, i) => [i === 0 && ", or the page of ", link]), "."),
    ];
  }

  behindView(members) {
    const rows = members.flatMap(({ id, name, load }) => (load.current?.behind ?? []).map((lag) => ({
      id: `${id} ${clientName(lag)}`,
      member: name,
      client: clientName(lag),
      key: fromBase64(lag.key ?? "").replace(/^\0$/, ""),
      watches: lag.watches ?? 0,
      revisions: Number(lag.revisions ?? 0),
    })));
    const count = sum(members.map(({ load }) => load.current?.clients_behind ?? 0));
    const notes = count > rows.length && note(`${countText(count)} clients are behind. The members name those that are furthest behind.`);
    return rows.length > 0 && this.behind.view(rows, { notes });
  }
}
