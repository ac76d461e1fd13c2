// Gets the verdict on the cluster from a member, which has the rules of `kvctl status` (src/common/health/verdict.h).
import { HERE, call } from "./api.js";
import { element, note, withCommands } from "./dom.js";
import { Feed } from "./feed.js";

const COLOURS = { healthy: "good", needsAttention: "warning", down: "bad" };

async function ask(member) {
  const { verdict, header } = await call("kvd/problems", { with_verdict: true }, { member });
  if (!verdict) throw new Error("the member gives no verdict");
  return { ...verdict, revision: header.revision };
}

function problemView({ code, what, next }, revision) {
  const text = code === "noQuorum" ? `No quorum: ${what.replace(/^O/, "o")}` : what;
  return element("p", { class: "problem" }, `${text} `, withCommands(next.replace("compaction REVISION", `compaction ${revision}`)));
}

export class Verdict {
  own = new Feed(() => ask(HERE));
  second = new Feed(() => ask(this.other.url));
  other = null; // is asked while this member may be the one that is down or cut off

  update(members) {
    this.own.refresh();
    const others = members.filter((member) => member.url !== HERE && member.metrics);
    const withLeader = others.find((member) => member.figure("etcd_server_has_leader") === 1);
    this.other = this.own.failure ? withLeader ?? others[0] : this.own.value?.state === "down" ? withLeader : null;
    if (this.other) this.second.refresh();
  }

  get feed() {
    return this.other && this.second.isCurrent ? this.second : this.own;
  }

  view() {
    const { feed } = this;
    const { state, summary, problems = [], revision } = feed.current ?? {};
    const unknown = feed.value || feed.failure ? "The state of the cluster is unknown." : "Asking the members…";
    return [
      element("div", { role: "status" },
        element("p", { class: `summary ${COLOURS[state] ?? ""}` }, summary ?? unknown),
        problems.map((problem) => problemView(problem, revision))),
      !feed.isCurrent && feed.value && note(`The verdict of ${feed.age} ago was: ${feed.value.summary}`),
      feed === this.second && note(`This is the verdict of ${this.other.name}, because the member that serves this page is down or cut off.`),
    ];
  }
}
