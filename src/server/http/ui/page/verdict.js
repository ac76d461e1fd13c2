// Gets the verdict on the cluster from a member, which has the rules of `kvctl status` (src/server/health/verdict.h).
import { HERE, call } from "./api.js";

const COLOURS = { healthy: "good", needsAttention: "warning", down: "bad" };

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

const ask = (member) => call("kvd/problems", { with_verdict: true }, { member }).catch((error) => ({ error }));

// Returns { state: "good", "warning" or "bad", summary, problems }. A problem is a text with its commands in backticks.
export async function askVerdict(members) {
  let response = await ask(HERE);
  // This member may be the one that is down or cut off.
  if ((response.verdict?.state ?? "down") === "down") {
    const others = members.filter((member) => member.url !== HERE && member.metrics);
    const other = others.find((member) => member.figure("etcd_server_has_leader") === 1) ?? (response.verdict ? null : others[0]);
    const second = other ? await ask(other.url) : {};
    if (second.verdict) response = second;
  }
  const { verdict, header, error } = response;
  if (!verdict) {
    const reachesVoter = members.some((member) => !member.isLearner && member.metrics);
    const summary = reachesVoter ? `The state of the cluster is unknown: ${error?.message}` : "This browser reaches no voting member.";
    return { state: "bad", summary, problems: [] };
  }
  const problems = (verdict.problems ?? []).map(({ code, what, next }) => {
    const text = code === "noQuorum" ? `No quorum: ${what.replace(/^O/, "o")}` : what;
    return `${text} ${next.replace("compaction REVISION", `compaction ${header.revision}`)}`;
  });
  return { state: COLOURS[verdict.state], summary: verdict.summary, problems };
}
