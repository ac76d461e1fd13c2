// The state of the cluster: members, alarms, backups, rates and latencies, and who causes the load.
import { CallError, call } from "./api.js";
import { bytesText, countText, durationText, element, facts, idText, note, rateText, timeText } from "./dom.js";
import { heaviestViews } from "./heaviest.js";
import { askMembers } from "./member.js";
import { quantile } from "./metrics.js";
import { Plot } from "./plot.js";
import { askVerdict, backupState } from "./verdict.js";

const INTERVAL_MS = 2000;

function memberFacts(member) {
  const { metrics } = member;
  const addresses = [["ID", member.id], ["clients", member.clientURLs.join("\n") || null], ["peers", member.peerURLs.join("\n")]];
  if (!metrics) return addresses;
  const size = member.figure("etcd_mvcc_db_total_size_in_bytes");
  const quota = member.figure("etcd_server_quota_backend_bytes");
  const free = member.figure("kvd_disk_free_bytes");
  const validity = Math.min(...member.certificates.filter(({ isOwn }) => isOwn).map(({ seconds }) => seconds));
  return [
    ...addresses,
    ["version", metrics.label("kvd_server_version", "version") ?? `etcd ${metrics.label("etcd_server_version", "server_version")}`],
    ["uptime", durationText(Date.now() / 1000 - member.figure("process_start_time_seconds"))],
    ["data", bytesText(size) + (size > quota / 100 ? ` (${Math.round((100 * size) / quota)} % of its quota)` : "")],
    ["free disk space", free > 0 ? bytesText(free) : null],
    ["entries behind", countText(member.entriesBehind)],
    ["memory", bytesText(member.figure("process_resident_memory_bytes"))],
    ["certificates", validity === Infinity ? null : validity > 0 ? `valid for ${durationText(validity)}` : "expired"],
  ];
}

function card(member) {
  return element(
    "section",
    { className: member.isRunning ? "card" : "card silent" },
    element("h2", {}, member.name, " ", element("span", { className: "role" }, member.role)),
    facts(memberFacts(member)),
    !member.metrics && member.isConnected ? note("This browser cannot reach it; the other members can.") : null,
  );
}

function backupText(members) {
  const backup = backupState(members);
  if (backup === null) return members.some((member) => member.metrics) ? "Backups: no member that responds has --backup-to." : "";
  if (!backup.isRestorable) return "Backups: the newest state cannot be restored.";
  return `Backups: the archive can restore the state of ${durationText(backup.ageSeconds)} ago.`;
}

// For each interval, the oldest first: the samples of the members that have one.
function samplesByInterval(recents) {
  const length = Math.max(0, ...recents.map(({ samples }) => samples.length));
  return Array.from({ length }, (_, i) => recents.map(({ samples }) => samples.at(i - length)).filter(Boolean));
}

export class Overview {
  constructor() {
    this.list = null; // the last member list
    this.summary = element("p", { className: "summary" }, "Asking the members…");
    this.problems = element("div", { role: "status" });
    this.cards = element("div", { className: "cards" });
    this.backup = note();
    this.requests = new Plot("Requests per second", ["reads", "writes"], rateText);
    this.latency = new Plot("Write latency", ["p50", "p99"], timeText);
    this.disk = new Plot("Log sync to disk", ["p50", "p99"], timeText);
    this.unplotted = note();
    this.load = element("div", { className: "columns" });
    const plots = element("div", { className: "plots" }, this.requests.view, this.latency.view, this.disk.view);
    this.view = element("div", {}, this.summary, this.problems, this.cards, this.backup, plots, this.unplotted, this.load);
  }

  // Asks again and again until `signal` is aborted. Throws if a login is needed.
  async run(signal) {
    while (!signal.aborted) {
      if (!document.hidden) await this.update(signal);
      await new Promise((resolve) => setTimeout(resolve, INTERVAL_MS));
    }
  }

  async update(signal) {
    try {
      this.list = await call("cluster/member/list");
    } catch (error) {
      if (error.needsLogin) throw error;
      if (this.list === null) {
        const what = error instanceof CallError ? "does not list the members" : "does not respond";
        return this.showVerdict({ state: "bad", summary: `This member ${what}: ${error.message}`, problems: [] });
      }
    }
    const members = await askMembers(this.list);
    const verdict = await askVerdict(members);
    if (signal.aborted) return;
    const here = members.find((member) => member.id === idText(this.list.header.member_id));
    document.title = `kvd: ${here?.name ?? "a member"} of cluster ${idText(this.list.header.cluster_id)}`;
    this.showVerdict(verdict);
    this.cards.replaceChildren(...members.map(card));
    this.backup.textContent = backupText(members);
    this.plot(members);
    this.load.replaceChildren(...heaviestViews(members));
  }

  showVerdict({ state, summary, problems }) {
    this.summary.className = `summary ${state}`;
    this.summary.textContent = summary;
    this.problems.replaceChildren(...problems.map((text) =>
      element("p", { className: "problem" }, ...text.split("`").map((part, i) => (i % 2 === 1 ? element("code", {}, part) : part)))));
  }

  plot(members) {
    const recents = members.map((member) => member.recent).filter(Boolean);
    const { interval = 1, bounds = [] } = recents[0] ?? {};
    const intervals = samplesByInterval(recents);
    const rates = (name) => intervals.map((samples) => samples.reduce((sum, sample) => sum + sample[name] / sample.seconds, 0));
    this.requests.show([rates("reads"), rates("writes")], interval);
    for (const [plot, name] of [[this.latency, "write"], [this.disk, "sync"]]) {
      const counts = intervals.map((samples) => samples.map((sample) => sample[name]).reduce((a, b) => a.map((count, i) => count + b[i])));
      plot.show([0.5, 0.99].map((share) => counts.map((byBucket) => quantile(bounds, byBucket, share))), interval);
    }
    const missing = members.filter((member) => !member.recent).map((member) => member.name);
    this.unplotted.textContent = missing.length > 0 ? `The plots lack ${missing.join(", ")}.` : "";
  }
}
