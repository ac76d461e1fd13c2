// The keys and the clients that cause the most load.
import { fromBase64, printable, toPath } from "./bytes.js";
import { bytesText, element, note, rateText, table } from "./dom.js";

const SHOWN = 8; // clients, and prefixes

// Prefixes of all members, or clients: [name, load], the heaviest first.
function heaviest(loads, nameOf) {
  const sums = new Map();
  for (const entry of loads) {
    const sum = sums.get(nameOf(entry)) ?? { reads: 0, writes: 0, received_bytes: 0, sent_bytes: 0 };
    for (const key of Object.keys(sum)) sum[key] += Number(entry.load?.[key] ?? 0);
    sums.set(nameOf(entry), sum);
  }
  return [...sums].sort(([, a], [, b]) => weight(b) - weight(a)).filter(([, load]) => weight(load) > 0);
}
const weight = (load) => load.reads + load.writes + (load.received_bytes + load.sent_bytes) / 4096;

// Without prefixes that say no more than a longer one.
function tellingPrefixes(entries) {
  return entries.filter(([name, load]) => !entries.some(([other, inner]) =>
    other.length > name.length && other.startsWith(name) && weight(inner) >= 0.9 * weight(load)));
}

export function heaviestViews(members) {
  const responses = members.map((member) => member.load).filter((load) => load !== null);
  if (responses.length === 0) {
    return members.some((member) => member.metrics) ? [note("Only an administrator may see which clients and keys cause the load.")] : [];
  }
  const rows = (entries, cell) => entries.slice(0, SHOWN).map(([name, load]) =>
    [cell(name), rateText(load.reads), rateText(load.writes), bytesText(load.received_bytes + load.sent_bytes)]);
  const prefixes = heaviest(responses.flatMap((response) => response.prefixes ?? []).filter((entry) => entry.parts), (entry) => fromBase64(entry.prefix ?? ""));
  const clients = heaviest(responses.flatMap((response) => response.clients ?? []), (entry) => (entry.user ? `${entry.user} at ${entry.address}` : entry.address));
  const missing = members.filter((member) => member.metrics && member.load === null).map((member) => member.name);
  const heads = ["reads", "writes", "data"];
  return [
    table(["Heaviest keys, per second", ...heads], rows(tellingPrefixes(prefixes), (name) => element("a", { href: `#/keys/${toPath(name)}` }, printable(name)))),
    table(["Heaviest clients, per second", ...heads], rows(clients, (name) => name)),
    missing.length > 0 ? note(`Without ${missing.join(", ")}: see the page of each, or kvctl top.`) : "",
  ];
}
