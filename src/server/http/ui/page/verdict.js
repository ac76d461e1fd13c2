// Judges the cluster as `kvctl status` does: its state, each problem, and the next step.
import { countText, idText } from "./dom.js";

// A member that lacks more log entries is behind, and not only a message late.
const MANY_ENTRIES = 5000;

const problem = (what, command = null) => ({ what, command });

function alarmProblem(alarm, members) {
  const id = idText(alarm.memberID ?? 0);
  const name = members.find((member) => member.id === id)?.name ?? id;
  if (alarm.alarm === "CORRUPT") {
    if (id === "0") return problem('The members have different data, and no majority agrees. See "Members with different data" in the recovery guide.');
    if (members.some((member) => member.figure("kvd_cluster_file_members") > 0)) {
      return problem(`${name} has other data than the majority. Stop it, then follow "A disk is lost" in the recovery guide.`);
    }
    return problem(`${name} has other data than the majority. Stop it, then run:`, `kvctl member recover ${id}`);
  }
  const revision = Math.max(...members.map((member) => member.figure("etcd_debugging_mvcc_current_revision"))) || "REVISION";
  return problem(`The database of ${name} is full. Raise --quota-backend-bytes, or delete what is not needed (kvctl usage shows what is large), then run:`, `kvctl compaction ${revision}`);
}

function* memberProblems(member) {
  const { name } = member;
  if (!member.isRunning) {
    yield member.hasStarted
      ? problem(`${name} does not respond. Start it; if it exits again, its log says why.`)
      : problem(`Member ${name} was added and has never started. Start it at ${member.peerURLs.join(",")}, or run:`, `kvctl member remove ${name}`);
  }
  if (member.entriesBehind > MANY_ENTRIES) yield problem(`${name} is ${countText(member.entriesBehind)} log entries behind.`);
  if (member.figure("kvd_server_members_of_other_history") > 0) {
    yield problem(`${name} refuses members that have another history. To see which, run:`, "kvctl status");
  }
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

// `reports`: what the members say of themselves. `failure`: why the cluster's health check fails; null if it passes.
// Returns { state: "good", "warning" or "bad", summary, problems }.
export function judge(members, alarms, reports, failure) {
  const problems = [
    ...alarms.map((alarm) => alarmProblem(alarm, members)),
    ...members.flatMap((member) => [...memberProblems(member)]),
    ...reports.flatMap((report) => report.problems ?? []).map(({ what, next }) => problem(`${what} ${next}`)),
  ];
  if (failure === null) {
    if (problems.length === 0) return { state: "good", summary: "The cluster is healthy.", problems };
    return { state: "warning", summary: "The cluster works, but needs attention.", problems };
  }
  const voters = members.filter((member) => !member.isLearner);
  const running = voters.filter((member) => member.isRunning).length;
  if (2 * running > voters.length) return { state: "bad", summary: `The cluster does not serve all requests: ${failure}`, problems };
  if (running === 0) return { state: "bad", summary: "This browser reaches no voting member.", problems };
  problems.push(problem("Writes and linearizable reads fail until a majority runs. Start the others. If a majority is lost for ever, run kvctl failover."));
  return { state: "bad", summary: `No quorum: only ${running} of ${voters.length} voting members can be reached.`, problems };
}
