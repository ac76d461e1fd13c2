// Leases with their remaining time and their keys: all of them, or one.
import { WITH_LEADER, call } from "./api.js";
import { fromBase64 } from "./bytes.js";
import { countText, durationText, element, idText } from "./dom.js";
import { Feed, INTERVAL_MS, ONCE, ageNote, ageText } from "./feed.js";
import { Table } from "./table.js";
import { linkTo } from "./trail.js";

const LEASES = 50; // at first
const KEYS_IN_LIST = 3;
// No watch reports leases, so they are asked for again. These bound the cost of that.
const RENEWED = 5; // rows in one round
const LOOK_UP_MS = 200; // the next round waits this long for each row that was read
const LONG = 1000; // a list of more leases or keys is read again only when the user asks

// A user who may not read all keys of a lease may still see its time.
async function lookUp(ID) {
  const { TTL = 0, grantedTTL = 0, keys } = await call("lease/timetolive", { ID, keys: true }, WITH_LEADER).then(
    (lease) => ({ keys: [], ...lease }),
    (error) => (error.isDenied ? call("lease/timetolive", { ID }, WITH_LEADER) : Promise.reject(error)));
  return { id: ID, remaining: Number(TTL), granted: Number(grantedTTL), count: keys?.length, keys: keys?.slice(0, LONG), time: Date.now() };
}

function keysCell({ keys, count }, most) {
  if (keys === undefined) return "no permission";
  const links = keys.slice(0, most).map((key) => element("div", { key }, linkTo({ name: fromBase64(key) })));
  return count === 0 ? "none" : [links, count > most && `and ${countText(count - most)} more`];
}

// A lease's ID in the form of the JSON gateway; null if the text is none.
function decimalOf(text) {
  const [, sign, digits] = text.match(/^(-?)([0-9a-f]{1,16})$/i) ?? [];
  return digits ? String(BigInt.asIntN(64, BigInt(`0x${digits}`) * (sign ? -1n : 1n))) : null;
}

export class LeasesPage {
  leases = new Map(); // those that are shown, by ID
  feed = new Feed(() => this.ask(), 2 * INTERVAL_MS);

  // `id` is hexadecimal, as the page and kvctl show it; empty: all leases.
  constructor(id) {
    this.id = id && decimalOf(id);
    this.table = new Table(id ? "Lease" : "Leases", [
      { title: "lease", kind: "id", cell: ({ id }) => element("a", { href: `#/leases/${idText(id)}` }, idText(id)) },
      { title: "keys", kind: "name below", cell: (row) => keysCell(row, id ? LONG : KEYS_IN_LIST) },
      { title: "remaining", kind: "number", cell: ({ remaining }) => (remaining < 0 ? "ended" : durationText(remaining)) },
      { title: "TTL", kind: "number", cell: ({ remaining, granted }) => remaining >= 0 && durationText(granted) },
      { title: "as of", kind: "number", cell: ({ time }) => `${ageText(time)} ago` },
    ], { most: LEASES, empty: "There are no leases." });
  }

  // Returns the number of leases.
  async ask() {
    const all = this.id ? [this.id] : ((await call("lease/leases", {}, WITH_LEADER)).leases ?? []).map(({ ID }) => ID).sort();
    const ids = all.slice(0, this.table.most);
    const known = this.feed.interval === ONCE ? [] : ids.map((id) => this.leases.get(id)).filter(Boolean);
    const renewed = known.filter(({ count = 0 }) => count <= LONG).sort((a, b) => a.time - b.time).slice(0, RENEWED);
    const kept = new Map(known.filter((lease) => !renewed.includes(lease)).map((lease) => [lease.id, lease]));
    const leases = await Promise.all(ids.map((id) => kept.get(id) ?? lookUp(id)));
    this.leases = new Map(leases.map((lease) => [lease.id, lease]));
    const isLong = all.length > LONG || (this.id && leases[0].count > LONG);
    this.feed.interval = isLong ? ONCE : Math.max(2 * INTERVAL_MS, (ids.length - kept.size) * LOOK_UP_MS);
    return all.length;
  }

  update() {
    if (this.id !== null) this.feed.refresh();
  }

  view() {
    if (this.id === null) return element("p", { class: "problem mild" }, "This address names no lease. The ID of a lease has up to 16 hexadecimal digits.");
    const count = this.feed.value;
    if (count === null) return null;
    const notes = this.feed.interval === ONCE && ageNote(this.feed, ["Reading", "Read", "Read"]);
    return [
      !this.id && element("h2", { class: "topic" }, `${countText(count)} ${count === 1 ? "lease" : "leases"}`),
      this.table.view([...this.leases.values()], { hasMore: count > this.leases.size, onMore: () => this.feed.again(), notes }),
    ];
  }
}
