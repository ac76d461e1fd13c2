// The state of the cluster: members, alarms, backups, rates and latencies, and who causes the load.
import { bytesText, countText, durationText, element, facts, note, rateText, sum, timeText, withCommands } from "./dom.js";
import { failureNote, memberList } from "./feed.js";
import { Limits } from "./limits.js";
import { Load } from "./load.js";
import { Members } from "./member.js";
import { quantile } from "./metrics.js";
import { plot } from "./plot.js";
import { tag } from "./table.js";
import { Verdict } from "./verdict.js";

function memberFacts(member) {
  const { metrics, info } = member;
  const addresses = [["ID", member.id], ["clients", info.clientURLs?.join("\n") ?? null], ["peers", info.peerURLs?.join("\n") ?? null]];
  if (!metrics) return addresses;
  const size = member.figure("etcd_mvcc_db_total_size_in_bytes");
  const quota = member.figure("etcd_server_quota_backend_bytes");
  const free = member.figure("kvd_disk_free_bytes");
  const validity = Math.min(...member.certificates.filter(({ isOwn }) => isOwn).map(({ seconds }) => seconds));
  return [
    ...addresses,
    ["version", metrics.label("kvd_server_version", "version") ?? `etcd ${metrics.label("etcd_server_version", "server_version")}`],
    ["uptime", durationText(Date.now() / 1000 - member.figure("process_start_time_seconds"))],
    ["data", bytesText(size) + (quota > 0 && size > quota / 100 ? ` (${Math.round((100 * size) / quota)} % of its quota)` : "")],
    ["free disk space", free > 0 ? bytesText(free) : null],
    ["entries behind", member.entriesBehind === null ? "–" : countText(member.entriesBehind)],
    ["memory", bytesText(member.figure("process_resident_memory_bytes"))],
    ["certificates", validity === Infinity ? null : validity > 0 ? `valid for ${durationText(validity)}` : "expired"],
  ];
}

// Whether a member that responds has this metric about the member with this label.
const isReported = (members, metric, label) => members.some((other) => other.figure(metric, new RegExp(label)) > 0);

// [text, CSS class]
function roleOf(member, members, isConnected) {
  if (!member.metrics && !member.figures.failure) return ["asking…"];
  if (!member.metrics && !isConnected) return [member.info.name ? "no response" : "not started", "bad"];
  if (isReported(members, "kvd_server_read_replica_info", `server_id="${member.id}"`)) return ["read replica"];
  if (member.isLearner) return ["learner"];
  if (!member.metrics) return ["voter"];
  if (member.figure("etcd_server_has_leader") === 0) return ["knows no leader", "bad"];
  return member.figure("etcd_server_is_leader") === 1 ? ["leader", "accent"] : ["follower"];
}

function card(member, members) {
  const isConnected = isReported(members, "etcd_network_active_peers", `Remote="${member.id}"`);
  return element("section", { key: member.id, class: "card member" },
    element("h2", {}, member.name, tag(...roleOf(member, members, isConnected))),
    facts(memberFacts(member)),
    member.figures.failure && isConnected && note("This browser gets no response from it. Other members have a connection to it."));
}

// Only the leader writes the archive, so its check decides.
function backupText(members) {
  const writers = members.filter((member) => member.metrics?.has("kvd_backup_restorable"));
  if (writers.length === 0) return members.some((member) => member.metrics) ? "Backups: no member that responds has `--backup-to`." : "";
  const leaders = writers.filter((member) => member.figure("etcd_server_is_leader") === 1);
  if (!(leaders.length > 0 ? leaders : writers).some((member) => member.figure("kvd_backup_restorable") === 1)) {
    return "Backups: the newest state cannot be restored.";
  }
  const age = Math.min(...writers.map((member) => member.figure("kvd_backup_newest_restorable_age_seconds")));
  return `Backups: the archive can restore the state of ${durationText(age)} ago.`;
}

// For each interval, the oldest first: the samples of the members that have one.
function samplesByInterval(recents) {
  const length = Math.max(0, ...recents.map(({ samples }) => samples.length));
  return Array.from({ length }, (_, i) => recents.map(({ samples }) => samples.at(i - length)).filter(Boolean));
}

function plots(members) {
  const recents = members.map((member) => member.recent).filter(Boolean);
  const { interval = 1, bounds = [] } = recents[0] ?? {};
  const intervals = samplesByInterval(recents);
  const rates = (name) => intervals.map((samples) => sum(samples.map((sample) => sample[name] / sample.seconds)));
  const times = (title, name) => {
    const counts = intervals.map((samples) => samples.map((sample) => sample[name]).reduce((a, b) => a.map((count, i) => count + b[i])));
    return plot(title, ["p50", "p99"], timeText, [0.5, 0.99].map((share) => counts.map((byBucket) => quantile(bounds, byBucket, share))), interval);
  };
  const missing = members.filter((member) => !member.recent).map((member) => member.name);
  return [
    element("div", { class: "cards" },
      plot("Requests per second", ["reads", "writes"], rateText, [rates("reads"), rates("writes")], interval),
      times("Write latency", "write"),
      times("Log sync to disk", "sync")),
    missing.length > 0 && note(`The plots lack ${missing.join(", ")}.`),
  ];
}

export class Overview {
  members = new Members();
  verdict = new Verdict();
  load = new Load();
  limits = new Limits();

  get feed() {
    return this.verdict.feed;
  }

  update() {
    this.members.update();
    this.members.refreshFigures();
    this.verdict.update(this.members.all);
    this.load.update(this.members.all);
    this.limits.feed.refresh();
  }

  view() {
    const members = this.members.all;
    return [
      this.verdict.view(),
      this.limits.warnings(),
      this.verdict.own.isCurrent && failureNote(memberList, "The list of members"),
      element("div", { class: "cards" }, members.map((member) => card(member, members))),
      note(withCommands(backupText(members))),
      plots(members),
      this.load.view(members),
    ];
  }
}
