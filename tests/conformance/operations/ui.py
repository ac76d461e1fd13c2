"""The page at /ui, in a real browser: the state of the cluster and its alarms, live changes, keys with their history, the
login, and a phone. It changes nothing, and text from the cluster stays text."""
import base64
import json
import os
import shutil
import sys
import urllib.request

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.cluster import Cluster, wait_until

HOSTILE = "<img src=x onerror=document.title='run'>"
READY = 30


class Browser:
    def __init__(self, webdriver, service, width=1200, height=1000):
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in ("headless=new", "disable-gpu", "disable-quic", "no-first-run", "disable-background-networking",
                     "disable-component-update", "disable-sync", f"window-size={width},{height}"):
            options.add_argument(f"--{flag}")
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")  # it does not start for root otherwise
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        self.driver = webdriver.Chrome(service=service(shutil.which("chromedriver")), options=options)

    def open(self, url):
        self.driver.get("about:blank")
        self.driver.get(url)

    def run(self, script, *args):
        return self.driver.execute_script(script, *args)

    def text(self):
        return self.run("return document.body.innerText")

    def await_text(self, *expected):
        return wait_until(f"the page shows {expected}", lambda: all(text in self.text() for text in expected), READY)

    def click(self, text):
        """Clicks the first link or button with this text."""
        assert self.run("""const found = [...document.querySelectorAll('a, button')].find((e) => e.innerText === arguments[0]);
                           found?.click(); return found !== undefined""", text), (text, self.text())

    def log_in(self, user, password):
        self.run("""const form = document.querySelector('dialog form');
                    [form.user.value, form.password.value] = arguments; form.requestSubmit()""", user, password)


def call(cluster, path, request):
    request = urllib.request.Request(f"{cluster.members[0].client_url}/v3/{path}", json.dumps(request).encode())
    with urllib.request.urlopen(request, timeout=30) as response:
        return json.load(response)


def put(cluster, key, value):
    call(cluster, "kv/put", {"key": base64.b64encode(key).decode(), "value": base64.b64encode(value).decode()})


def revision(cluster):
    return call(cluster, "maintenance/status", {})["header"]["revision"]


def members(cluster, browser, page):
    browser.open(page)
    browser.await_text("The cluster is well.", "m0", "m1", "m2", "leader", "follower")
    for i in range(100):
        put(cluster, b"/heavy/pods/%d" % (i % 10), b"x" * 1000)
    browser.await_text("/heavy/pods/", "127.0.0.1")
    wait_until("the plots have lines", lambda: browser.run(
        "return [...document.querySelectorAll('figure path')].filter((path) => path.getAttribute('d').length > 20).length") >= 4,
               READY)
    testing.step("it shows members, rates, and who is heavy")

    cluster.members[2].stop()
    browser.await_text("needs attention", "m2 does not answer")
    cluster.members[2].start()
    cluster.members[2].wait_healthy()
    browser.await_text("The cluster is well.")
    member = call(cluster, "maintenance/status", {})["header"]["member_id"]
    alarm = {"memberID": member, "alarm": "NOSPACE"}
    call(cluster, "maintenance/alarm", {"action": "ACTIVATE", **alarm})
    browser.await_text("does not serve all requests", f"kvctl compaction {revision(cluster)}")
    call(cluster, "maintenance/alarm", {"action": "DEACTIVATE", **alarm})
    browser.await_text("The cluster is well.")
    testing.step("it says which member is down, and how to end an alarm")


def keys(cluster, browser, page):
    for value in (b'{"a":[1]}', b'{"a":[2]}'):
        put(cluster, b"/app/settings", value)
    put(cluster, b"/app/" + HOSTILE.encode(), HOSTILE.encode())
    put(cluster, b"/app/\x01\xff/b", b"\x00\xff")
    put(cluster, "/app/grün".encode(), b"")
    before = revision(cluster)
    browser.open(f"{page}#/keys/")
    browser.await_text("/app/", "/heavy/")
    browser.click("/app/")
    browser.await_text("settings", HOSTILE, "grün")
    browser.click("\\x01\\xff/")
    browser.await_text("all keys /app/ \\x01\\xff/", "b\t1")
    browser.click("b")
    browser.await_text("00000000  00 ff")
    browser.open(f"{page}#/keys//app/")
    browser.await_text("settings")
    browser.click("settings")
    browser.await_text('{\n  "a": [\n    2\n  ]\n}', "version 2", "version 1")
    browser.click("show")
    browser.await_text('{\n  "a": [\n    1\n  ]\n}')
    assert revision(cluster) == before, "the page has written"
    testing.step("it shows keys, values and their history, and changes nothing")

    put(cluster, b"/app/settings", b"new")
    browser.await_text("version 3")
    call(cluster, "kv/deleterange", {"key": base64.b64encode(b"/app/settings").decode()})
    browser.await_text("deleted")
    browser.open(f"{page}#/keys//app/")
    browser.await_text("appear here as they happen")
    put(cluster, b"/app/live", b"now")
    browser.await_text("/app/live", "now")
    assert browser.driver.title == "kvd", "text from a key has run"
    testing.step("it shows changes as they happen")


def phone(browser, page):
    browser.driver.set_window_size(400, 800)
    for place, expected in (("", "The cluster is well."), ("#/keys//app/", HOSTILE), ("#/key//app/live", "version 1")):
        browser.open(page + place)
        browser.await_text(expected)
        width, shown = browser.run("return [document.scrollingElement.scrollWidth, innerWidth]")
        assert width <= shown, (place, width, shown)
    browser.driver.set_window_size(1200, 1000)
    testing.step("a phone need not scroll sideways")


def login(cluster, browser, page):
    for path, request in (("user/add", {"name": "root", "password": "secret"}),
                          ("user/grant", {"user": "root", "role": "root"}), ("enable", {})):
        call(cluster, f"auth/{path}", request)
    browser.open(page)
    browser.await_text("This cluster has users.")
    browser.log_in("root", "wrong")
    browser.await_text("authentication failed, invalid user ID or password")
    browser.log_in("root", "secret")
    browser.await_text("The cluster is well.", "Heaviest clients", "root at 127.0.0.1")
    browser.click("Keys")
    browser.await_text("/app/")
    browser.click("Log out")
    browser.await_text("This cluster has users.")
    testing.step("it asks for a login where there are users")


def main():
    args = testing.arguments(__doc__)
    for program in ("chromium", "chromedriver"):
        testing.need_program(program)
    try:
        from selenium import webdriver
        from selenium.webdriver.chrome.service import Service
    except ImportError:
        testing.skip("there is no python3-selenium")
    with Cluster(args.implementation, 3) as cluster:
        page = f"{cluster.members[0].client_url}/ui/"
        browser = Browser(webdriver, Service)
        try:
            members(cluster, browser, page)
            keys(cluster, browser, page)
            phone(browser, page)
            login(cluster, browser, page)
            messages = [entry["message"] for entry in browser.driver.get_log("browser")]
            # A member that is down, and requests without a login, are errors for the browser.
            errors = [message for message in messages if "Failed to load resource" not in message]
            assert not errors, errors
        except AssertionError:
            browser.driver.save_screenshot(os.path.join(args.work_dir, "ui.png"))
            print(browser.text())
            raise
        finally:
            browser.driver.quit()


if __name__ == "__main__":
    main()
