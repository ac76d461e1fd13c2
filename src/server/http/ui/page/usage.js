// What fills the store, and who writes it.
import { needLeader, readableRanges } from "./api.js";
import { fromBase64, keyText, prefixEnd } from "./bytes.js";
import { element, note, sum, withCommands } from "./dom.js";
import { Feed, INTERVAL_MS, ONCE } from "./feed.js";
import { Limits } from "./limits.js";
import { Load } from "./load.js";
import { Members } from "./member.js";
import { cutNote, measure, sizeOf, sizeSummary, sizeTable } from "./space.js";
import { tag } from "./table.js";
import { isPrefix, linkTo } from "./trail.js";

const SHOWN = 8;
const ROOTS = 5; // the largest prefixes that are checked for Kubernetes

const added = (sizes) => Object.fromEntries(Object.keys(sizeOf()).map((name) => [name, sum(sizes.map((size) => size[name]))]));

// A single part says no more than its prefix, so this goes on to the parts of that.
async function measureAll() {
  let space = await measure("");
  while (space.parts.length === 1 && isPrefix(space.parts[0].id) && space.parts[0].id !== space.prefix) space = await measure(space.parts[0].id);
  return space;
}

// For a user who may not read all keys: the prefixes that it may read.
async function measureReadable() {
  const ranges = (await readableRanges()).map(({ key = "", range_end = "" }) => [fromBase64(key), fromBase64(range_end)]);
  const prefixes = [...new Set(ranges.filter(([key, end]) => end === prefixEnd(key)).map(([key]) => key))];
  const parts = [];
  for (const id of prefixes) {
    if (!prefixes.some((outer) => outer !== id && id.startsWith(outer))) parts.push({ id, isPrefix: true, ...(await measure(id)).whole });
  }
  return { whole: added(parts), parts, isLimited: true };
}

// The --etcd-prefix of kube-apiserver. Null if there is none, or several: the sums of one would pass for those of all.
async function kubernetesRoot({ prefix, parts }) {
  const roots = [];
  for (const root of new Set(["/registry/", prefix, ...parts.slice(0, ROOTS).map(({ id }) => id)])) {
    // A read would appear among the heaviest keys.
    if ((await measure(`${root}namespaces/kube-system`)).whole.keys > 0) roots.push(root);
  }
  return roots.length === 1 ? roots[0] : null;
}

// Sums by resource and by namespace. The keys are ROOT RESOURCE/[NAMESPACE/]NAME (tools/kvctl/kubernetes/keys.h).
async function measureKubernetes(all) {
  const prefix = await kubernetesRoot(all);
  if (prefix === null) return null;
  const root = prefix === all.prefix ? all : await measure(prefix);
  let { isCut } = root;
  const folders = ({ parts }) => parts.filter(({ id }) => id.endsWith("/"));
  const below = async ({ id }) => {
    const space = await measure(id);
    isCut ||= space.isCut && folders(space).length > 0;
    return folders(space);
  };
  const resources = [];
  for (const part of folders(root)) resources.push(...(/^services\/$|\./.test(part.id.slice(prefix.length)) ? await below(part) : [part]));
  const namespaces = new Map();
  for (const resource of resources) {
    for (const part of await below(resource)) {
      const id = part.id.slice(resource.id.length, -1);
      namespaces.set(id, { id, ...added([part, namespaces.get(id) ?? sizeOf()]) });
    }
  }
  return { root: prefix, resources, namespaces: [...namespaces.values()], isCut };
}

async function survey() {
  const all = await measureAll().catch((error) => (error.isDenied ? measureReadable() : Promise.reject(error)));
  return { ...all, kubernetes: all.isLimited ? null : await measureKubernetes(all) };
}

const deleted = (row) => row.keys === 0 && row.oldVersions > 0 && tag("deleted");

export class UsagePage {
  members = new Members();
  load = new Load();
  limits = new Limits();
  space = new Feed(survey, ONCE);
  leader = new Feed(needLeader, 2 * INTERVAL_MS);

  constructor() {
    const table = (title, name, cell) => sizeTable(title, { title: name, cell: (row) => [cell(row), deleted(row)] }, () => this.space.value.whole.total,
      { most: SHOWN, empty: "There are none." });
    this.prefixes = table("Largest prefixes", "prefix", (row) => linkTo({ name: row.id, isPrefix: row.isPrefix ?? isPrefix(row.id), bySize: true }));
    this.resources = table("Kubernetes resources", "resource", ({ id }) =>
      linkTo({ name: id, isPrefix: true, bySize: true }, keyText(id.slice(this.space.value.kubernetes?.root.length, -1))));
    this.namespaces = table("Kubernetes namespaces", "namespace", ({ id }) => keyText(id));
  }

  get feed() {
    return this.limits.feed.isCurrent && this.leader.error ? this.leader : this.limits.feed;
  }

  update() {
    this.members.update();
    this.load.update(this.members.all);
    for (const feed of [this.limits.feed, this.leader, this.space]) feed.refresh();
  }

  view() {
    const { parts, prefix, isCut, isLimited, kubernetes } = this.space.value ?? {};
    return [
      element("h2", { class: "topic" }, "What fills the store"),
      sizeSummary(this.space),
      parts && prefix !== (kubernetes?.root ?? null) && this.prefixes.view(parts, { notes: [isCut && cutNote(), isLimited && note("These are the prefixes that you may read.")] }),
      kubernetes && element("div", { class: "columns" }, this.resources.view(kubernetes.resources), this.namespaces.view(kubernetes.namespaces)),
      kubernetes && prefix !== kubernetes.root && note(`These sums are of the control plane at ${keyText(kubernetes.root)}.`),
      kubernetes?.isCut && note(withCommands("These sums lack the smaller parts of very long lists. `kvctl usage` counts them all.")),
      this.limits.view(),
      element("h2", { class: "topic" }, "Who writes and reads it"),
      this.load.view(this.members.all),
    ];
  }
}
