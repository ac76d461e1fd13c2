// What the login dialog says about the cluster. All of it can be read without a login.
import { CallError, WITH_LEADER, call, page } from "./api.js";
import { element } from "./dom.js";
import { Feed, INTERVAL_MS, adviceFor } from "./feed.js";
import { Metrics } from "./metrics.js";

// The names of the members need a login, so this has their IDs.
function connectionsText(metrics) {
  const peers = metrics.labelled("etcd_network_active_peers");
  const ids = (isActive) => peers.filter(([, value]) => value === isActive).map(([{ Remote }]) => Remote).join(", ") || "none";
  return `This member has the ID ${metrics.label("etcd_server_id", "server_id")}. Members that it reaches: ${ids(1)}. ` +
    `Members that it does not reach: ${ids(0)}.`;
}

export class LoginState {
  users = new Feed(() => call("auth/status", {}, WITH_LEADER), 2 * INTERVAL_MS);
  metrics = new Feed(async () => new Metrics(await page("metrics")), 2 * INTERVAL_MS);
  refusal = null; // why the last attempt has failed

  // Authentication has been turned off.
  get isNeedless() {
    return this.users.isCurrent && !this.users.value.enabled;
  }

  // The warning explains a failure of the cluster, for as long as it lasts.
  fail(error) {
    const isRefused = error instanceof CallError && !error.isUnavailable;
    this.refusal = isRefused ? error.message : "The last login did not complete. Try again.";
    if (!isRefused) this.users.error = error;
  }

  update() {
    this.users.refresh();
    if (this.users.failure) this.metrics.refresh();
  }

  // A member that still waits for a quorum gives no response to a login, but it serves its metrics.
  warning() {
    const { failure } = this.users;
    const metrics = this.metrics.current;
    if (!failure) return null;
    if (!metrics && !failure.isUnavailable) return adviceFor(failure);
    return [`A login needs a quorum, and this member's request has failed: ${failure.message}. `,
      metrics && element("span", {}, connectionsText(metrics)), " The page keeps trying."];
  }
}
