// The state of the cluster: members, alarms, rates and latencies, and who makes it work.
import { HERE, call, page } from "./api.js";
import { printable, fromBase64, toPath } from "./bytes.js";
import { bytesText, countText, element, idText, rateText, table, timeText } from "./dom.js";
import { Metrics, growth, quantile, rate } from "./metrics.js";
import { Plot } from "./plot.js";

const INTERVAL_MS = 2000;
const SHOWN = 8; // clients, and prefixes
// A member that lacks more log entries is behind, and not only a message late. As `kvctl status` judges.
const MANY_ENTRIES = 5000;

const READS = /grpc_method="(Range|RangeStream)"/;
const WRITES = /grpc_method="(Put|DeleteRange|Txn)"/;

// Some users may not see everything.
function withoutPermission(error) {
  if (!error.isDenied) throw error;
  return {};
}

// The list of alarms needs a quorum. Without one, the member's health tells of its alarms.
function withoutQuorum(error) {
  if (error.message !== "etcdserver: no leader") throw error;
  return {};
}

// What is known of one member. Its metrics need no login.
class Member {
  constructor(id) {
    this.id = id;
    this.readings = []; // the last two of its metrics
  }

  async ask(info, isHere) {
    this.name = info.name || idText(info.ID);
    this.isLearner = Boolean(info.isLearner);
    this.url = isHere ? HERE : info.clientURLs?.[0];
    this.load = null;
    try {
      if (!this.url) throw new Error("it has not started yet");
      const metrics = new Metrics(await page("metrics", this.url));
      // An address may lead to another member, for example through a tunnel.
      if (metrics.label("etcd_server_id", "server_id") !== idText(this.id)) throw new Error("another member answers");
      this.readings = [...this.readings, metrics].slice(-2);
    } catch {
      this.readings = [];
      return;
    }
    this.load = await call("kvd/top", {}, { member: this.url }).catch(() => null);
  }

  get metrics() {
    return this.readings.at(-1);
  }
  get applied() {
    return this.metrics?.sum("etcd_server_proposals_applied_total") ?? 0;
  }
  get committed() {
    return this.metrics?.sum("etcd_server_proposals_committed_total") ?? 0;
  }
  get role() {
    if (this.isLearner) return "learner";
    return this.metrics?.sum("etcd_server_is_leader") === 1 ? "leader" : "follower";
  }
}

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

export class Overview {
  constructor() {
    this.members = new Map();
    this.summary = element("p", { className: "summary" }, "Asking the members…");
    this.problems = element("div", { role: "status" });
    this.cards = element("div", { className: "cards" });
    this.requests = new Plot("Requests per second", ["reads", "writes"], rateText);
    this.latency = new Plot("Time of a write", ["median", "99 %"], timeText);
    this.disk = new Plot("Sync of the log to disk", ["median", "99 %"], timeText);
    this.load = element("div", { className: "columns" });
    this.view = element(
      "div",
      {},
      this.summary,
      this.problems,
      this.cards,
      element("div", { className: "plots" }, this.requests.view, this.latency.view, this.disk.view),
      this.load,
    );
  }

  // Asks again and again until `signal` is aborted. Throws if a login is needed.
  async run(signal) {
    while (!signal.aborted) {
      if (!document.hidden) await this.update();
      await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
    }
  }

  async update() {
    let list, alarms, health;
    try {
      [list, { alarms = [] }, health] = await Promise.all([
        call("cluster/member/list"),
        call("maintenance/alarm").catch(withoutPermission).catch(withoutQuorum),
        page("health").then(JSON.parse),
      ]);
    } catch (error) {
      if (error.needsLogin) throw error;
      this.summary.className = "summary bad";
      this.summary.textContent = `This member does not answer: ${error.message}`;
      return;
    }
    this.here = list.header.member_id;
    const known = new Map(list.members.map((info) => [info.ID, this.members.get(info.ID) ?? new Member(info.ID)]));
    this.members = known;
    await Promise.all(list.members.map((info) => known.get(info.ID).ask(info, info.ID === this.here)));
    this.show(alarms, health);
  }

  show(alarms, health) {
    const members = [...this.members.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
    const newest = Math.max(...members.map((member) => member.committed));
    const problems = [...alarms.map((alarm) => this.problemOf(alarm)), ...members.flatMap((member) => this.problemsOf(member, newest))];
    const serves = health.health === "true";
    this.summary.className = `summary ${!serves ? "bad" : problems.length > 0 ? "warning" : "good"}`;
    this.summary.textContent = !serves
      ? `The cluster does not serve all requests: ${health.reason || "no reason given"}`
      : problems.length > 0
        ? "The cluster works, but needs attention."
        : "The cluster is well.";
    this.problems.replaceChildren(...problems.map(([what, command]) =>
      element("p", { className: "problem" }, what, command ? element("code", {}, command) : null)));
    this.cards.replaceChildren(...members.map((member) => this.card(member, newest)));
    this.plot(members);
    this.showLoad(members);
  }

  problemOf(alarm) {
    const id = idText(alarm.memberID ?? 0);
    const name = this.members.get(alarm.memberID)?.name ?? id;
    if (alarm.alarm === "CORRUPT") {
      return [`${name} has other data than the majority. Stop it, then run:`, `kvctl member recover ${id}`];
    }
    const revision = this.members.get(this.here)?.metrics?.sum("etcd_debugging_mvcc_current_revision") ?? "REVISION";
    return [`The database of ${name} is full. Delete what is not needed (kvctl usage shows what is large), then run:`, `kvctl compaction ${revision}`];
  }

  problemsOf(member, newest) {
    if (!member.metrics) return this.isConnected(member) ? [] : [[`${member.name} does not answer. Start it; if it ends again, its log says why.`]];
    const behind = newest - member.applied;
    return behind > MANY_ENTRIES ? [[`${member.name} is ${countText(behind)} log entries behind.`]] : [];
  }

  // Whether the member that serves this page reaches the other one. The browser may not.
  isConnected(member) {
    const metrics = this.members.get(this.here)?.metrics;
    return metrics?.sum("etcd_network_active_peers", new RegExp(`Remote="${idText(member.id)}"`)) > 0;
  }

  card(member, newest) {
    const { metrics } = member;
    const facts = [];
    if (metrics) {
      const size = metrics.sum("etcd_mvcc_db_total_size_in_bytes");
      const quota = metrics.sum("etcd_server_quota_backend_bytes");
      const free = metrics.sum("kvd_disk_free_bytes");
      facts.push(
        ["version", metrics.label("kvd_server_version", "version") ?? `etcd ${metrics.label("etcd_server_version", "server_version")}`],
        ["data", bytesText(size) + (size > quota / 100 ? ` (${Math.round((100 * size) / quota)} % of its quota)` : "")],
        ["free on disk", free > 0 ? bytesText(free) : null],
        ["entries behind", countText(Math.max(0, newest - member.applied))],
        ["memory", bytesText(metrics.sum("process_resident_memory_bytes"))],
      );
    } else {
      facts.push(["", this.isConnected(member) ? "This browser cannot reach it; the other members can." : "does not answer"]);
    }
    const role = metrics || this.isConnected(member) ? member.role : "no answer";
    return element(
      "section",
      { className: metrics ? "card" : "card silent" },
      element("h2", {}, member.name, " ", element("span", { className: "role" }, role)),
      element("dl", {}, ...facts.filter(([, value]) => value !== null).flatMap(([name, value]) => [element("dt", {}, name), element("dd", {}, value)])),
    );
  }

  plot(members) {
    const readings = members.map((member) => member.readings).filter((both) => both.length === 2);
    if (readings.length === 0) return;
    const perSecond = (labels) => readings.reduce((sum, [before, now]) => sum + rate(before, now, "grpc_server_handled_total", labels), 0);
    this.requests.add([perSecond(READS), perSecond(WRITES)]);
    const plots = [
      [this.latency, "etcd_server_request_duration_seconds", /type="(Put|DeleteRange|Txn)"/],
      [this.disk, "etcd_disk_wal_fsync_duration_seconds"],
    ];
    for (const [plot, name, labels] of plots) {
      const counts = growth(readings, name, labels);
      plot.add([quantile(counts, 0.5), quantile(counts, 0.99)]);
    }
  }

  showLoad(members) {
    const answers = members.map((member) => member.load).filter((load) => load !== null);
    if (answers.length === 0) {
      this.load.replaceChildren(element("p", { className: "note" }, "Only an administrator may see which clients and keys make the cluster work."));
      return;
    }
    const rows = (entries, cell) => entries.slice(0, SHOWN).map(([name, load]) =>
      [cell(name), rateText(load.reads), rateText(load.writes), bytesText(load.received_bytes + load.sent_bytes)]);
    const prefixes = heaviest(answers.flatMap((answer) => answer.prefixes ?? []).filter((entry) => entry.parts), (entry) => fromBase64(entry.prefix ?? ""));
    const clients = heaviest(answers.flatMap((answer) => answer.clients ?? []), (entry) => (entry.user ? `${entry.user} at ${entry.address}` : entry.address));
    const missing = members.filter((member) => member.metrics && member.load === null).map((member) => member.name);
    const heads = ["reads", "writes", "data"];
    this.load.replaceChildren(
      table(["Heaviest keys, per second", ...heads], rows(tellingPrefixes(prefixes), (name) => element("a", { href: `#/keys/${toPath(name)}` }, printable(name)))),
      table(["Heaviest clients, per second", ...heads], rows(clients, (name) => name)),
      missing.length > 0 ? element("p", { className: "note" }, `Without ${missing.join(", ")}: only the member that serves this page knows the login.`) : "",
    );
  }
}
