// Shows the view that the address names, and asks for a login when the cluster wants one.
//   #/  the cluster    #/usage/  space and load    #/keys/PREFIX  keys below a prefix    #/sizes/PREFIX  the same, by size
//   #/key/KEY  one key    #/search/TEXT  keys that contain a text    #/leases/  all leases    #/leases/ID  one lease
// A view has update(), which refreshes its feeds, view(), which describes it, and the `feed` on which all of it depends.
import { CallError, endCalls, healthFailure, isLoggedIn, logIn, logOut } from "./api.js";
import { fromPath } from "./bytes.js";
import { draw, element, idText } from "./dom.js";
import { adviceFor, changed, freshness, memberList } from "./feed.js";
import { KeyPage } from "./key.js";
import { PrefixPage, SizesPage } from "./keys.js";
import { LeasesPage } from "./leases.js";
import { Overview } from "./overview.js";
import { SearchPage } from "./search.js";
import { UsagePage } from "./usage.js";

const TICK_MS = 250;
const PAUSE_MS = 50; // between two drawings
const LONGEST_PRESS_MS = 4000;
const KEPT_VISITS = 10;

// By the first part of the address: the view, and its tab.
const PAGES = {
  usage: [UsagePage, "#/usage/"],
  keys: [PrefixPage, "#/keys/"],
  sizes: [SizesPage, "#/keys/"],
  key: [KeyPage, "#/keys/"],
  search: [SearchPage, "#/keys/"],
  leases: [LeasesPage, "#/leases/"],
};

const [main, label, warning, dialog, logOutButton] = ["view", "freshness", "warning", "login", "log-out"].map((id) => document.getElementById(id));
const form = dialog.querySelector("form");

// By entry of the browser's history, so that Back finds its place: { id, page, scroll, link }.
const visits = new Map();
let visit = null; // null during the login
let pressed = 0; // when the pointer went down
let isDue = false;

function redraw() {
  const feed = visit?.page.feed;
  const said = feed ? freshness(feed) : {};
  draw(label, [said.label]);
  // A click is lost if its target moves between press and release.
  if (visit && Date.now() - pressed < LONGEST_PRESS_MS) return;
  draw(warning, [said.warning]);
  main.className = feed?.failure ? "old" : "";
  draw(main, [visit && element("div", { key: visit.id }, visit.page.view())]);
  const { header, members } = memberList.value ?? {};
  const name = members?.find(({ ID }) => ID === header.member_id)?.name ?? "a member";
  if (header) document.title = `kvd: ${name} of cluster ${idText(header.cluster_id)}`;
}

// A page that nobody looks at makes no calls.
function tick() {
  isDue = false;
  if (document.hidden || !visit) return;
  if (!memberList.value) memberList.refresh();
  visit.page.update();
  redraw();
}

function show() {
  endCalls();
  if (visit) Object.assign(visit, { scroll: scrollY, link: document.activeElement.closest("main a")?.href });
  if (!history.state) history.replaceState(Math.random(), "");
  const [, kind, name = ""] = location.hash.match(/^#\/(usage|keys|sizes|key|search|leases)\/(.*)$/s) ?? [];
  const [Page, tab] = PAGES[kind] ?? [Overview, "#/"];
  const id = `${history.state}${location.hash}`;
  visit = visits.get(id) ?? { id, page: new Page(fromPath(name)), scroll: 0 };
  visits.delete(id);
  visits.set(id, visit);
  if (visits.size > KEPT_VISITS) visits.delete(visits.keys().next().value);
  visit.page.enter?.();
  for (const link of document.querySelectorAll("nav a")) link.ariaCurrent = link.hash === tab ? "page" : null;
  logOutButton.hidden = !isLoggedIn();
  pressed = 0;
  tick();
  scrollTo(0, visit.scroll);
  [...main.querySelectorAll("a")].find((link) => link.href === visit.link)?.focus({ preventScroll: true });
}

// Nothing of the last user stays on the screen, or behind Back.
async function askForLogin(reason) {
  endCalls();
  logOut();
  visits.clear();
  visit = null;
  logOutButton.hidden = true;
  redraw();
  form.querySelector(".note").textContent = reason;
  dialog.show();
  const failure = await healthFailure();
  form.querySelector(".warning").textContent = failure === null ? "" : `This member is not healthy: ${failure}. A login needs a quorum.`;
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const said = form.querySelector(".error");
  draw(said, []);
  try {
    await logIn(form.user.value, form.password.value);
  } catch (error) {
    draw(said, [error instanceof CallError && !error.isUnavailable ? error.message : adviceFor(error)]);
    return;
  }
  form.reset();
  dialog.close();
  memberList.again();
  show();
});
addEventListener("needslogin", () => visit && askForLogin(isLoggedIn() ? "Your login has ended." : ""));
logOutButton.addEventListener("click", () => askForLogin(
  "This browser has forgotten your token. etcd's API cannot end it: it works until it expires, or until your password is changed."));
addEventListener("changed", () => {
  if (!isDue) setTimeout(tick, PAUSE_MS);
  isDue = true;
});
addEventListener("click", changed);
addEventListener("pointerdown", () => (pressed = Date.now()));
for (const type of ["pointerup", "pointercancel"]) addEventListener(type, () => (pressed = 0));
addEventListener("hashchange", () => visit && show());
document.addEventListener("visibilitychange", () => (document.hidden ? visit && endCalls() : tick()));
history.scrollRestoration = "manual";
setInterval(tick, TICK_MS);
show();
