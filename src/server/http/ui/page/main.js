// Shows the page that the address names, and asks for a login when the cluster wants one.
//   #/  the cluster    #/keys/PREFIX  keys below a prefix    #/key/KEY  one key
import { isLoggedIn, logIn, logOut } from "./api.js";
import { fromPath } from "./bytes.js";
import { element } from "./dom.js";
import { KeyPage, PrefixPage } from "./keys.js";
import { Overview } from "./overview.js";

const view = document.getElementById("view");
const dialog = document.getElementById("login");
const logOutButton = document.getElementById("log-out");
let shown = new AbortController();

// `report` is for errors of what the user clicks.
function pageOf(address, report) {
  const [, kind, name] = address.match(/^#\/(keys|key)\/(.*)$/s) ?? [];
  if (kind === "keys") return new PrefixPage(fromPath(name), report);
  if (kind === "key") return new KeyPage(fromPath(name), report);
  return new Overview();
}

async function show() {
  shown.abort();
  shown = new AbortController();
  const { signal } = shown;
  const report = (error) => {
    if (signal.aborted) return;
    if (error.needsLogin) {
      logOut();
      if (!dialog.open) dialog.showModal();
    } else {
      view.append(element("p", { className: "error", role: "alert" }, error.message));
    }
  };
  const page = pageOf(location.hash, report);
  logOutButton.hidden = !isLoggedIn();
  view.replaceChildren(page.view);
  await page.run(signal).catch(report);
}

dialog.querySelector("form").addEventListener("submit", async (event) => {
  event.preventDefault();
  const form = event.target;
  const said = form.querySelector(".error");
  said.textContent = "";
  try {
    await logIn(form.user.value, form.password.value);
  } catch (error) {
    said.textContent = error.message;
    return;
  }
  form.reset();
  dialog.close();
  show();
});
// Without a login there is nothing to see.
dialog.addEventListener("cancel", (event) => event.preventDefault());
logOutButton.addEventListener("click", () => {
  logOut();
  show();
});
addEventListener("hashchange", show);
// A page of keys that nobody looks at gets no changes.
document.addEventListener("visibilitychange", () => {
  if (!location.hash.startsWith("#/key")) return;
  if (document.hidden) {
    shown.abort();
  } else {
    show();
  }
});
show();
