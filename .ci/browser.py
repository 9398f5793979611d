#!/usr/bin/env python3
"""Tests the simulator's page in headless Chromium.

Usage: .ci/browser.py SERF-SIM [SITE]

The page comes from the static files in SITE, or else from `serf-sim live`.
"""

import functools
import json
import os
import re
import shlex
import subprocess
import sys
import threading
import time
import unittest
import urllib.request
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

SERF_SIM = Path(sys.argv[1]).resolve()
SITE = Path(sys.argv[2]).resolve() if len(sys.argv) > 2 else None

# How long a condition may take on a loaded machine, in seconds.
TIMEOUT = 120


class Files(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


@contextmanager
def static_site(site: Path) -> Iterator[str]:
    """Serves the site below a path, as hosted pages do, and yields its address."""
    with ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(Files, directory=str(site.parent))) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}/{site.name}/"
        server.shutdown()


@contextmanager
def process(command: list[str], ready: str) -> Iterator[str]:
    """Runs a server, and yields what the first group of `ready` matches in its output."""
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as child:
        try:
            assert child.stdout
            yield next(found[1] for line in child.stdout if (found := re.search(ready, line)))
        finally:
            child.terminate()


def live(*arguments: str) -> AbstractContextManager[str]:
    """Runs `serf-sim live`, and yields its address."""
    return process([str(SERF_SIM), "live", "--port", "0", *arguments], r"(http\S+)")


class Browser:
    """A WebDriver session."""

    def __init__(self, port: str) -> None:
        self.url = f"http://127.0.0.1:{port}/session"
        flags = ["--headless=new", "--disable-gpu", "--disable-background-networking", "--disable-component-update"]
        if os.geteuid() == 0:
            flags.append("--no-sandbox")
        wanted = {"goog:chromeOptions": {"args": flags}, "goog:loggingPrefs": {"browser": "SEVERE"}}
        self.url += "/" + self.send("", {"capabilities": {"alwaysMatch": wanted}})["sessionId"]

    def send(self, path: str, body: object = None, method: str = "POST") -> Any:
        request = urllib.request.Request(self.url + path, json.dumps(body or {}).encode(), method=method)
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as response:
            return json.load(response)["value"]

    def open(self, url: str, width: int = 1200, height: int = 760) -> None:
        self.send("/url", {"url": "about:blank"})
        metrics = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": width < 800}
        self.send("/goog/cdp/execute", {"cmd": "Emulation.setDeviceMetricsOverride", "params": metrics})
        self.send("/url", {"url": url})

    def value(self, expression: str) -> Any:
        script = f"const $ = id => document.getElementById(id); return ({expression})"
        return self.send("/execute/sync", {"script": script, "args": []})

    def text(self, name: str) -> str:
        return str(self.value(f"$('{name}').textContent"))

    def wait(self, condition: str) -> None:
        deadline = time.monotonic() + TIMEOUT
        while not self.value(condition):
            assert time.monotonic() < deadline, f"{condition} never held:\n{self.value('document.body.innerText')}"
            time.sleep(0.1)

    def shows(self, name: str, text: str) -> None:
        self.wait(f"$('{name}').checkVisibility() && $('{name}').textContent.includes({json.dumps(text)})")

    def click(self, name: str) -> None:
        [element] = self.send("/element", {"using": "css selector", "value": f"#{name}"}).values()
        self.send(f"/element/{element}/click")

    def choose(self, name: str, value: object) -> None:
        events = f"['input', 'change'].map(it => $('{name}').dispatchEvent(new Event(it)))"
        self.value(f"$('{name}').value = {json.dumps(value)}, {events}")

    def pause(self) -> tuple[str, str]:
        """Returns the address and the trace of the paused run."""
        self.click("play")
        self.wait("$('play').ariaLabel === 'Play' && location.hash.includes($('run-trace').textContent)")
        address, trace = self.value("[location.href, $('run-trace').textContent]")
        return address, trace


def repeat(command: str) -> str:
    """Runs a command of the page, and returns the trace that it prints."""
    program, *arguments = shlex.split(command)
    assert program == "serf-sim"
    return subprocess.check_output([str(SERF_SIM), *arguments], text=True).split()[-1]


class Page(unittest.TestCase):
    browser: Browser

    @classmethod
    def setUpClass(cls) -> None:
        port = cls.enterClassContext(process(["chromedriver", "--port=0"], r"successfully on port (\d+)"))
        cls.browser = Browser(port)
        cls.addClassCleanup(cls.browser.send, "", method="DELETE")

    def setUp(self) -> None:
        self.site = self.enterContext(static_site(SITE) if SITE else live())

    def tearDown(self) -> None:
        self.browser.open("about:blank")
        self.assertEqual(self.browser.send("/se/log", {"type": "browser"}), [])

    def assert_repeats(self, address: str, trace: str) -> None:
        """The link and its command both end with the trace."""
        browser = self.browser
        browser.open(address)
        browser.shows("run-trace", trace)
        self.assertEqual(browser.text("wrong-is"), "")
        self.assertEqual(browser.value("location.href"), address)
        self.assertEqual(repeat(browser.text("run-repeat")), trace)

    def test_a_link_and_its_command_repeat_a_visit(self) -> None:
        browser = self.browser
        browser.open(self.site)
        browser.shows("running", "100")
        browser.choose("nodes", 3)
        browser.choose("seed", str(2**64 - 1))
        browser.click("begin")
        browser.shows("running", "50")
        browser.choose("loss", 1)
        browser.choose("latency", 3)
        for button, result in [("event", "Event from"), ("crash", "Crash of"), ("cut", "Partition"), ("heal", "Healing")]:
            browser.click(button)
            browser.wait(f"location.hash.includes(':{button}')")
            browser.choose("speed", 4)
            browser.shows("results", result)
        self.assertGreater(int(browser.text("bytes").replace(",", "")), 0)
        address, trace = browser.pause()
        self.assertRegex(address, f"seed={2**64 - 1}&nodes=50&.*loss:0.01&.*latency:5&")
        self.assert_repeats(address, trace)
        browser.shows("results", "Healing")

    def test_a_built_in_scenario_repeats_on_a_phone(self) -> None:
        browser = self.browser
        browser.open(self.site, width=360, height=740)
        browser.shows("running", "100")
        browser.choose("scenario", "s21-churn")
        browser.shows("title", "s21-churn")
        browser.choose("speed", 5)
        browser.wait("+$('clock').textContent > 20")
        browser.click("crash")
        browser.wait("location.hash.includes(':crash')")
        self.assertEqual(browser.value("Math.max(innerWidth, $('speed').getBoundingClientRect().right)"), 360)
        self.assert_repeats(*browser.pause())

    def test_a_link_from_the_local_server_repeats_on_the_site(self) -> None:
        browser = self.browser
        with live("--nodes", "20") as local:
            browser.open(local)
            browser.shows("running", "20")
            browser.click("crash-some")
            browser.shows("running", "18")
            address, trace = browser.pause()
            self.assert_repeats(address, trace)
            self.assert_repeats(address.replace(local, self.site), trace)

    def test_a_bad_link_gets_a_message_that_stays_text(self) -> None:
        markup = "%3Cimg%20id=planted%20src=x%3E"
        for link, message in [
            (f"scenario={markup}", '"<img id=planted src=x>", which is no built-in scenario'),
            (f"do=1:{markup}", "the link is damaged"),
            ("nodes=100000", "at most 2000"),
            ("nodes=5&until=2&do=1:crash:7", "there is no node 7"),
            ("nodes=5&until=2&trace=0123456789abcdef/1", "not the run that the link was made of"),
            ("do=1:heal&" * 20_000, "the link is too long"),
        ]:
            self.browser.open(f"{self.site}#{link}")
            self.browser.shows("wrong-is", message)
            self.assertIsNone(self.browser.value("$('planted')"))
        # The page still works.
        self.browser.wait("+$('running').textContent > 0")
        self.browser.click("crash")
        self.browser.wait("location.hash.includes(':crash')")

    def test_a_busy_simulation_does_not_block_the_page(self) -> None:
        browser = self.browser
        browser.open(f"{self.site}#nodes=1000&until=86400&do=1:cut:0-499")
        browser.shows("status", "Repeating the link")
        browser.choose("nodes", 1)
        browser.click("begin")
        browser.wait("$('running').textContent === '10' && !$('status').textContent")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], verbosity=2)
