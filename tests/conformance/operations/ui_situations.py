"""The page at /ui in a browser, in an operator's less usual situations.

  short  a limit that another member enforces, also for a limited user; deleted keys; a new role
  long   commands, the keyboard, a phone, bytes written and read, addresses of leases, frozen members, a login without a quorum
"""
import os
import subprocess
import sys

sys.path.insert(0, os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
from lib import testing
from lib.browser import DESKTOP, PATIENCE, PHONE, chromium
from lib.calls import call, log_in
from lib.cluster import Cluster, clean_environment, wait_until
from lib.stored_keys import Keys, encoded, protobuf_object
from operations.ui_live import HEALTHY, HEAVY_KEYS, await_changes, load, page_of, put_many, repeating


def refuse_at(cluster, member, prefix, count):
    cluster.kvctl("limit", "set", prefix, "--max-bytes=1000", "--writes-per-second=500")
    too_much = {"key": encoded(f"{prefix}key"), "value": encoded("x" * 5000)}
    Keys(member).revision()  # the member has the limit after this read
    assert all(call(member, "kv/put", too_much)[0] != 200 for _ in range(count))


def cells(browser, table):
    """Of each row, what the browser shows, by the title of the column."""
    return browser.run("""const table = document.querySelector(`table[aria-label='${arguments[0]}']`);
                          return [...table?.tBodies[0].rows ?? []].map((row) => Object.fromEntries([...row.cells]
                            .filter((cell) => cell.offsetWidth > 0)
                            .map((cell) => [table.rows[0].cells[cell.cellIndex].innerText, cell.innerText.trim()])))""", table)


def add_users(cluster):
    keys = Keys(cluster.members[0])
    for name in ("root", "ann"):
        keys.call("auth/user/add", name=name, password="secret")
    keys.call("auth/user/grant", user="root", role="root")
    keys.call("auth/enable")
    keys.token = log_in(keys.member, "root", "secret")
    return keys


def limit_elsewhere(cluster, browser):
    first, second, third = cluster.members
    refuse_at(cluster, second, "/b/", 3)
    refuse_at(cluster, third, "/b/", 4)
    refuse_at(cluster, second, "/hidden/", 1)
    assert 'A limit refuses writes: the prefix "/b/"' in cluster.kvctl("status", check=False).stdout
    browser.open(page_of(first))
    browser.await_text('A limit refuses writes: the prefix "/b/"', "raise the limit")
    browser.click("See who writes")
    limits = wait_until("the limits", lambda: cells(browser, "Limits"), PATIENCE)
    assert [(row["state"], row["refused"]) for row in limits] == [("refusing", "7"), ("refusing", "1")], limits
    testing.step("a limit has the state and the refusals of the whole cluster")

    refuse_at(cluster, second, "/`echo hello`/", 1)
    for tab in ("Usage", "Cluster"):
        browser.click(tab)
        browser.await_text('the prefix "/`echo hello`/"')
        assert not browser.run("return [...document.querySelectorAll('code')].some((code) => code.innerText == 'echo hello')")
    script = """const [texts, done] = arguments;
                import('./dom.js').then((dom) =>
                  done(texts.filter((text) => Array.isArray(dom.withCommands('`' + text + '`')[1]))))"""
    complete = ["kvctl status", "kvctl member remove m1", "proxy_buffering off;"]
    incomplete = ["--from", "kvctl member repair WRONG --from=RIGHT", "kvctl member update", "kvctl snapshot save"]
    assert browser.driver.execute_async_script(script, complete + incomplete) == complete
    testing.step("only the page's own complete commands have a button that copies them")

    cluster.settle()
    third.pause()
    browser.await_text(f"There is no report on the limits from {third.name},")
    third.resume()
    browser.await_text("A limit refuses writes", without="There is no report")
    cluster.settle()
    testing.step("the tab Cluster names a member that does not report its limits")


def deleted_keys(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    keys.put("users/too-old", "")
    keys.delete("users/too-old")
    keys.put("other", "")
    keys.compact()
    put_many(keys, {f"users/{i:04}": "x" * 100 for i in range(1500)})
    for name in ("users/zoe", "users/zoe-again", "users/0700-ann", "users/zoe/phone"):
        keys.put(name, "tiny")
        keys.delete(name)
    keys.put("users/zoe-again", "back")
    browser.open(f"{page}#/keys/users/")
    browser.await_text("only the largest of the deleted keys")
    browser.click("List all deleted keys")
    browser.await_text("Found 3 deleted keys. Searched", "have been compacted, so the search cannot find them")
    assert browser.names("Keys") == ["users/0700-ann deleted", "users/zoe deleted", "users/zoe/phone deleted"]
    browser.search("0700-ann")
    browser.await_text("Found in 0 of 1,5", "and in 1 deleted key. Searched", without="not included yet")
    browser.search("ZOE")
    browser.await_text("Found in 1 of 1,5", "keys. Searched", "Deleted keys are not included yet")
    assert browser.names("Keys") == ["users/zoe-again"]
    browser.click("Include deleted keys")
    browser.await_text("Found in 1 of 1,5", "and in 2 deleted keys. Searched")
    assert browser.names("Keys") == ["users/zoe deleted", "users/zoe-again", "users/zoe/phone deleted"]
    browser.click("users/zoe")
    browser.await_text("This key was deleted", "tiny", "all versions since the key was created", without="Older versions")
    testing.step("a small deleted key is found by its prefix and by its name")


def new_role(cluster, browser):
    keys = Keys(cluster.members[0])
    for name in ("/b/gone", "/hidden/gone"):
        keys.put(name, "")
        keys.delete(name)
    keys = add_users(cluster)
    browser.open(f"{page_of(cluster.members[0])}#/keys//b/")
    browser.log_in("ann", "secret")
    browser.await_text("You have no permission to read keys.")
    keys.call("auth/role/add", name="b")
    keys.call("auth/role/grant", name="b", perm={"permType": "READ", **keys.interval("/b/")})
    keys.call("auth/user/grant", user="ann", role="b")
    browser.await_names("Keys", "gone deleted")
    testing.step("the keys appear when the user gets a role")

    browser.search("gone")
    browser.await_text("and in 1 deleted key. Searched", "/b/gone", without="/hidden/")
    browser.click("Usage")
    limits = wait_until("the limits", lambda: cells(browser, "Limits"), PATIENCE)
    assert [row["refused"] for row in limits] == ["7"], limits
    script = "fetch('limits', { method: 'POST' }).then((response) => response.text()).then(arguments[0])"
    assert "user name is empty" in browser.driver.execute_async_script(script)
    testing.step("a limited user finds only its own deleted keys and limits, and nobody gets limits without a login")


def focus_on(browser, text, table=""):
    browser.run("arguments[0].focus()", browser.find(text, table))


def commands(cluster, browser):
    keys, key = Keys(cluster.members[0]), "/registry/configmaps/shop/settings"
    keys.put("/registry/namespaces/shop", protobuf_object("Namespace", "", "shop"))
    wanted = protobuf_object("ConfigMap", "shop", "settings", uid="first")
    keys.put(key, wanted)
    keys.delete(key)
    keys.put(key, protobuf_object("ConfigMap", "shop", "settings", uid="second"))
    browser.open(f"{page_of(cluster.members[0])}#/key/{key}")
    browser.await_text("shown", "whole history")
    browser.click("show")
    browser.await_text("A new object has this name now")
    browser.run("document.querySelector('.value pre').focus()")
    browser.press(browser.keys.TAB, browser.keys.ENTER)
    browser.await_text("Copied")
    browser.run("document.querySelector('.trail input').focus()")
    browser.actions().key_down(browser.keys.CONTROL).send_keys("v").key_up(browser.keys.CONTROL).perform()
    command = browser.run("return document.activeElement.value")
    assert command == browser.run("return document.querySelector('.undo code').textContent"), command
    tools = os.path.dirname(os.path.abspath(cluster.implementation.binary))
    environment = {**clean_environment(), "PATH": f"{tools}:{os.environ['PATH']}", "KVCTL_ENDPOINTS": cluster.endpoints}
    subprocess.run(["bash", "-c", f"{command} --yes --settle=0s"], env=environment, check=True, timeout=60)
    assert keys.values(key)[key] == wanted
    testing.step("the keyboard copies a command, which brings back an object that has been created again")


def keyboard(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    for i in range(30):
        keys.put("/typed/key", str(i))
    browser.open(f"{page}#/key//typed/key")
    browser.await_text("shown", "20 rows")
    browser.click("show")
    for text, then, around in (("Follow the key", "Version 30", ".value"), ("Older", "version 1\t", ".split")):
        focus_on(browser, text)
        browser.press(browser.keys.ENTER)
        browser.await_text(then, without=text)
        assert browser.run("return Boolean(document.activeElement.closest(arguments[0]))", around), text
    browser.search("typed")
    browser.await_text("Searched")
    focus_on(browser, "Search again")
    browser.calls()
    browser.press(browser.keys.ENTER)
    wait_until("it has searched again", lambda: "/v3/cluster/member/list" in browser.calls(), PATIENCE)
    assert browser.run("return document.activeElement.innerText") == "Search again"

    with load(cluster):
        browser.open(f"{page}#/key//busy/key")
        focus_on(browser, "show", "History")
        browser.press(browser.keys.TAB)
        browser.await_text("while you use it")
        row = "return document.activeElement.closest('tr').rowIndex"
        before = browser.run(row)
        await_changes(cluster, 60)
        assert browser.run(row) == before
    testing.step("the keyboard keeps its place, also in the history of a busy key")


def phone(cluster, browser):
    refuse_at(cluster, cluster.members[0], "/tenants/a-long-name/", 2)
    cluster.kvctl("limit", "set", "--for-user=ann", "--writes-per-second=5")
    browser.resize(*PHONE)
    browser.open(f"{page_of(cluster.members[0])}#/usage/")
    limits = wait_until("the limits", lambda: cells(browser, "Limits"), PATIENCE)
    assert [(row["most writes/s"], row["refused"]) for row in limits] == [("500", "2"), ("5", "0")], limits
    assert browser.run("return arguments[0].getClientRects().length", browser.find("/tenants/a-long-name/", "Limits")) == 1
    for name, size in (("phone", PHONE), ("desktop", DESKTOP)):
        browser.resize(*size)
        browser.screenshot(f"limits-{name}")
        assert browser.fits(), name
    testing.step("a phone shows a limit's name, rate and refusals")


def bytes_written(cluster, browser):
    keys = Keys(cluster.members[0])
    keys.put("/read/key", "x" * 100_000)

    def work(_):
        keys.put("/written/key", "x" * 40_000)
        keys.call("kv/range", key=encoded("/read/key"))

    def first_by(column):
        browser.click(column, HEAVY_KEYS)
        return lambda: cells(browser, HEAVY_KEYS)[0]["prefix"]

    with repeating(work, 0.2):
        browser.open(f"{page_of(cluster.members[0])}#/usage/")
        for column, expected in (("bytes read", "/read/"), ("bytes written", "/written/")):
            first = first_by(column)
            wait_until(f"{expected} has the most {column}", lambda first=first, expected=expected: first() == expected, PATIENCE)
    testing.step("the bytes that are written are apart from those that are read")


def lease_addresses(cluster, browser):
    keys, page = Keys(cluster.members[0]), page_of(cluster.members[0])
    for lease in (0x1234, 0x694d_71dd_acfd_6e0a, -255):
        keys.call("lease/grant", TTL=600, ID=str(lease))
        keys.put(f"/leased/{lease}", "", lease=str(lease))
        browser.open(f"{page}#/leases/{lease:x}")
        browser.await_text(f"/leased/{lease}")
        keys.call("lease/revoke", ID=str(lease))
    browser.open(f"{page}#/leases/nonsense")
    browser.await_text("This address names no lease.")
    testing.step("the address of a lease has its ID as it is shown")


def frozen_members(cluster, browser):
    first, *others = cluster.members
    browser.open(f"{page_of(first)}#/leases/")
    browser.await_text("0 leases")
    browser.await_live()
    for member in others:
        member.pause()

    def has_no_quorum():
        problems = Keys(first).call("kvd/problems", with_verdict=True)["verdict"].get("problems", [])
        texts = [problem["what"] for problem in problems]
        assert not any(f"{member.name} knows no leader." in texts for member in others), texts
        return any(problem["code"] == "noQuorum" for problem in problems)

    wait_until("the verdict is that the quorum is lost", has_no_quorum, PATIENCE)
    browser.await_text("This is the state of", "s old")
    for member in others:
        member.resume()
    browser.await_live()
    testing.step("without a quorum the leases show their age, and no frozen member is said to know no leader")


def login_without_quorum(cluster, browser):
    first, *others = cluster.members
    cluster.settle()
    ids = cluster.member_ids()
    keys = add_users(cluster)
    for member in others:
        member.kill()
    browser.open(page_of(first))
    browser.log_in("root", "wrong")  # the right one could still succeed when the members return
    lost = ", ".join(sorted((ids[member.name] for member in others), key=lambda text: int(text, 16)))
    browser.await_text("A login needs a quorum", f"Members that it does not reach: {lost}.", without="The tab Cluster")
    browser.await_text("The last login did not complete.")
    for member in others:
        member.start()
    for member in others:
        member.wait_healthy()
    browser.await_text("This cluster has users.", "The last login did not complete.", without="quorum")
    assert "leader" not in browser.text().lower(), browser.text()
    keys.token = log_in(first, "root", "secret")
    keys.call("auth/disable")
    browser.await_text(HEALTHY, without="This cluster has users.")
    testing.step("the login names the members that are missing, and follows the quorum and the end of authentication")


STEPS = {"short": (limit_elsewhere, deleted_keys, new_role),
         "long": (commands, keyboard, phone, bytes_written, lease_addresses, frozen_members, login_without_quorum)}


def main():
    args = testing.arguments(__doc__, length=tuple(STEPS))
    with Cluster(args.implementation, 3) as cluster, chromium(args.work_dir) as browser:
        for step in STEPS[args.length]:
            step(cluster, browser)


if __name__ == "__main__":
    main()
