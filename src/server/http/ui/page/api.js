// Calls of the JSON gateway (docs/http-api.md).

// The member that serves this page.
export const HERE = new URL("..", import.meta.url).href;

const TOKEN = "kvd-token";
const USER = "kvd-user";
const PATIENCE_MS = 5000;
const REPLAY_PROGRESS_MS = 100;
// A member sends nothing while it reads revisions that have no deletion.
const REPLAY_PATIENCE_MS = 20000;

export class CallError extends Error {
  constructor(code, message) {
    super(message);
    this.code = code; // of gRPC
  }
  get needsLogin() {
    return this.code === 16 || /user name is empty|revision of auth store is old/.test(this.message);
  }
  get isDenied() {
    return this.code === 7;
  }
  get isCompacted() {
    return this.code === 11;
  }
  get isUnavailable() {
    return this.code === 14;
  }
}

// No response has come.
export class Silence extends Error {}

// The member takes this page for a foreign one (access_control.h).
export class UnknownOrigin extends Error {}

// The member responds, but nothing of a watch arrives.
export class HeldBack extends Error {}

let calls = new AbortController();
let heard = 0;

// When the member that serves this page has last responded to a call.
export const lastHeard = () => heard;

// It is aborted by the next endCalls.
export const callsSignal = () => calls.signal;

export function endCalls() {
  calls.abort();
  calls = new AbortController();
}

const limited = (ms) => AbortSignal.any([calls.signal, AbortSignal.timeout(ms)]);
const orSilence = (promise) => promise.catch(() => Promise.reject(new Silence("no response")));

// The login goes to the member that serves this page only: another program may have the address of another member.
// If that member wants a login, the window gets the event "needslogin".
async function open(member, path, request, signal, headers = {}) {
  const token = sessionStorage.getItem(TOKEN);
  const response = await orSilence(fetch(new URL(path.startsWith("ui/") ? path : `v3/${path}`, member), {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(token && member === HERE && { Authorization: token }), ...headers },
    body: JSON.stringify(request),
    signal,
  }));
  const isJson = response.headers.get("Content-Type")?.startsWith("application/json");
  // A proxy responds in place of a member that it does not reach.
  if (!isJson && [502, 503, 504].includes(response.status)) throw new Silence("no response");
  if (member === HERE) heard = Date.now();
  if (response.ok) return response;
  if (!isJson && response.status === 403 && (await orSilence(response.text())).includes("--cors")) throw new UnknownOrigin();
  const body = await response.json().catch(() => ({}));
  const { code, message = `HTTP status ${response.status}` } = body.error?.code ? body.error : body;
  const error = new CallError(code, message);
  if (error.needsLogin && member === HERE && !signal.aborted) dispatchEvent(new Event("needslogin"));
  throw error;
}

export async function call(path, request = {}, { member = HERE, patience = PATIENCE_MS, headers } = {}) {
  const response = await open(member, path, request, limited(patience), headers);
  return orSilence(response.json());
}

// The options of a call that fails at once on a member without a leader.
export const WITH_LEADER = { headers: { "Grpc-Metadata-Hasleader": "true" } };

// Fails if the member is cut off, so that what it reads by itself may be old.
export const needLeader = () => call("cluster/member/list", {}, WITH_LEADER);

// A page outside the gateway, as text. With a body, the request is a POST.
export async function page(path, member = HERE, body = null) {
  const response = await orSilence(fetch(new URL(path, member), { method: body ? "POST" : "GET", body, signal: limited(PATIENCE_MS) }));
  return orSilence(response.text());
}

// The responses of a watch, as { events, revision }: it has delivered all changes up to that revision. The first response has
// none. A watch that has caught up tells its revision every `interval` ms.
// It ends only by an error, or when `signal` is aborted. A slow reader slows down the member.
export async function* watch(create_request, interval, signal) {
  const response = await open(HERE, "watch", { create_request }, signal, { "Kvd-Progress-Interval": `${interval}m` });
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  for (let rest = ""; ; ) {
    const { value, done } = await orSilence(reader.read());
    if (done) throw new Silence("the watch has ended");
    const lines = value.split("\n");
    lines[0] = rest + lines[0];
    rest = lines.pop();
    for (const line of lines) {
      const { result, error } = JSON.parse(line);
      if (error) throw new CallError(error.code, error.message);
      const { created, canceled, cancel_reason, compact_revision = 0, events = [], header } = result;
      if (canceled) throw Object.assign(new Error(cancel_reason || "the watch was cancelled"), { compacted: Number(compact_revision) });
      yield { events, revision: created ? 0 : Number(events.at(-1)?.kv.mod_revision ?? header.revision) };
    }
  }
}

// Calls `onDeletion` with each deletion of `keys` that the member has, from the revision `first` to at least `last`.
// Returns { revision, compacted }: how far it has come, and where it had to begin if `first` is compacted, or else 0.
export async function replayDeletions(keys, first, last, onDeletion) {
  const end = new AbortController();
  const signal = AbortSignal.any([calls.signal, end.signal]);
  let patience = setTimeout(() => end.abort(), PATIENCE_MS);
  let hasBegun = false;
  try {
    for await (const { events, revision } of watch({ ...keys, start_revision: first, filters: ["NOPUT"] }, REPLAY_PROGRESS_MS, signal)) {
      clearTimeout(patience);
      patience = setTimeout(() => end.abort(), REPLAY_PATIENCE_MS);
      hasBegun = true;
      for (const { kv } of events) onDeletion(kv);
      if (revision >= (events.length > 0 ? last : 1)) return { revision, compacted: 0 };
    }
  } catch (error) {
    if (end.signal.aborted) {
      await call("cluster/member/list"); // fails if the member itself is silent
      throw hasBegun ? new Error("the member's old revisions have stopped arriving") : new HeldBack();
    }
    if (!error.compacted) throw error;
    end.abort();
    const { revision, compacted } = await replayDeletions(keys, error.compacted, last, onDeletion);
    return { revision, compacted: compacted || error.compacted };
  } finally {
    clearTimeout(patience);
    end.abort();
  }
}

export async function logIn(name, password) {
  const { token } = await call("auth/authenticate", { name, password }, WITH_LEADER);
  sessionStorage.setItem(TOKEN, token);
  sessionStorage.setItem(USER, name);
}
export const logOut = () => sessionStorage.removeItem(TOKEN);
export const isLoggedIn = () => sessionStorage.getItem(TOKEN) !== null;

// The ranges of keys that the user may read, as [{ key, range_end }] in base64. Users may look up their own roles.
export async function readableRanges() {
  const { roles = [] } = await call("auth/user/get", { name: sessionStorage.getItem(USER) });
  const responses = await Promise.all(roles.map((role) => call("auth/role/get", { role })));
  return responses.flatMap(({ perm = [] }) => perm).filter(({ permType }) => permType !== "WRITE");
}
