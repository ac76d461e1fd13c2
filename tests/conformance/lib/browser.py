"""Chromium, used as a person would: with the mouse and the keyboard."""
import contextlib
import os
import shutil
import subprocess
from collections.abc import Iterator
from typing import Any

from lib import testing
from lib.cluster import wait_until

PATIENCE = 30  # seconds
DESKTOP, PHONE = (1280, 1000), (375, 800)
FLAGS = ("headless=new", "disable-gpu", "disable-quic", "no-first-run", "disable-background-networking",
         "disable-component-update", "disable-sync", "host-resolver-rules=MAP rebound.test 127.0.0.1", "no-proxy-server")
# The card of the table with the title arguments[0], or else the whole page.
CARD = "const card = arguments[0] ? document.querySelector(`table[aria-label='${arguments[0]}']`)?.closest('.card') : document;"


class Browser:
    """Screenshots and downloads go to `directory`. `home` has the certificates of the browser's user."""

    def __init__(self, directory: str, home: str | None = None) -> None:
        for program in ("chromium", "chromedriver"):
            testing.need_program(program)
        try:
            from selenium import webdriver
            from selenium.webdriver.chrome.service import Service
        except ImportError:
            testing.skip("there is no python3-selenium")
        self.directory = os.path.abspath(directory)
        os.makedirs(self.directory, exist_ok=True)
        options = webdriver.ChromeOptions()
        options.binary_location = shutil.which("chromium")
        for flag in FLAGS:
            options.add_argument(f"--{flag}")
        if os.geteuid() == 0:
            options.add_argument("--no-sandbox")  # it does not start for root otherwise
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        # Otherwise a dialog asks which certificate to show.
        any_certificate = {"https://127.0.0.1:*,*": {"setting": {"filters": [{}]}}}
        options.add_experimental_option("prefs", {"download.default_directory": self.directory,
                                                  "profile.content_settings.exceptions.auto_select_certificate": any_certificate})
        environment = {**os.environ, **({"HOME": home} if home else {})}
        self.driver = webdriver.Chrome(service=Service(shutil.which("chromedriver"), env=environment), options=options)
        self.actions = lambda: webdriver.ActionChains(self.driver, duration=0)
        self.keys = webdriver.Keys
        self.resize(*DESKTOP)

    def resize(self, width: int, height: int) -> None:
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False})

    def open(self, url: str) -> None:
        self.driver.get("about:blank")
        self.driver.get(url)

    def run(self, script: str, *args: Any) -> Any:
        return self.driver.execute_script(script, *args)

    def text(self) -> str:
        return self.run("return document.body.innerText")

    def await_text(self, *expected: str, without: str | None = None) -> str:
        def found() -> str:
            text = self.text()
            return text if all(part in text for part in expected) and not (without and without in text) else ""

        return wait_until(f"the page shows {expected}, without {without}", found, PATIENCE)

    def await_live(self) -> None:
        script = "return document.getElementById('freshness').innerText"
        wait_until("the page is live", lambda: self.run(script) == "live", PATIENCE)

    def rows(self, table: str) -> list[list[str]]:
        return self.run(CARD + """return [...card?.querySelectorAll('tbody tr') ?? []]
                                  .map((row) => [...row.cells].map((cell) => cell.innerText.trim()))""", table)

    def names(self, table: str) -> list[str]:
        return [row[0] for row in self.rows(table)]

    def await_names(self, table: str, *expected: str) -> None:
        """Waits until the table begins with these rows."""
        wait_until(f"{table} begins with {expected}", lambda: self.names(table)[:len(expected)] == list(expected), PATIENCE)

    def find(self, text: str, table: str = "") -> Any:
        """The first link or button with this text."""
        script = CARD + "return [...card?.querySelectorAll('a, button') ?? []].find((one) => one.innerText === arguments[1])"
        return wait_until(f"the page has a link or button {text}", lambda: self.run(script, table, text), PATIENCE)

    def click(self, text: str, table: str = "") -> None:
        """Without the mouse, which could miss while the page loads."""
        self.run("arguments[0].click()", self.find(text, table))

    def press(self, *keys: str) -> None:
        self.actions().send_keys(*keys).perform()

    def search(self, text: str) -> None:
        self.run("""const field = document.querySelector('.trail input');
                    field.value = arguments[0]; field.form.requestSubmit()""", text)

    def log_in(self, user: str, password: str) -> None:
        self.await_text("This cluster has users.")
        self.run("""const form = document.querySelector('dialog form');
                    [form.user.value, form.password.value] = arguments; form.requestSubmit()""", user, password)

    def calls(self) -> list[str]:
        """The paths of the page's requests that have ended since the last call."""
        return self.run("""const paths = performance.getEntriesByType('resource').map(({ name }) => new URL(name).pathname);
                           performance.clearResourceTimings(); performance.setResourceTimingBufferSize(10000); return paths""")

    def fits(self) -> bool:
        """Whether nothing needs to be scrolled sideways."""
        return self.run("""return [document.documentElement, ...document.querySelectorAll('.card')]
                           .every((one) => one.scrollWidth <= one.clientWidth)""")

    def screenshot(self, name: str) -> None:
        self.driver.save_screenshot(os.path.join(self.directory, f"ui-{name}.png"))


def install_certificate(home: str, ca: str, cert: str, key: str) -> None:
    """A browser with this `home` then trusts the CA, and shows the certificate to 127.0.0.1."""
    for program in ("openssl", "certutil", "pk12util"):
        testing.need_program(program)
    os.makedirs(f"{home}/.pki/nssdb")
    store, packed = f"sql:{home}/.pki/nssdb", f"{home}/client.p12"
    for command in (["certutil", "-d", store, "-N", "--empty-password"],
                    ["certutil", "-d", store, "-A", "-t", "C,,", "-n", "kvd", "-i", ca],
                    ["openssl", "pkcs12", "-export", "-in", cert, "-inkey", key, "-out", packed, "-passout", "pass:word"],
                    ["pk12util", "-d", store, "-i", packed, "-W", "word"]):
        subprocess.run(command, check=True, capture_output=True, timeout=60)


@contextlib.contextmanager
def chromium(directory: str, home: str | None = None) -> Iterator[Browser]:
    """Fails if a script of the page has failed."""
    browser = Browser(directory, home)
    try:
        yield browser
        messages = [entry["message"] for entry in browser.driver.get_log("browser")]
        # A member that is down, and requests without a login, are errors for the browser.
        errors = [text for text in messages if "Failed to load resource" not in text]
        assert not errors, errors
    except AssertionError:
        browser.screenshot("failure")
        print(browser.text()[:5000], [entry["message"] for entry in browser.driver.get_log("browser")][-10:])
        raise
    finally:
        browser.driver.quit()
