// Judges the cluster as `kvctl status` does: its state, each problem, and the next step.
import { countText, durationText, idText } from "./dom.js";

// A member that lacks more log entries is behind, and not only a message late.
const MANY_ENTRIES = 5000;
const QUOTA_WARNING = 0.8;
// As the alerts of deploy/monitoring.
const OLD_BACKUP_SECONDS = 300;
const CERTIFICATE_WARNING_SECONDS = 30 * 86400;

const problem = (what, command = null) => ({ what, command });

function alarmProblem(alarm, members) {
  const id = idText(alarm.memberID ?? 0);
  const name = members.find((member) => member.id === id)?.name ?? id;
  if (alarm.alarm === "CORRUPT") {
    if (id === "0") return problem('The members have different data, and no majority agrees. See "Members with different data" in the recovery guide.');
    return problem(`${name} has other data than the majority. Stop it, then run:`, `kvctl member recover ${id}`);
  }
  const revision = Math.max(...members.map((member) => member.figure("etcd_debugging_mvcc_current_revision"))) || "REVISION";
  return problem(`The database of ${name} is full. Delete what is not needed (kvctl usage shows what is large), then run:`, `kvctl compaction ${revision}`);
}

function* memberProblems(member) {
  const { name } = member;
  if (!member.isRunning) {
    yield member.hasStarted
      ? problem(`${name} does not respond. Start it; if it exits again, its log says why.`)
      : problem(`Member ${name} was added and has never started. Start it at ${member.peerURLs.join(",")}, or run:`, `kvctl member remove ${name}`);
  }
  if (member.entriesBehind > MANY_ENTRIES) yield problem(`${name} is ${countText(member.entriesBehind)} log entries behind.`);
  if (member.figure("kvd_database_damaged") > 0) yield problem(`The database of ${name} has a damaged file. Its log says what to do.`);
  if (member.figure("kvd_digest_disputed") > 0) {
    yield problem(`${name} has other data than another member, and no majority agrees. See "Members with different data" in the recovery guide.`);
  }
  if (member.figure("kvd_server_members_of_other_history") > 0) {
    yield problem(`${name} refuses members that have another history. To see which, run:`, "kvctl status");
  }
  const used = member.figure("etcd_mvcc_db_total_size_in_bytes") / (member.figure("etcd_server_quota_backend_bytes") || Infinity);
  if (used >= QUOTA_WARNING) {
    yield problem(`The database of ${name} is ${Math.round(100 * used)} % full. Delete keys and compact the history, or raise --quota-backend-bytes.`);
  }
  // Both ports may use the same file.
  const expiring = member.certificates.filter(({ seconds }) => seconds < CERTIFICATE_WARNING_SECONDS).map(({ file, seconds }) =>
    `A certificate in ${file} of ${name} ${seconds > 0 ? `expires in ${durationText(seconds)}` : "has expired"}. Replace it.`);
  for (const what of new Set(expiring)) yield problem(what);
}

// Null if no member that responds has --backup-to. Only the leader writes the archive, so its check decides.
export function backupState(members) {
  const writers = members.filter((member) => member.metrics?.has("kvd_backup_restorable"));
  if (writers.length === 0) return null;
  const leaders = writers.filter((member) => member.role === "leader");
  return {
    isRestorable: (leaders.length > 0 ? leaders : writers).some((member) => member.figure("kvd_backup_restorable") === 1),
    ageSeconds: Math.min(...writers.map((member) => member.figure("kvd_backup_newest_restorable_age_seconds"))),
  };
}

function* backupProblems(backup) {
  if (backup === null) return;
  if (!backup.isRestorable) {
    yield problem("The newest state cannot be restored from the backup archive. The leader's log says why.");
  } else if (backup.ageSeconds > OLD_BACKUP_SECONDS) {
    yield problem(`The backup archive lacks the last ${durationText(backup.ageSeconds)}. The leader's log says why.`);
  }
}

// `failure`: why the cluster's health check fails; null if it passes.
// Returns { state: "good", "warning" or "bad", summary, problems }.
export function judge(members, alarms, failure) {
  const problems = [
    ...alarms.map((alarm) => alarmProblem(alarm, members)),
    ...members.flatMap((member) => [...memberProblems(member)]),
    ...backupProblems(backupState(members)),
  ];
  if (failure === null) {
    if (problems.length === 0) return { state: "good", summary: "The cluster is healthy.", problems };
    return { state: "warning", summary: "The cluster works, but needs attention.", problems };
  }
  const voters = members.filter((member) => !member.isLearner);
  const running = voters.filter((member) => member.isRunning).length;
  if (2 * running > voters.length) return { state: "bad", summary: `The cluster does not serve all requests: ${failure}`, problems };
  if (running === 0) return { state: "bad", summary: "This browser reaches no voting member.", problems };
  problems.push(problem("Writes and linearizable reads fail until a majority runs. If a majority is lost for ever, see --force-new-cluster in the recovery guide."));
  return { state: "bad", summary: `No quorum: only ${running} of ${voters.length} voting members can be reached.`, problems };
}
