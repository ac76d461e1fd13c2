"""The page at /ui in a browser, on three members under load.

  current      it is current or says how old it is: hung members, a restart, lists that follow, the end of a login
  usage        what fills the store and who writes it: old versions, deleted prefixes, long lists, limits, watches that are behind
  history      all versions of a key, the command that brings one back, raw and saved values
  tables       focus, selection and clicks in tables that change; Back and More
  partition    a member that is cut off from the others. Needs root
  certificate  a browser with a client certificate
  million      a million keys
"""
import concurrent.futures
import contextlib
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import threading
import time

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
sys.path.insert(0, os.path.join(os.path.dirname(sys.path[0]), "drill"))
from lib import testing
from lib.browser import PATIENCE, chromium, install_certificate
from lib.calls import call, log_in
from lib.certificates import Authority, TlsCluster, both_sides
from lib.cluster import Cluster, clean_environment, wait_until
from lib.stored_keys import Keys, encoded
from network import RemoteMember, around
from wire import CUT, Wire

HEALTHY = "The cluster is healthy."
UNKNOWN = "The state of the cluster is unknown."
HEAVY_KEYS = "Heaviest keys, per second"


@contextlib.contextmanager
def repeating(action, pause=0.02):
    """Calls action(0), action(1), ... in the background. A call may fail, because members stop."""
    ended = threading.Event()

    def repeat():
        for i in range(1_000_000):
            with contextlib.suppress(OSError, ValueError):
                action(i)
            if ended.wait(pause):
                return

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join(PATIENCE)


def load(cluster):
    """Rewrites /busy/key, and writes ever other keys beside it."""
    def write(i):
        key = "/busy/key" if i % 2 else f"/busy/{i % 400:03}"
        call(cluster.members[i % 3], "kv/put", {"key": encoded(key), "value": encoded(f"value {i}")})

    return repeating(write)


def page_of(member):
    return f"{member.client_url}/ui/"


def put_many(keys, values):
    items = list(values.items())
    for first in range(0, len(items), 100):
        keys.put_all(dict(items[first:first + 100]))


def hung_members(cluster, browser):
    browser.open(page_of(cluster.members[0]))
    browser.await_text(HEALTHY)
    browser.await_live()
    # The page's own clock measures this, because a busy machine delays the test.
    browser.run("""window.longest = 0;
                   setInterval(() => {
                     const verdict = performance.getEntriesByType('resource')
                       .findLast((entry) => entry.name.endsWith('/problems') && entry.responseStatus === 200);
                     if (verdict && document.querySelector('.summary.good'))
                       longest = Math.max(longest, performance.now() - verdict.responseEnd);
                   }, 250);""")
    browser.calls()
    wait_until("the next verdict", lambda: browser.run("return window.longest") > 0, PATIENCE)
    for member in cluster.members:
        member.pause()
    text = browser.await_text(UNKNOWN, "does not respond", "This is the state of", without="uptime")
    assert re.search(r"The verdict of \d+ s ago was", text), text
    assert browser.run("return window.longest") < 6000, browser.run("return window.longest")
    for member in cluster.members:
        member.resume()
    browser.await_text(HEALTHY, without="ago was")
    testing.step("the verdict is marked as old within seconds while all members hang")


def restart(cluster, browser):
    first, keys = cluster.members[0], Keys(cluster.members[1])
    keys.put("/app/colour", "red")
    browser.open(f"{page_of(first)}#/key//app/colour")
    browser.await_text("red")
    browser.await_live()
    first.pause()
    browser.await_text("This is the state of", "s old", "red")
    first.kill()
    cluster.settle()
    keys.put("/app/colour", "green")
    first.start()
    first.wait_healthy()
    browser.await_text("Version 2", "green", without="This is the state of")
    keys.put("/app/colour", "blue")
    browser.await_text("Version 3", "blue", "green", "red")
    testing.step("a key says that it is old while its member hangs, and follows again after a restart")


def lists(cluster, browser):
    keys = Keys(cluster.members[1])
    keys.put("/list/b", "")
    browser.open(f"{page_of(cluster.members[0])}#/keys//list/")
    browser.await_text("Sizes measured")
    keys.put_all({"/list/a": "", "/list/c/1": "", "/list/c/2": "", "/list/d/1": "", "/list/d/2": ""})
    browser.await_names("Keys", "a", "b", "c/", "d/")
    for key in ("/list/a", "/list/b", "/list/d/1", "/list/c/1", "/list/c/2"):
        keys.delete(key)
    browser.await_names("Keys", "b deleted", "d/")
    assert browser.calls().count("/v3/kvd/space") == 1
    browser.click("Leases")
    browser.await_text("0 leases")
    lease = keys.call("lease/grant", TTL=600)["ID"]
    browser.await_names("Leases", f"{int(lease):x}")
    keys.call("lease/revoke", ID=lease)
    browser.await_text("0 leases")
    testing.step("the lists of keys and leases follow their changes")


def logins(cluster, browser):
    first, second, _ = cluster.members
    keys = Keys(second)
    keys.put("/app/gone", "earlier life")
    keys.delete("/app/gone")
    keys.call("auth/user/add", name="root", password="secret")
    keys.call("auth/user/grant", user="root", role="root")
    keys.call("auth/enable")
    keys.token = log_in(second, "root", "secret")
    browser.open(f"{page_of(first)}#/key//app/gone")
    browser.log_in("root", "secret")
    browser.await_text("earlier life")
    browser.click("Cluster")
    browser.await_text(HEALTHY, "These tables lack the clients of m1, m2")
    keys.call("auth/user/changepw", name="root", password="other")
    browser.await_text("Your login has ended.")
    browser.press(browser.keys.ESCAPE, browser.keys.ESCAPE)
    browser.await_text("This cluster has users.", without="healthy.")
    testing.step("no verdict stays after the end of a login")

    browser.log_in("root", "other")
    browser.await_text(HEALTHY)
    browser.click("Keys")
    browser.await_text("/app/")
    first.stop()
    browser.await_text("does not respond. Open the page of another member", without="Failed to fetch")
    browser.click(f"m1 at {second.client_url}")
    browser.log_in("root", "other")
    browser.await_text("/app/")
    assert browser.driver.current_url == f"{page_of(second)}#/keys/"
    testing.step("when its member stops, the page leads to the others")


def current(cluster, browser):
    hung_members(cluster, browser)
    restart(cluster, browser)
    lists(cluster, browser)
    logins(cluster, browser)


def sizes(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    put_many(keys, {f"/s/p{i:03}/key": "x" * (5000 if i == 77 else 100) for i in range(100)})
    for _ in range(20):
        keys.put("/s/rewritten/key", "x" * 50_000)
    keys.put("/s/rewritten/key", "small")
    put_many(keys, {f"/s/removed/{i}": "x" * 1000 for i in range(100)})
    keys.delete_prefix("/s/removed/")
    browser.open(f"{page}#/keys//s/")
    browser.await_text("Sizes measured")
    browser.click("total")
    browser.await_names("Keys", "rewritten/", "removed/ deleted", "p077/")
    assert browser.rows("Keys")[0][3:] == ["20", "977 KiB", "977 KiB"], browser.rows("Keys")[0]
    share = browser.run("const bar = document.querySelector('.bar'); return bar.lastChild.getBBox().width / bar.clientWidth")
    assert 0.85 < share < 0.92, share
    browser.click("size")
    browser.await_names("Keys", "p077/")
    browser.await_text("100 of 102 rows")
    browser.click("Usage")
    browser.click("/s/", "Largest prefixes")
    browser.await_names("Keys", "rewritten/", "removed/ deleted", "p077/")
    testing.step("old versions and deleted prefixes have their size, and the list can be sorted")

    put_many(keys, {f"/many/{i:04}": "x" * (i // 10) for i in range(1500)})
    browser.open(f"{page}#/keys//many/")
    wait_until("each row has sizes", lambda: [row[1] for row in browser.rows("Keys")] == ["1"] * 100, PATIENCE)
    browser.await_text("100 rows, and there are more")
    browser.click("total")
    browser.await_text("Only the 1,000 largest parts")
    assert browser.names("Keys")[0].startswith("149"), browser.names("Keys")
    testing.step("the smallest of 1,500 parts have sizes too, and a list that is cut says so")


def writer(cluster, browser):
    def work(i):
        for n in range(12):
            call(cluster.members[0], "kv/range", {"key": encoded(f"/read{n}/key"), "serializable": True})
        if i % 4 == 0:
            call(cluster.members[1], "kv/put", {"key": encoded("/written/key")})

    with repeating(work, 0.01):
        browser.open(page_of(cluster.members[0]))
        wait_until("the writer is listed", lambda: "/written/" in browser.names(HEAVY_KEYS)[:8], PATIENCE)
        browser.click("reads", HEAVY_KEYS)
        wait_until("the readers come first", lambda: [name[:5] for name in browser.names(HEAVY_KEYS)] == ["/read"] * 8, PATIENCE)
        browser.await_text("8 of ")
        browser.click("More", HEAVY_KEYS)
        wait_until("all are listed", lambda: "/written/" in browser.names(HEAVY_KEYS)[8:], PATIENCE)
    testing.step("a writer can be found among many readers")


def limits(cluster, browser):
    first = cluster.members[0]
    keys = Keys(first)
    for tenant, size in (("calm", 1000), ("near", 90_000), ("full", 90_000)):
        cluster.kvctl("limit", "set", f"/{tenant}/", "--max-bytes=100000")
        keys.put(f"/{tenant}/key", "x" * size)
    too_much = {"key": encoded("/full/other"), "value": encoded("x" * 50_000)}
    wait_until("the limit refuses a write", lambda: call(first, "kv/put", too_much)[0] != 200, PATIENCE)
    browser.open(f"{page_of(first)}#/usage/")
    wait_until("the states", lambda: [row[1] for row in browser.rows("Limits")] == ["refusing", "near", "ok"], PATIENCE)
    assert [name.split()[0] for name in browser.names("Limits")] == ["/full/", "/near/", "/calm/"], browser.names("Limits")
    assert [row[2] for row in browser.rows("Limits")] == ["90 %", "90 %", "1 %"], browser.rows("Limits")
    reason = next(limit["reason"] for limit in keys.call("kvd/limits")["limits"] if limit["prefix"] == encoded("/near/"))
    browser.click("Cluster")
    browser.await_text('A limit refuses writes: the prefix "/full/"', f"A limit is nearly reached: {reason}",
                       without='the prefix "/calm/"')
    cluster.kvctl("limit", "set", "--for-user=ann", "--writes-per-second=5")
    browser.click("Usage")
    browser.await_text("user ann", "off without authentication")
    testing.step("it shows the limits with the member's states and reasons")


def lagging_watch(cluster, browser):
    keys = Keys(cluster.members[1])
    request = json.dumps({"create_request": keys.interval("/unread/")})
    browser.open(f"{page_of(cluster.members[0])}#/usage/")
    with socket.socket() as unread:
        unread.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        unread.connect(("127.0.0.1", keys.member.client_port))
        unread.sendall(f"POST /v3/watch HTTP/1.1\r\nHost: localhost\r\nContent-Length: {len(request)}\r\n\r\n{request}".encode())
        assert unread.recv(100).startswith(b"HTTP/1.1 200")

        def behind():
            keys.put("/unread/key", "x" * 500_000)
            return browser.rows("Watches that are behind")

        [row] = wait_until("the watch is listed", behind, PATIENCE)
        assert row[:4] == ["127.0.0.1", "m1", "/unread/", "1"] and int(row[4].replace(",", "")) > 0, row
    browser.await_text("Heaviest clients", without="Watches that are behind")
    testing.step("it shows a watch that is behind, while it is")


def control_planes(cluster, browser):
    keys, page = Keys(cluster.members[0]), f"{page_of(cluster.members[0])}#/usage/"
    keys.put("/plane-a/namespaces/kube-system", "x" * 500_000)
    browser.open(page)
    browser.await_text("Kubernetes resources", "These sums are of the control plane at /plane-a/.")
    keys.put("/plane-b/namespaces/kube-system", "x" * 500_000)
    browser.open(page)
    browser.await_text("Sizes measured", "/plane-a/", "/plane-b/", without="Kubernetes resources")
    testing.step("the sums of one control plane do not pass for those of all")


def usage(cluster, browser):
    sizes(cluster, browser)
    control_planes(cluster, browser)
    writer(cluster, browser)
    limits(cluster, browser)
    lagging_watch(cluster, browser)


def lives(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    first, second, deleted = keys.put("/h/key", "one"), keys.put("/h/key", "two"), keys.delete("/h/key")
    life = [f"{deleted} deleted", f"{second} version 2", f"{first} version 1"]
    browser.open(f"{page}#/key//h/key")
    browser.await_text(f"This key was deleted at revision {deleted}.", "whole history",
                       f"kvctl undo /h/key --to-revision {deleted - 1} --overwrite")
    assert browser.names("History") == life, browser.names("History")
    life.insert(0, f"{keys.put('/h/key', 'three')} version 1")
    for _ in ("an open page", "a fresh page"):
        browser.await_names("History", *life)
        browser.await_text("Version 1", "whole history", without="kvctl undo")
        browser.open(f"{page}#/key//h/key")
    browser.open(f"{page}#/key//h/never")
    browser.await_text("This key does not exist.", "whole history")
    keys.call("kv/compaction", revision=second)
    browser.open(f"{page}#/key//h/key")
    browser.await_text("Older versions have been compacted.")
    assert browser.names("History") == life[:3], browser.names("History")
    testing.step("a key shows all its lives, back to the compaction")

    for i in range(230):
        keys.put("/h/long", str(i))
    browser.open(f"{page}#/key//h/long")
    for shown in (20, 120, 220):
        browser.await_text(f"{shown} rows, and there are more.")
        browser.click("Older")
    browser.await_text("all versions since the key was created", without="there are more")
    assert [row[1] for row in browser.rows("History")] == [str(i) for i in reversed(range(230))]
    testing.step("it leads to the oldest of 230 versions")


def undo(cluster, browser):
    keys = Keys(cluster.members[0])
    tools = os.path.dirname(os.path.abspath(cluster.implementation.binary))
    environment = {**clean_environment(), "PATH": f"{tools}:{os.environ['PATH']}", "KVCTL_ENDPOINTS": cluster.endpoints}
    for key in (b"/u/plain", b"/u/it's $(a) `b` \\ \xff\n", b"/u/a*;b", b"--u"):
        keys.put(key, "wanted")
        keys.delete(key)
        keys.put(key, "wrong")
        browser.open(f"{page_of(cluster.members[0])}#/key/{''.join(f'%{byte:02x}' for byte in key)}")
        browser.await_text("shown", "wanted")
        browser.click("show")
        browser.await_text("To bring this version back")
        command = browser.run("return document.querySelector('.undo code').textContent")
        subprocess.run(["bash", "-c", command.replace("kvctl undo", "kvctl undo --yes", 1)], env=environment, check=True,
                       capture_output=True, timeout=60)
        assert keys.call("kv/range", key=encoded(key))["kvs"][0]["value"] == encoded("wanted"), command
    testing.step("its command brings a version back, also for odd keys")


def compactions(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    keys.put("/c/key", "good")
    keys.put("/other", "")
    keys.call("kv/compaction", revision=keys.put("/other", ""))
    kept = keys.delete("/c/key") - 1
    browser.open(f"{page}#/key//c/key")
    browser.await_text("Version 1", f"kvctl undo /c/key --to-revision {kept} --overwrite", without="That revision")
    testing.step("a value from before the compaction can be seen and brought back, if it was current then")

    keys.put("/c/open", "first")
    keys.put("/c/open", "second")
    browser.open(f"{page}#/key//c/open")
    browser.await_text("shown", "first")
    browser.click("show")
    browser.await_text("To bring this version back")
    keys.call("kv/compaction", revision=keys.put("/other", ""))
    browser.await_text("not the current value", "have been compacted", without="To bring this version back")
    assert len(browser.names("History")) == 1, browser.names("History")
    browser.await_live()
    testing.step("an open key drops the versions that a compaction takes")


def values(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    keys.put("/v/json", '{"a":[1]}')
    browser.open(f"{page}#/key//v/json")
    browser.await_text('"a": [')
    browser.click("Raw")
    wait_until("the raw value", lambda: browser.run("return document.querySelector('pre').innerText") == '{"a":[1]}', PATIENCE)
    value = bytes(range(256)) * 1000
    saved = os.path.join(browser.directory, f"bytes-{keys.put('/v/bytes', value)}.bin")
    with contextlib.suppress(FileNotFoundError):
        os.remove(saved)
    browser.open(f"{page}#/key//v/bytes")
    browser.click("Save")
    wait_until("the file is saved", lambda: os.path.exists(saved) and os.path.getsize(saved) > 0, PATIENCE)
    with open(saved, "rb") as file:
        assert file.read() == value
    os.remove(saved)
    testing.step("a value can be seen raw, and saved")

    keys.put("/v/secrets/db", '\n {"apiVersion":"v1","kind":"Secret","metadata":{"name":"db"},"data":{"word":"aHVudGVyMg=="}}')
    browser.open(f"{page}#/key//v/secrets/db")
    text = browser.await_text("Show secret values", without="Save")
    assert "aHVudGVy" not in text and "hunter2" not in text, text
    browser.click("Show secret values")
    browser.await_text("Save")
    testing.step("a Secret is hidden also behind white space, and cannot be saved until it is shown")

    names = ("a b", "a  b", "a b ", " a b", "a\u00a0b", "a\u200b b", "a\\x20\\x20b")
    keys.put_all({f"/spaces/{name}": "" for name in names})
    browser.open(f"{page}#/keys//spaces/")
    browser.await_text("a b")
    looks = {" ".join(name.split()).replace("\u200b", "") for name in browser.names("Keys")}
    assert len(looks) == len(names), looks
    testing.step("keys that differ only in spaces look different")


def history(cluster, browser):
    lives(cluster, browser)
    undo(cluster, browser)
    compactions(cluster, browser)
    values(cluster, browser)


def await_changes(cluster, count=120):
    """More than a table has rows, and for longer than the overview's interval."""
    keys, end = Keys(cluster.members[0]), time.monotonic() + 2.5
    goal = keys.revision() + count
    wait_until("the load has written", lambda: keys.revision() > goal and time.monotonic() > end, PATIENCE, 0.2)


def busy_tables(cluster, browser):
    page = page_of(cluster.members[0])
    for place, table, control in (("", HEAVY_KEYS, "a"), ("#/keys//busy/", "Changes", "a"),
                                  ("#/key//busy/key", "History", "button")):
        browser.open(page + place)
        wait_until(f"{table} has rows", lambda table=table: browser.rows(table), PATIENCE)
        first = f"document.querySelector(`table[aria-label='{table}'] tbody {control}`)"
        browser.run(f"window.kept = {first}; kept.focus(); getSelection().selectAllChildren(kept.closest('tr').cells[0])")
        selected = browser.run("return getSelection().toString()")
        await_changes(cluster, 60)
        assert selected and browser.run("return getSelection().toString()") == selected, table
        browser.await_text("while you use it")
        browser.run("getSelection().empty()")
        browser.await_text(table, without="while you use it")
        before = browser.rows(table)
        await_changes(cluster, 60)
        # A steady load can give the same rates twice.
        wait_until(f"{table} has changed", lambda table=table, before=before: browser.rows(table) != before, PATIENCE)
        assert browser.run("return document.activeElement === kept"), table
    browser.run("getSelection().selectAllChildren(document.querySelector('.value pre'))")
    browser.await_text("not the current value", "Follow the key")
    assert browser.run("return getSelection().toString()").startswith("value ")
    browser.click("Follow the key")
    browser.await_text("Version", without="not the current value")
    testing.step("the focus and a selection stay in tables and values that change")

    browser.open(f"{page}#/keys//busy/")
    wait_until("there are changes", lambda: len(browser.rows("Changes")) == 50, PATIENCE)
    place = browser.run("""const body = document.querySelector("table[aria-label='Changes'] tbody"); body.scrollIntoView();
                           const { x, y } = body.rows[3].querySelector('a').getBoundingClientRect(); return [x + 5, y + 5]""")
    press = browser.actions()
    press.w3c_actions.pointer_action.move_to_location(*map(int, place)).pointer_down()
    press.perform()
    target = browser.run("return document.querySelector('a:active').href")
    await_changes(cluster, 20)
    browser.actions().release().perform()
    wait_until("the click has opened the key", lambda: browser.driver.current_url == target, PATIENCE)
    testing.step("a slow click reaches its row")


def long_list(cluster, browser):
    put_many(Keys(cluster.members[0]), {f"/long/{i:03}": "" for i in range(450)})
    browser.open(f"{page_of(cluster.members[0])}#/keys//long/")
    browser.await_text("Sizes measured")
    browser.actions().double_click(browser.find("More")).perform()
    wait_until("more rows", lambda: len(browser.names("Keys")) >= 200, PATIENCE)
    names = browser.names("Keys")
    assert names == [f"{i:03}" for i in range(len(names))], names
    browser.run("arguments[0].focus()", browser.find("179"))
    browser.press(browser.keys.TAB)
    place = browser.run("return scrollY")
    browser.press(browser.keys.ENTER)
    browser.await_text("all keys /long/ 180", "Version 1")
    browser.driver.back()
    browser.await_text("199")
    browser.await_live()
    assert place > 1000 and browser.run("return [scrollY, document.activeElement.innerText]") == [place, "180"]
    testing.step("More adds each row once, and Back finds the place and the focus")

    browser.run("arguments[0].focus()", browser.find("name"))
    browser.press(browser.keys.ENTER)
    wait_until("the order is reversed", lambda: browser.names("Keys")[0] > "100", PATIENCE)
    assert browser.run("return document.activeElement.closest('th').ariaSort") == "descending"
    testing.step("the keyboard sorts a table")


def tables(cluster, browser):
    busy_tables(cluster, browser)
    long_list(cluster, browser)


def partition(cluster, browser):
    first, second, _ = cluster.members
    keys = Keys(second)
    keys.put("/app/colour", "red", lease=keys.call("lease/grant", TTL=600)["ID"])
    browser.open(f"{page_of(first)}#/key//app/colour")
    browser.await_text("red")
    browser.await_live()
    first.wire.set(around(first.host, [member.host for member in cluster.members], CUT))
    browser.await_text("no leader")
    cluster.settle(cluster.members[1:])
    keys.put("/app/colour", "green")
    browser.await_text("This is the state of", "no leader", f"m1 at {second.client_url}", "red", without="green")
    browser.open(f"{page_of(first)}#/keys//app/")
    browser.await_text("This page may not be current.", "colour", "Sizes measured")
    for place, expected in (("#/leases/", "The tab Cluster"), ("#/usage/", "Largest prefixes"),
                            ("#/search/colour", "/app/colour")):
        browser.open(page_of(first) + place)
        browser.await_text("This page may not be current.", "no leader", expected)
    browser.click("/app/colour")
    browser.await_text("This page may not be current.", "red", "whole history")
    testing.step("a member that is cut off shows its keys, and says that they may be old")
    browser.click("Cluster")
    browser.await_text("needs attention", "m0 knows no leader", "because the member that serves this page is down or cut off")
    testing.step("the verdict is that of the majority")
    browser.driver.back()
    first.wire.set({})
    browser.await_text("Version 2", "green", without="may not be current")
    browser.await_live()
    testing.step("the key is current again after the partition")


def certificate(args):
    testing.need_program("openssl")
    with tempfile.TemporaryDirectory() as home:
        authority = Authority(home)
        authority.issue("member", days=100)
        install_certificate(home, authority.ca, *authority.issue("client"))
        cluster = TlsCluster([args.implementation] * 3, both_sides(authority), authority)
        with cluster, chromium(args.work_dir, home) as browser:
            cluster.kvctl("put", "/app/colour", "red")
            cluster.kvctl("del", "/app/colour")
            browser.open(page_of(cluster.members[0]))
            browser.await_text("The cluster", "leader", "Heaviest clients", without="These tables lack")
            wait_until("the page has the figures of all members", lambda: browser.text().count("uptime") == 3, PATIENCE)
            browser.open(f"{page_of(cluster.members[0])}#/key//app/colour")
            browser.await_text("This key was deleted", "red", "whole history")
            cluster.kvctl("put", "/app/colour", "green")
            browser.await_text("green")
            browser.await_live()
    testing.step("with a client certificate it shows all members, a key's history and its changes")


def million(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])

    def fill(first):
        keys.put_all({f"/m/{'flat/' if i < 500_000 else f'tenant{i % 2000:04}/'}{i:07}": "x" * (900 if i == 345_678 else 10)
                      for i in range(first, first + 5000)})

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        list(pool.map(fill, range(0, 1_000_000, 5000)))
    testing.step("a million keys are written")
    browser.open(f"{page}#/usage/")
    browser.await_names("Largest prefixes", "/m/")
    assert browser.rows("Largest prefixes")[0][1] == "1,000,000"
    testing.step("the usage is measured")
    browser.open(f"{page}#/keys//m/")
    wait_until("each row has sizes", lambda: [row[1] for row in browser.rows("Keys")] == ["500,000", *["250"] * 99], PATIENCE)
    testing.step("the first of 2,001 prefixes have their sizes")
    browser.click("flat/")
    wait_until("each row has sizes", lambda: [row[1] for row in browser.rows("Keys")] == ["1"] * 100, PATIENCE)
    browser.click("total")
    browser.await_names("Keys", "0345678")
    testing.step("the largest of 500,000 keys is found")
    browser.search("0999999")
    wait_until("the search ends", lambda: re.search(r"Found in 1 of 1,000,\d+ keys. Searched", browser.text()), 300)
    testing.step("the search has read all keys")
    for place, expected in (("#/usage/", "Sizes measured"), ("#/keys/", "Sizes measured"),
                            ("#/key//m/flat/0000007", "whole history"), ("", HEALTHY)):
        browser.open(page + place)
        browser.await_text(expected)
        browser.calls()
        begun = time.monotonic()
        wait_until("ten seconds have passed", lambda begun=begun: time.monotonic() > begun + 10, PATIENCE)
        calls = browser.calls()
        rate = len(calls) / (time.monotonic() - begun)
        assert "/v3/kvd/space" not in calls and 0 < rate < (1 if "key" in place else 6.5), (place, calls)
        testing.step(f"the open page {place or '#/'} makes {rate:.1f} calls a second, and measures nothing again")


def main():
    cases = {case.__name__: case for case in (current, usage, history, tables, partition, million)}
    args = testing.arguments(__doc__, case=(*cases, "certificate"))
    if args.case == "certificate":
        return certificate(args)
    if args.case == "partition":
        testing.enter_own_network()
    with contextlib.ExitStack() as stack:
        cluster = Cluster(args.implementation, 3, ["--max-txn-ops=5000"])
        if args.case == "partition":
            wire = stack.enter_context(Wire([10, 11, 12], seed=1))
            cluster.found([RemoteMember(cluster, f"m{i}", host, wire) for i, host in enumerate(wire.hosts)])
        with cluster, load(cluster), chromium(args.work_dir) as browser:
            return cases[args.case](cluster, browser)


if __name__ == "__main__":
    main()
