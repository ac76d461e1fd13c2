// What the browser knows about one member. Its metrics and its recent load need no login.
import { HERE, call, page } from "./api.js";
import { idText } from "./dom.js";
import { Metrics } from "./metrics.js";

export class Member {
  // `info`: its entry in the member list. `isHere`: it serves this page.
  constructor(info, isHere) {
    this.id = idText(info.ID);
    this.name = info.name || this.id;
    this.hasStarted = Boolean(info.name);
    this.isLearner = Boolean(info.isLearner);
    this.isReadReplica = false;
    this.clientURLs = info.clientURLs ?? [];
    this.peerURLs = info.peerURLs ?? [];
    this.url = isHere ? HERE : this.clientURLs[0];
    this.metrics = null; // null: the browser gets no response
    this.recent = null; // also null for a member of etcd
    this.load = null; // also null without the permission
    this.isConnected = false; // with a member that responds
  }

  // `isKnown`: the other members know the address of this page. Otherwise they refuse it, and its member relays their figures.
  async ask(isKnown) {
    const relay = new URL(`ui/members/${this.id}/`, HERE).href;
    const sources = this.url === HERE ? [HERE] : isKnown ? [this.url, relay] : [relay, this.url];
    for (const source of sources.filter(Boolean)) {
      const metrics = await page("metrics", source).then((text) => new Metrics(text), () => null);
      // An address may lead to another member, for example through a tunnel.
      if (metrics?.label("etcd_server_id", "server_id") !== this.id) continue;
      this.metrics = metrics;
      [this.recent, this.load] = await Promise.all([
        page("ui/recent.json", source).then(JSON.parse).catch(() => null),
        source === relay ? null : call("kvd/top", {}, { member: source }).catch(() => null),
      ]);
      return;
    }
  }

  // 0 if the member has no such metric.
  figure(name) {
    return this.metrics?.sum(name) ?? 0;
  }
  get isRunning() {
    return this.metrics !== null || this.isConnected;
  }
  get role() {
    if (!this.isRunning) return this.hasStarted ? "no response" : "not started";
    if (this.isReadReplica) return "read replica";
    if (this.isLearner) return "learner";
    if (!this.metrics) return "voter";
    if (this.figure("etcd_server_has_leader") === 0) return "knows no leader";
    return this.figure("etcd_server_is_leader") === 1 ? "leader" : "follower";
  }
  // [{ file, isOwn, seconds }]: how long each certificate remains valid. The others are those of trusted CAs.
  get certificates() {
    const all = this.metrics?.labelled("kvd_tls_certificate_expiry_timestamp_seconds") ?? [];
    return all.map(([{ file, use }, expiry]) => ({ file, isOwn: use === "own", seconds: expiry - Date.now() / 1000 }));
  }
}

// Asks all members of a member list. Returns them in the order of their names.
export async function askMembers(list) {
  const members = list.members.map((info) => new Member(info, info.ID === list.header.member_id));
  const isKnown = members.some((member) => member.clientURLs.includes(location.origin));
  await Promise.all(members.map((member) => member.ask(isKnown)));
  const newest = Math.max(...members.map((member) => member.figure("etcd_server_proposals_committed_total")));
  for (const member of members) {
    const remote = new RegExp(`Remote="${member.id}"`);
    member.isConnected = members.some((other) => other.metrics?.sum("etcd_network_active_peers", remote) > 0);
    const own = new RegExp(`server_id="${member.id}"`);
    member.isReadReplica = members.some((other) => other.metrics?.sum("kvd_server_read_replica_info", own) > 0);
    member.entriesBehind = member.metrics ? Math.max(0, newest - member.figure("etcd_server_proposals_applied_total")) : 0;
  }
  return members.sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}
