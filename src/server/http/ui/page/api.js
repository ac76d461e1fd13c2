// Calls of the JSON gateway (docs/http-api.md).

// The member that serves this page.
export const HERE = new URL("..", import.meta.url).href;

const TOKEN = "kvd-token";
const USER = "kvd-user";
const PATIENCE_MS = 5000;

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
  const response = await orSilence(fetch(new URL(`v3/${path}`, member), {
    method: "POST",
    headers: { "Content-Type": "application/json", ...(token && member === HERE && { Authorization: token }), ...headers },
    body: JSON.stringify(request),
    signal,
  }));
  if (member === HERE) heard = Date.now();
  if (response.ok) return response;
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

// Why a member's health check fails; null if it passes.
export async function healthFailure(member = HERE) {
  try {
    const { health, reason } = JSON.parse(await page("health", member));
    return health === "true" ? null : reason || "no reason given";
  } catch {
    return "no response to the health check";
  }
}

// The responses of a watch. It ends only by an error, or when `signal` is aborted. A slow reader slows down the member.
export async function* watch(create_request, signal) {
  const response = await open(HERE, "watch", { create_request }, signal);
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
      if (result.canceled) throw new Error(result.cancel_reason || "the watch was cancelled");
      yield result;
    }
  }
}

// The events of a watch up to the present, as { events, revision }; or { compacted }, the first revision that is left.
// Only a progress request tells that a watch has caught up, and a browser can send one only over a WebSocket.
export function replay(create_request) {
  const token = sessionStorage.getItem(TOKEN);
  const socket = new WebSocket(new URL("v3/watch", HERE.replace(/^http/, "ws")), token ? ["Bearer", token] : []);
  const { signal } = calls;
  const send = (request) => socket.readyState === WebSocket.OPEN && socket.send(JSON.stringify(request));
  const close = () => socket.close();
  // The member ignores the request while the watch is behind.
  const asking = setInterval(() => send({ progress_request: {} }), 200);
  signal.addEventListener("abort", close);
  return new Promise((resolve, reject) => {
    const batches = [];
    socket.onopen = () => send({ create_request });
    socket.onclose = () => reject(new Error("the WebSocket to the member has failed, and a proxy may be the cause"));
    socket.onmessage = ({ data }) => {
      const { result, error } = JSON.parse(data);
      if (error) reject(new CallError(error.code, error.message));
      else if (result.compact_revision) resolve({ compacted: Number(result.compact_revision) });
      else if (result.canceled) reject(new Error(result.cancel_reason));
      else if (result.events) batches.push(result.events);
      else if (!result.created) resolve({ events: batches.flat(), revision: Number(result.header.revision) });
    };
  }).finally(() => {
    clearInterval(asking);
    signal.removeEventListener("abort", close);
    close();
  });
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
