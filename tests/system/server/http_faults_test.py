# SPDX-License-Identifier: Apache-2.0
"""curl and Node write, and Node and Chromium read, while servers die and the stream scales. The history checker judges.

HTTP_CLUSTER=1 uses three nodes.
"""

import http.server
import json
import os
import random
import subprocess
import threading
import unittest
import zlib
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from lib import SCALE
from lib.browser import Browser
from lib.harness import PATIENCE_S, SystemTest, wait_for
from lib.history import HistoryFile, judge
from lib.http_events import Stream
from lib.nodes import Nodes
from lib.rest_client import Rest

KILLS = 2 * SCALE
SEGMENTS = min(8 * SCALE**2, 9900)
CLUSTER = bool(os.environ.get("HTTP_CLUSTER"))
WRITERS = {"keyed", "keyless", "atomic", "onekey"}

FOLLOW = """
window.seen = {single: [], batch: []};
window.sources = ["single", "batch"].map((name) => {
    const source = new EventSource(`${arguments[0]}/follow?batch=${name === "batch"}`);
    source.onmessage = (message) => seen[name].push(...[JSON.parse(message.data)].flat());
    source.addEventListener("position", () => (source.begun = true));
    return source;
});
"""
APPEND = """
const options = {method: "POST", headers: {"Content-Type": "application/json"}, body: arguments[1]};
return fetch(`${arguments[0]}/events?key=k`, options).then((reply) => reply.status, (error) => error.name);
"""


class EmptyPage(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Type", "text/html")
        self.end_headers()

    def log_message(self, *_):
        pass


def fields_of(text):
    writer, key, number = text.split()
    shape = {"len": len(text), "hash": zlib.crc32(text.encode())}
    return {"stream": "shop/orders", "writer": writer, "key": key, "seq": number} | shape


class FaultsTest(SystemTest):
    def site(self):
        server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), EmptyPage)
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://127.0.0.1:{server.server_port}"

    def start_servers(self, *options):
        if not CLUSTER:
            return [self.server(*options)]
        nodes = Nodes(self.path("cluster"), "--rebalance-after-seconds", "1", *options)
        self.addCleanup(nodes.close)
        # Browsers block the usual port.
        for node in nodes.nodes.values():
            node.ports = (*node.ports[:2], 10090)
        return list(nodes.start().nodes.values())

    def records(self):
        self.assertIn(self.node.poll(), (None, 0))
        return [json.loads(line) for line in Path(self.path("node.log")).read_text().split("\n")[:-1]]

    def wait_for_every_writer(self):
        before = len(self.records())

        def have_written():
            return {one["written"][0].split()[0] for one in self.records()[before:] if "written" in one} == WRITERS

        wait_for(have_written, "all writers", pause_s=0.05)

    def write_with_curl(self, url, writer):
        texts = []
        while not self.stopping.wait(0.05):
            texts.append(f"curl k {len(texts) + 1}")
            retry = ("--retry", "100", "--retry-delay", "1", "--retry-all-errors")
            target = f"{url}/events?key=k&writer={writer}&sequence={len(texts)}"
            subprocess.run(["curl", "-sf", *retry, "-o", os.devnull, "-d", texts[-1], target], check=True)
        return texts

    def test_kills_and_scales(self):
        listed, unlisted = self.site(), self.site()
        # Each page asks for the length of every segment.
        patience = ("--http-request-timeout-seconds", "100") if SEGMENTS > 1000 else ()
        servers = self.start_servers("--scaling", "off", "--http-origins", listed, *patience)
        stream = Stream(Rest(servers[0].http), "orders", SEGMENTS)
        urls = [f"http://{server.http}{stream.path}" for server in servers]

        browser = Browser()
        self.addCleanup(browser.driver.quit)
        browser.driver.get(unlisted)
        self.assertEqual(browser.script(APPEND, urls[0], "stranger k 1"), "TypeError")
        browser.driver.get(listed)
        browser.script(FOLLOW, urls[0])
        browser.wait(lambda: browser.script("return sources.every((source) => source.begun)"), "the first ids")
        self.assertEqual(browser.script(APPEND, urls[0], "browser k 1"), 200)

        with open(self.path("node.log"), "w") as log:
            program = Path(__file__).with_name("http_load.mjs")
            variables = os.environ | {"HTTP_SEGMENTS": str(SEGMENTS if SCALE > 1 else 0)}
            self.node = subprocess.Popen(["node", program, *urls], stdin=subprocess.PIPE, stdout=log, env=variables)
        self.addCleanup(self.node.wait)
        self.addCleanup(self.node.kill)
        self.stopping = threading.Event()
        pool = ThreadPoolExecutor(1)
        self.addCleanup(self.stopping.set)
        by_curl = pool.submit(self.write_with_curl, urls[-1], stream.writer())

        chance = random.Random(KILLS)
        for turn in range(KILLS):
            self.wait_for_every_writer()
            self.scale(stream, chance)
            self.wait_for_every_writer()
            victim = servers[turn % len(servers)]
            victim.kill()
            victim.start()
        self.wait_for_every_writer()
        self.node.stdin.close()
        self.stopping.set()
        wait_for(lambda: any("stopped" in one for one in self.records()), "the writers to stop", pause_s=0.05)
        others = [{"written": ["browser k 1", *by_curl.result()]}]
        stream.seal()
        self.assertEqual(self.node.wait(PATIENCE_S), 0)
        browser.wait(lambda: browser.script("return sources.every((source) => source.readyState === 2)"), "the end")

        records = self.records() + others
        readers = browser.script("return seen") | {"pages": [event for one in records for event in one.get("read", ())]}
        print(self.judged([one for one in records if "written" in one], readers))

    def scale(self, stream, chance):
        """Transactions that roll over replace the segments too, so an attempt may name old ones."""

        def scaled():
            first = chance.randrange(len(stream.segments()) - 1)
            try:
                stream.scale(chance.choice((1, 3, 4)), first, first + 2)
            except AssertionError as refusal:
                self.assertIn(refusal.args[0][2], (412, 503, 504), refusal)
                return False
            return True

        wait_for(scaled, "a scale", pause_s=0.1)

    def judged(self, requests, readers):
        history = HistoryFile(self.path("history"))
        for request in requests:
            txn = {"txn": request["txn"]} if request.get("txn") else {}
            if txn:
                history.add("transaction", stream="shop/orders", outcome="acked", **txn)
            for text in request["written"]:
                history.add("write", outcome="acked", **fields_of(text), **txn)
        for reader, events in readers.items():
            for event in events:
                place = {"segment": event["segment"], "offset": event["offset"]}
                history.add("read", reader=reader, **place, **fields_of(event["text"]))
            history.add("read_to_end", reader=reader, stream="shop/orders")
        for _ in range(KILLS):
            history.add("fault", fault="kill")
        history.add("floor", name="acked", value=48 * KILLS)
        history.close()
        return judge(history.path)


if __name__ == "__main__":
    unittest.main()
