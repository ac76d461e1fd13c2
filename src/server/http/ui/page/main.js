// Shows the view that the address names, and asks for a login when the cluster wants one.
//   #/  the cluster    #/usage/  space and load    #/keys/PREFIX  keys below a prefix    #/sizes/PREFIX  the same, by size
//   #/key/KEY  one key    #/search/TEXT  keys that contain a text    #/deleted/PREFIX  deleted keys
//   #/leases/  all leases    #/leases/ID  one lease
// A view has update(), which refreshes its feeds, view(), which describes it, and the `feed` on which all of it depends.
import { call, endCalls, isLoggedIn, logIn, logOut } from "./api.js";
import { fromPath } from "./bytes.js";
import { draw, drawWithFocus, element, idText } from "./dom.js";
import { Feed, INTERVAL_MS, changed, freshness, memberList } from "./feed.js";
import { KeyPage } from "./key.js";
import { PrefixPage, SizesPage } from "./keys.js";
import { LeasesPage } from "./leases.js";
import { LoginState } from "./login.js";
import { Overview } from "./overview.js";
import { DeletedPage, SearchPage } from "./search.js";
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
  deleted: [DeletedPage, "#/keys/"],
  leases: [LeasesPage, "#/leases/"],
};

const [main, label, warning, dialog, logOutButton] = ["view", "freshness", "warning", "login", "log-out"].map((id) => document.getElementById(id));
const form = dialog.querySelector("form");

// By entry of the browser's history, so that Back finds its place: { id, page, scroll, link, rights, authRevision }.
const visits = new Map();
let visit = null; // null during the login
let login = null; // only during the login
let pressed = 0; // when the pointer went down
let isDue = false;

function redraw() {
  const feed = visit?.page.feed;
  const said = feed ? freshness(feed) : {};
  draw(label, [said.label]);
  // A click is lost if its target moves between press and release.
  if (visit && Date.now() - pressed < LONGEST_PRESS_MS) return;
  draw(form.querySelector(".warning"), [login?.warning()]);
  draw(form.querySelector(".error"), [login?.refusal]);
  draw(warning, [said.warning]);
  main.className = feed?.failure ? "old" : "";
  drawWithFocus(main, [visit && element("div", { key: visit.id }, visit.page.view())]);
  const { header, members } = memberList.value ?? {};
  const name = members?.find(({ ID }) => ID === header.member_id)?.name ?? "a member";
  if (header) document.title = `kvd: ${name} of cluster ${idText(header.cluster_id)}`;
}

// Whether users or roles have changed since a view was denied. Asking for the view again and again would fill the audit log.
function hasOtherRights(visit) {
  if (!(visit.page.isDenied ?? visit.page.feed.error?.isDenied)) return false;
  visit.rights ??= new Feed(async () => (await call("auth/status")).authRevision, 2 * INTERVAL_MS);
  visit.rights.refresh();
  visit.authRevision ??= visit.rights.value;
  return visit.authRevision !== visit.rights.value;
}

// A page that nobody looks at makes no calls.
function tick() {
  isDue = false;
  if (document.hidden) return;
  if (login?.isNeedless) return endLogin();
  if (visit && hasOtherRights(visit)) {
    visits.delete(visit.id);
    return show();
  }
  if (visit && !memberList.value) memberList.refresh();
  (login ?? visit.page).update();
  redraw();
}

function show() {
  endCalls();
  if (visit) Object.assign(visit, { scroll: scrollY, link: document.activeElement.closest("main a")?.href });
  if (!history.state) history.replaceState(Math.random(), "");
  const [, kind, name = ""] = location.hash.match(/^#\/(usage|keys|sizes|key|search|deleted|leases)\/(.*)$/s) ?? [];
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
function askForLogin(reason) {
  endCalls();
  logOut();
  visits.clear();
  [visit, login] = [null, new LoginState()];
  logOutButton.hidden = true;
  redraw();
  form.querySelector(".note").textContent = reason;
  dialog.show();
}

function endLogin() {
  login = null;
  form.reset();
  dialog.close();
  memberList.again();
  show();
}

form.addEventListener("submit", async (event) => {
  event.preventDefault();
  const asking = login;
  asking.refusal = null;
  const error = await logIn(form.user.value, form.password.value).then(() => null, (error) => error);
  if (asking !== login) return;
  if (error) asking.fail(error);
  else endLogin();
  changed();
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
