// Decides for all views when to ask again, and whether what they show is current.
import { CallError, HERE, HeldBack, Silence, UnknownOrigin, call, callsSignal, lastHeard } from "./api.js";
import { button, durationText, element, note, withCommands } from "./dom.js";

export const INTERVAL_MS = 2000;
export const ONCE = Infinity;
const GRACE_MS = 2500;
// A member waits three seconds for the others before it gives its verdict.
const SILENCE_MS = 3500;

export const FROM_ARCHIVE = "With the flag `--from`, kvctl history reads old revisions from an archive or a backup.";

// Asks main.js to draw the view.
export const changed = () => dispatchEvent(new Event("changed"));

// The newest result of `ask`, and its age.
export class Feed {
  constructor(ask, interval = INTERVAL_MS) {
    this.ask = ask;
    this.interval = interval; // ms
    this.value = null;
    this.time = null; // when the value was last known to be current
    this.error = null;
    this.started = 0;
    this.due = 0;
    this.isBusy = false;
    this.isWanted = false;
  }

  // Asks if it is time to. A view calls this several times a second while it is on the screen.
  async refresh() {
    if (this.isBusy || (Date.now() < this.due && !this.isWanted)) return;
    const signal = callsSignal();
    [this.isBusy, this.isWanted] = [true, false];
    this.started = Date.now();
    const { value, error } = await this.ask().then((value) => ({ value }), (error) => ({ error }));
    this.isBusy = false;
    if (signal.aborted) {
      this.again(); // when its view is on the screen again
    } else if (error) {
      this.error = error;
      this.due = error.isDenied || error.needsLogin || error instanceof HeldBack ? ONCE : this.started + Math.max(this.interval, INTERVAL_MS);
    } else {
      this.value = value;
      this.due = this.started + this.interval;
      // These feeds ask together, so that the figures of different members can be compared.
      if (this.interval === INTERVAL_MS) this.due -= this.started % INTERVAL_MS;
      this.confirm();
    }
    changed();
  }

  confirm(time = Date.now()) {
    this.time = time;
    this.error = null;
  }

  // Lets the next refresh ask, also if the present one has begun before.
  again() {
    this.isWanted = true;
  }

  get isCurrent() {
    return this.time !== null && !this.error && Date.now() - this.time <= this.interval + GRACE_MS;
  }
  // Null unless it is current.
  get current() {
    return this.isCurrent ? this.value : null;
  }
  // Why it is not current. Null if it is, or if the response may still come in time.
  get failure() {
    const waited = Date.now() - Math.max(this.started, lastHeard());
    const isLate = this.isBusy && !this.isCurrent && this.interval !== ONCE && waited > SILENCE_MS;
    return this.error ?? (isLate ? new Silence("no response") : null);
  }
  get age() {
    return ageText(this.time);
  }
}

export const ageText = (time) => durationText((Date.now() - time) / 1000);

// All views share it, because an error names the other members.
export const memberList = new Feed(() => call("cluster/member/list"), 2 * INTERVAL_MS);

// Links to the pages of these entries of the member list.
export function pagesOf(members) {
  return members.flatMap(({ name, clientURLs = [] }) => clientURLs.filter((url) => /^https?:\/\//.test(url)).slice(0, 1).map((url) => [name, url]))
    .sort().map(([name, url], i) => [i > 0 && ", ", element("a", { href: `${url}/ui/${location.hash}` }, `${name} at ${url}`)]);
}

// Without TLS, anybody can point a name at the member. So a name that it does not know needs the flag in any case.
function originAdvice() {
  const flag = `start the member with \`--cors ${location.origin}\``;
  const isAddress = /^[\d.]+$|^\[/.test(location.hostname);
  return "The member cannot tell this page from a foreign one, because a proxy hides the address at which you have opened it. " +
    (isAddress ? `Let the proxy pass the header Host. In nginx, add \`proxy_set_header Host $http_host;\` Or ${flag}.` : `Give the proxy TLS, or ${flag}.`);
}

// What has gone wrong, and what to do next.
export function adviceFor(error) {
  const { members = [], header } = memberList.value ?? {};
  const others = pagesOf(members.filter(({ ID }) => ID !== header.member_id));
  const elsewhere = others.length > 0 ? ["Open the page of another member: ", others, "."] : withCommands("Check it with `kvctl status`.");
  if (error instanceof Silence) return [`The member at ${new URL(HERE).host} does not respond. `, elsewhere];
  if (error instanceof UnknownOrigin) return withCommands(originAdvice());
  if (error instanceof HeldBack) return withCommands("A proxy holds back the member's watch. Turn off its buffering. In nginx, add `proxy_buffering off;`");
  if (error.isDenied) return "You have no permission for this. Log in as another user, or ask an administrator for a role.";
  if (error.isCompacted) return withCommands(`That revision has been compacted. ${FROM_ARCHIVE}`);
  if (error instanceof CallError && error.isUnavailable) return [`This member says: ${error.message}. The tab Cluster shows which members respond. `, elsewhere];
  return [`The request has failed: ${error.message}. `, withCommands("If that lasts, run `kvctl status`.")];
}

const retry = (feed) => (feed.due === ONCE ? button("Try again", () => feed.again()) : "The page keeps trying.");

// For the feed on which a whole view depends: a short label, and a warning if it fails.
export function freshness(feed) {
  const { failure, time } = feed;
  const label = feed.isCurrent && feed.interval !== ONCE ? "live" : time !== null ? `${feed.age} old` : failure ? "not current" : "loading";
  const state = time === null ? "This page may not be current. " : `This is the state of ${feed.age} ago. `;
  return {
    label: element("span", { class: `freshness ${label === "live" ? "good" : failure ? "bad" : ""}` }, label),
    warning: failure && element("p", { class: "problem" }, !failure.isDenied && element("strong", {}, state), adviceFor(failure), " ", retry(feed)),
  };
}

// For a part of a view: why it is missing or old. Null while all is well.
export function failureNote(feed, what) {
  const { failure, time } = feed;
  return failure && element("p", { class: "error" }, what, time === null || feed.interval === 0 ? ": " : `, as of ${feed.age} ago: `, adviceFor(failure), " ", retry(feed));
}

// For a feed that repeats only when the user asks. `verbs`: such as ["Measuring", "Measured", "Measure"].
export function ageNote(feed, [doing, done, again]) {
  return note(feed.isBusy && `${doing}… `, feed.time !== null && [`${done} ${feed.age} ago. `, button(`${again} again`, () => feed.isBusy || feed.again())]);
}
