// What the browser knows about the members. Their metrics and their recent load need no login.
// Each member has its own feeds, so that a silent one delays nothing else.
import { HERE, Silence, call, page } from "./api.js";
import { idText } from "./dom.js";
import { Feed, INTERVAL_MS, memberList } from "./feed.js";
import { Metrics } from "./metrics.js";

class Member {
  // `info`: its entry in the member list. `isKnown`: the other members know the address of this page. Otherwise they refuse
  // it, and its member relays their figures.
  constructor(info, isHere, isKnown) {
    this.info = info;
    this.id = idText(info.ID);
    this.name = info.name || this.id;
    this.isLearner = Boolean(info.isLearner);
    this.url = isHere ? HERE : info.clientURLs?.[0];
    const relay = new URL(`ui/members/${this.id}/`, HERE).href;
    this.sources = (isHere ? [HERE, relay] : isKnown ? [this.url, relay] : [relay, this.url]).filter(Boolean);
    this.figures = new Feed(() => this.askFigures());
    this.load = new Feed(() => this.askLoad(), 2 * INTERVAL_MS); // its rates are of the last 5 to 10 seconds
    this.entriesBehind = null;
    this.mayAskLoad = isHere || (isKnown && Boolean(this.url));
  }

  async askFigures() {
    for (const source of this.sources) {
      const metrics = await page("metrics", source).then((text) => new Metrics(text), () => null);
      // An address may lead to another member, for example through a tunnel or a load balancer.
      if (metrics?.label("etcd_server_id", "server_id") !== this.id) continue;
      this.sources = [...new Set([source, ...this.sources])];
      return { metrics, recent: await page("ui/recent.json", source).then(JSON.parse).catch(() => null) };
    }
    throw new Silence();
  }

  async askLoad() {
    const top = await call("kvd/top", {}, { member: this.url });
    if (top.header.member_id !== this.info.ID) throw new Silence();
    return top;
  }

  // Null without a current response.
  get metrics() {
    return this.figures.current?.metrics ?? null;
  }
  // Also null for a member of etcd.
  get recent() {
    return this.figures.current?.recent ?? null;
  }
  // 0 if the member has no such metric.
  figure(name, labels) {
    return this.metrics?.sum(name, labels) ?? 0;
  }
  // [{ file, isOwn, seconds }]: how long each certificate remains valid. The others are those of trusted CAs.
  get certificates() {
    const all = this.metrics?.labelled("kvd_tls_certificate_expiry_timestamp_seconds") ?? [];
    return all.map(([{ file, use }, expiry]) => ({ file, isOwn: use === "own", seconds: expiry - Date.now() / 1000 }));
  }
}

export class Members {
  known = new Map(); // by entry of the member list, as JSON
  all = []; // in the order of their names

  update() {
    memberList.refresh();
    const { members = [], header } = memberList.value ?? {};
    const isKnown = members.some(({ clientURLs }) => clientURLs?.includes(location.origin));
    this.known = new Map(members.map((info) => {
      const entry = JSON.stringify([info, isKnown]);
      return [entry, this.known.get(entry) ?? new Member(info, info.ID === header.member_id, isKnown)];
    }));
    this.all = [...this.known.values()].sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
  }

  refreshFigures() {
    const responding = this.all.filter((member) => member.metrics);
    // While responses arrive, the earlier ones would look behind.
    if (!responding.some((member) => member.figures.isBusy)) {
      const newest = Math.max(...responding.map((member) => member.figure("etcd_server_proposals_committed_total")));
      for (const member of responding) member.entriesBehind = Math.max(0, newest - member.figure("etcd_server_proposals_applied_total"));
    }
    for (const member of this.all) member.figures.refresh();
  }
}
