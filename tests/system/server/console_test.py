# SPDX-License-Identifier: Apache-2.0
"""The web console in a real browser.

With a TEST_SCALE above 1, it takes the screenshot of a longer load for docs/use/console.md.
"""

import json
import random
import re
import subprocess
import threading
import time
import unittest
from pathlib import Path

from selenium.webdriver import ActionChains, Keys

from lib import SCALE
from lib.bookies import new_address
from lib.browser import DESKTOP, PHONE, Browser
from lib.harness import SystemTest, wait_for
from lib.kafka import NO_DELAY, KafkaCase, Program, kcat
from lib.nodes import ClusterCase, needs_zookeeper
from lib.raw_calls import OK, Http2, field
from lib.rest_client import Rest
from lib.schemas import body_of, record
from lib.secure import SecureTest
from lib.shell_user import ShellTest
from lib.state_workers import WORKER

MARKUP = '<img src=x onerror="window.injected=1"><script>window.injected=1</script>'

# Counts the tiles near the left and the right edge of the map's canvas, and reads the red of a pixel in the middle.
READ_CANVAS = """
const canvas = document.querySelector("canvas");
return [50, canvas.width - 5].map((x) => {
  const { data } = canvas.getContext("2d").getImageData(x, 0, 1, canvas.height - 26);
  const tiles = data.filter((alpha, at) => at % 4 === 3 && alpha > 0 && data[at - 4] === 0).length;
  return { tiles, red: data[4 * 100] };
});
"""
IDLE_RED = 238

browser = None


def setUpModule():
    global browser
    browser = Browser()
    unittest.addModuleCleanup(browser.driver.quit)


class InBrowser:
    def visit(self, url):
        browser.resize(DESKTOP)
        browser.driver.get(url)
        self.addCleanup(browser.driver.get, "about:blank")
        self.addCleanup(lambda: self.assertEqual(browser.script_errors(), []))

    def preview(self):
        """Waits for the server's answer to the dialog's present values."""
        browser.wait(lambda: browser.count("#effects:not([aria-busy])"), "the dialog's preview")
        return browser.text("#effects")

    def confirm(self, name):
        self.preview()
        browser.fill(confirmation=name + Keys.ENTER)
        browser.wait(lambda: browser.count("dialog") == 0, "the dialog to close")

    def check_accessibility(self):
        self.assertEqual(browser.accessibility_problems(), [])

    def check_phone(self, name):
        browser.resize(PHONE)
        fits = "const page = document.documentElement; return page.scrollWidth <= page.clientWidth"
        browser.wait(lambda: browser.script(fits), "a page that fits a phone")
        browser.screenshot(name)
        browser.resize(DESKTOP)


class Load(threading.Thread):
    """Feeds a writer with about `rate` events per second. Some keys are busier than others."""

    def __init__(self, writer, rate):
        super().__init__()
        self.writer, self.rate = writer, rate
        self.ended = threading.Event()

    def run(self):
        numbers = random.Random(1)
        while not self.ended.wait(0.1):
            users = (int(400 * numbers.random() ** 2) for _ in range(self.rate // 10))
            self.writer.stdin.write("".join(f'{{"user": {user}, "page": "/cart"}}\n' for user in users).encode())

    def end(self):
        self.ended.set()
        self.join()


class ConsoleTest(InBrowser, ShellTest):
    SEGMENTS = 2

    def server(self, *_):
        return super().server(
            *(() if SCALE > 1 else ("--scaling-window-seconds", "1s", "--sample-period-seconds", "1s"))
        )

    def visit(self, page=""):
        super().visit(f"http://{self.running.http}/{page}")

    def segments(self):
        return self.json("stream", "describe", "s/t")["segments"]

    def open_events(self, count):
        browser.wait(lambda: browser.count(".events .line") == count, f"{count} events")
        for _ in range(count):
            browser.find("//button[@aria-expanded='false']").click()

    def see_lines(self, wanted):
        shown = "return Array.from(document.querySelectorAll('.events .line'), (line) => line.textContent)"
        browser.wait(lambda: browser.script(shown) == wanted, f"the lines {wanted}")

    def test_a_topic_shows_its_partitions_and_its_schema(self):
        self.lines("stream", "create", "s/a_b", "--partitions", "2")
        self.lines("write", "s/a_b", "--key", "k", stdin=b"event\n" * 77)
        self.visit("console/#/streams/s/a.b")
        browser.see("in 2 partitions", ".tiles")
        browser.see("s/a_b", "h1")
        browser.see("0\t77", "[role=tabpanel]")
        self.check_accessibility()
        self.lines("schema", "register", "s/a_b", "-", "--type", "avro", stdin=b'"long"')
        browser.click("Schema")
        browser.see("long", ".schema")

    def test_events_page_from_either_end_or_a_time_and_follow(self):
        lines = [f"event {number}" for number in range(120)]
        self.lines("write", "s/t", "--key", "k", stdin="\n".join(lines[:70]).encode())
        border = int(time.time()) + 1
        wait_for(lambda: time.time() > border, "the next second")
        self.lines("write", "s/t", "--key", "k", stdin="\n".join(lines[70:]).encode())
        newest = lines[::-1]
        self.visit("console/#/streams/s/t?tab=events")
        self.see_lines(newest[:50])
        self.assertRegex(browser.text(".events td"), r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d$")
        for step, page in (("Older", newest[50:100]), ("Older", newest[100:]), ("Newer", newest[50:100])):
            browser.click(step)
            self.see_lines(page)
        browser.fill(start="Oldest")
        self.see_lines(lines[:50])
        browser.click("Newer")
        self.see_lines(lines[50:100])
        for start, second, page in (("after", border, lines[70:]), ("before", border - 1, newest[50:100])):
            instant = time.strftime("%FT%TZ", time.gmtime(second))
            browser.driver.get(
                f"http://{self.running.http}/console/#/streams/s/t?tab=events&start={start}&time={instant}"
            )
            self.see_lines(page)

        browser.fill(start="Newest", contains="t 11")
        matches = [*newest[:10], "event 11"]
        self.see_lines(matches)
        self.lines("write", "s/t", "--key", "k", stdin=b"other\nlast 11")
        self.see_lines(["last 11", *matches])
        browser.click("Write an event")
        browser.fill(event="typed at 11\n\u00e9", key="k")
        browser.click("Write event")
        self.see_lines(["typed at 11 \u00e9", "last 11", *matches])
        self.assertEqual(self.lines("read", "s/t", "--last", "1"), ["typed at 11", "\u00e9"])
        self.check_accessibility()
        self.check_phone("console-phone-events")

    def test_a_topic_shows_records_and_finds_them_by_key(self):
        self.lines("stream", "create", "s/topic", "--partitions", "1")
        headers = [{"name": MARKUP, "value": MARKUP}, {"name": "raw", "value_base64": "AP8="}, {"name": "none"}]
        records = [
            {"key": MARKUP, "payload": "first", "headers": headers, "timestamp": 1_700_000_000_123},
            {"key_base64": "/wA=", "payload": "binary", "timestamp": 2**62},
            *({"key": "filler", "payload": "x" * 100} for _ in range(300)),
            {"key": MARKUP, "null": True},
            {"key_base64": "/wA=", "payload": "again"},
        ]
        self.lines("write", "s/topic", "--framing", "json", stdin="\n".join(map(json.dumps, records)).encode())
        self.visit("console/#/streams/s/topic?tab=events")
        browser.click("ff 00")
        self.see_lines(["again", "binary"])
        self.open_events(2)
        browser.see("Timestamp\n4611686018427388000", ".events")
        browser.fill(key=MARKUP)
        self.see_lines(["(null)", "first"])
        browser.fill(start="Oldest")
        self.see_lines(["first", "(null)"])
        self.open_events(2)
        browser.see(f":20.123\nHeader {MARKUP}\n{MARKUP}\nHeader raw\n0000  00 ff", ".record")
        browser.see("Header none\n(null)", ".record")
        self.assertIsNone(browser.script("return window.injected"))
        self.check_accessibility()
        browser.screenshot("console-records")
        self.check_phone("console-phone-records")

    def test_the_hot_segment_is_marked_and_a_sealed_stream_takes_no_event(self):
        hot = self.json("stream", "locate", "s/t", "k")["keys"][0]["segment"]
        load = Load(self.start("write", "s/t", "--key", "k", stdin=subprocess.PIPE, bufsize=0), 500)
        load.start()
        try:
            self.visit("console/#/streams/s/t?tab=segments")
            browser.see(f"segment 0.{hot} is hot", ".tiles")
            browser.see(f"0.{hot} hot", "[role=tabpanel]")
            self.check_accessibility()
            browser.screenshot("hot")
            self.check_phone("hot-phone")
        finally:
            load.end()
        browser.click("Events")
        browser.see("Write an event")
        self.lines("stream", "seal", "s/t")
        browser.wait(lambda: not re.search("Write an event|Truncate", browser.text()), "no button")

    def test_a_hot_partition_is_marked_and_a_missing_one_is_named(self):
        self.lines("stream", "create", "s/p", "--partitions", "3")
        load = Load(self.start("write", "s/p", "--key", "k", stdin=subprocess.PIPE, bufsize=0), 500)
        load.start()
        try:
            self.visit("console/#/streams/s/p")
            hot = browser.wait(lambda: re.search(r"Partition (\d) hot", browser.text("[role=tabpanel]")), "a mark")[1]
            browser.see(f"partition {hot} is hot", ".tiles")
            browser.screenshot("hot-partition")
        finally:
            load.end()
        browser.click("Events")
        browser.fill(start="From an offset on", partition="7")
        browser.see("The topic has 3 partitions", ".events")

    def test_a_topic_fits_a_phone_and_explains_a_missing_key(self):
        self.lines("stream", "create", "s/c", "--partitions", "1", "--set", "cleanup.policy=compact")
        self.lines("write", "s/c", "--key", "customer-17", stdin=b"first\nsecond")
        self.visit("console/#/streams/s/c?tab=events")
        browser.resize(PHONE)
        browser.wait(lambda: re.search(r"partition\s0\soffset\s1", browser.text(".events")), "the record's place")
        for tab, text in (("Events", "second"), ("Settings", "cleanup.policy")):
            browser.click(tab)
            browser.see(text, "[role=tabpanel] table")
            table = "const table = document.querySelector('[role=tabpanel] .scroll'); table.scrollIntoView();"
            self.assertTrue(browser.script(table + "return table.scrollWidth <= table.clientWidth"), tab)
            browser.screenshot(f"topic-{tab}-phone")
        reply = Rest(self.running.http).ask("appendEvents", scope="s", stream="c", body=b"keyless")
        self.assertEqual(
            (reply.status, reply.body), (400, {"message": "the topic is compacted, so each event needs a key"})
        )

    def test_groups_and_tables_have_pages(self):
        self.lines("group", "create", "s/g", "t")
        self.lines("write", "s/t", "--key", "k", stdin=b"x" * (2048 - 8))
        self.lines("table", "create", "s/prices")
        rows = [f"item{number:02}\t{number}" for number in range(60)]
        self.lines("table", "load", "s/prices", stdin="\n".join([*rows, f"<b>\t{MARKUP}"]).encode())
        self.visit("console/#/groups")
        browser.click("s/g")
        browser.wait(lambda: re.search(r"\tnone\t0\t2 KiB\t\d+ s", browser.text("main")), "a segment's lag and age")
        self.start("read", "s/t", "-g", "g", "--reader", "worker", "-f", stdout=subprocess.DEVNULL)
        browser.see("nothing is unread", ".tiles")
        browser.see("\tworker\t2,048\t0 B")

        browser.click("Tables")
        browser.click("s/prices")
        browser.see("Entries\n61", ".tiles")
        self.see_lines([MARKUP, *map(str, range(49))])
        self.assertIsNone(browser.script("return window.injected"))
        browser.click("Next")
        self.see_lines([str(number) for number in range(49, 60)])
        browser.fill(prefix="item1")
        self.see_lines([str(number) for number in range(10, 20)])

    def test_a_group_of_workers_shows_its_key_ranges_and_resets_its_states(self):
        self.lines("stream", "create", "s/results")
        self.lines("group", "create", "s/g", "t")
        self.lines("write", "s/t", "--key-field", "1", stdin=b"k" * 100 + b" 7")
        worker = Program(self.path("worker"), [WORKER, self.running.controller, "65536"])
        self.addCleanup(worker.close)
        self.visit("console/#/groups/s/g")
        browser.see(f"0 \N{EN DASH} 1\t{worker.process.pid}\t0 B")
        browser.click("s/states")
        browser.see("k" * 100)
        browser.click("s/g")
        browser.click("Reset")
        browser.fill(to="The tail: skip all unread events")
        self.assertIn("deletes the 1 state in table s/states", self.preview())
        self.confirm("s/g")
        self.assertEqual(self.lines("table", "list", "s/states"), [])

    def test_a_dialog_spares_the_events_that_came_while_it_was_open(self):
        self.lines("stream", "create", "s/jobs", "--partitions", "2")
        self.lines("stream", "create", "s/sealed")
        self.lines("group", "create", "s/g", "t", "sealed")
        self.lines("stream", "seal", "s/sealed")
        self.lines("group", "create", "s/q", "jobs", "--share")
        self.visit("console/")
        tail, future = {"to": "The tail: skip all unread events"}, {"to": "A time"}
        for page, name, action, fields, stream, rest in (
            ("groups/s/g", "s/g", "Reset", tail, "s/t", "read s/t --group g"),
            ("groups/s/g", "s/g", "Reset", future, "s/t", "read s/t --group g"),
            ("kafka-groups/s?group=q", "s/q", "Reset", tail, "s/jobs", "work s/q --until-idle 0 -- cat"),
            ("streams/s/t", "s/t", "Truncate", {}, "s/t", "read s/t"),
            ("streams/s/jobs", "s/jobs", "Truncate", {}, "s/jobs", "read s/jobs"),
        ):
            with self.subTest(page, **fields):
                self.write(5, stream)
                browser.script(f"location.hash = '#/{page}'")
                browser.see(name, "h1")
                browser.click(action)
                browser.script(
                    "for (const one of document.querySelectorAll('dialog [name=time]')) one.value = '2999-01-01T00:00'"
                )
                browser.fill(**fields)
                self.preview()
                new = self.write(1, stream)
                self.confirm(name)
                self.assertEqual(self.lines(*rest.split()), new)

    def test_a_dialog_names_the_readers_and_spares_a_new_stream_of_the_same_name(self):
        self.lines("group", "create", "s/billing", "t")
        self.write(5)
        self.visit("console/#/streams/s/t?tab=events")
        browser.wait(lambda: browser.count(".events .line") == 5, "the events")
        browser.click("Truncate")
        self.assertIn("s/billing", self.preview())
        browser.screenshot("console-truncate")
        browser.click("Cancel")
        self.lines("stream", "truncate", "s/t", "--at", "tail")
        browser.see("No events", ".events")

        browser.click("Delete")
        self.assertIn("s/billing", self.preview())
        self.check_accessibility()
        self.check_phone("console-phone-delete")
        self.lines("stream", "delete", "s/t", "--seal")
        self.lines("stream", "create", "s/t")
        new = self.write(1)
        browser.fill(confirmation="s/t" + Keys.ENTER)
        browser.see("preview", "dialog [role=alert]")
        self.preview()
        browser.screenshot("console-delete-changed")
        self.assertFalse(browser.control("Delete stream").is_enabled())
        self.assertEqual(self.lines("read", "s/t"), new)

    def test_a_scope_goes_with_the_subjects_that_its_dialog_names(self):
        for stream in ("s/t", "s/other"):
            self.lines("schema", "register", stream, "-", "--type", "avro", stdin=b'"long"')
        self.lines("stream", "delete", "s/t", "--seal")
        self.visit("console/#/schemas/s/other-value")
        browser.click("Delete subject")
        self.preview()
        browser.screenshot("console-delete-subject")
        browser.click("Delete subject")
        browser.see("No schema")
        browser.script("location.hash = '#/streams/s'")
        browser.click("Delete scope")
        self.assertIn("not empty", self.preview())
        browser.screenshot("console-scope-refused")
        browser.find("//input[@name='recursive']").click()
        self.assertIn("t-value", self.preview())
        browser.screenshot("console-delete-scope")
        self.confirm("s")
        self.assertEqual(self.lines("scope", "list"), [])

    def test_a_bookmark_shows_its_lag_and_is_deleted(self):
        self.lines("read", "s/t", "--bookmark", "archiver")
        self.lines("write", "s/t", "--key", "k", stdin=b"x" * (2048 - 8))
        self.visit("console/#/groups")
        browser.wait(lambda: re.search(r"s/archiver\ts/t\t.*\t2 KiB", browser.text("main")), "the bookmark's lag")
        self.check_accessibility()
        browser.click("Delete")
        self.confirm("s/archiver")
        browser.wait(lambda: not self.json("bookmark", "list")["bookmarks"], "the deletion")

    def test_a_group_is_reset_and_deleted_and_policies_change(self):
        rest = Rest(self.running.http)
        fixed = {"type": "FIXED_NUM_SEGMENTS", "minSegments": 2}
        rest("updateStream", {"scalingPolicy": fixed, "streamTags": ["<b>billing"]}, scope="s", stream="t")
        self.lines("group", "create", "s/g", "t")
        self.lines("group", "create", "s/other", "t")
        self.lines("write", "s/t", "--key", "k", stdin=b"x" * (2048 - 8))
        self.visit("console/#/streams")
        browser.see("s/t <b>billing\tactive")
        browser.click("s/t")
        browser.see("<b>billing", "main .bar")
        self.lines("stream", "scale", "s/t", "--split", "0.0")
        browser.click("Change scaling")
        self.preview()
        browser.click("Save scaling")
        browser.see("Changed the scaling")
        browser.click("Change retention")
        browser.fill(retention="By age", least="237", unit="seconds")
        self.assertIn("s/other", self.preview())
        self.check_accessibility()
        browser.screenshot("console-retention")
        self.confirm("s/t")
        browser.see("3\u00a0min 57\u00a0s", ".tiles")
        self.assertEqual(len(self.json("stream", "describe", "s/t")["segments"]), 3)
        browser.click("Change scaling")
        browser.fill(scaling="Automatic, by events per second", target="70")
        self.preview()
        browser.click("Save scaling")
        browser.see("70 events/s per segment", ".tiles")
        self.assertEqual(self.json("stream", "describe", "s/t")["retention"]["keep_at_least_ms"], 237_000)
        self.assertEqual(rest("getStream", scope="s", stream="t")["tags"], ["<b>billing"])

        def recent():
            return rest("getGroupLag", scope="s", group="g", recent="true")["recent"]

        # The first drawing of a chart has the server's samples.
        wait_for(lambda: len(recent()) >= 3, "three samples", pause_s=0.2)
        browser.click("Pause")
        for page, chart in (("", "Throughput"), ("groups/s/g", "Reader lag")):
            browser.script(f"location.hash = '#/{page}'")
            line = browser.wait(
                lambda: browser.find(f"//*[starts-with(@aria-label, '{chart}')]//*[@class='line']"), chart
            )
            self.assertGreater(line.get_attribute("d").count(","), 3)
        browser.click("Resume")
        for to, unread, skips in (("The tail: skip all unread events", "0 B", True), ("A time", "2 KiB", False)):
            browser.click("Reset")
            browser.fill(to=to)
            self.preview()
            if skips:
                browser.fill(confirmation="s/g")
            browser.screenshot("console-reset")
            browser.click("Reset group")
            browser.see(f"Lag\n{unread}", ".tiles")
        browser.resize(PHONE)
        uncut = "return [...document.querySelectorAll('.scroll')].every((one) => one.scrollWidth <= one.clientWidth)"
        browser.wait(lambda: browser.script(uncut), "tables that fit a phone")
        browser.resize(DESKTOP)
        browser.click("Delete")
        self.confirm("s/g")
        browser.see("s/other")
        self.assertEqual(rest("searchGroups")["total"], 1)
        browser.fill(search="nothing")
        browser.see("No reader group matches")

    def test_a_whole_event_filters_and_subjects(self):
        rest, names = Rest(self.running.http), {"scope": "s", "stream": "t"}
        large = json.dumps({"user": {"id": 2}, "text": "é" * 9000 + " the end"}, ensure_ascii=False)
        for event in ('{"user": {"id": 1}}', large, "\x1b[31mred\x1b[0m"):
            rest("appendEvents", event.encode(), key="k", **names)
        self.visit("console/#/streams/s/t?tab=events")
        browser.see("\\u001b[31mred", ".events")
        browser.fill(where="user.id>1")
        self.open_events(1)
        browser.see("The first 4 KiB of", ".events")
        browser.screenshot("console-event")
        cdp = browser.driver.execute_cdp_cmd
        cdp("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": self.directory})
        cdp("Browser.grantPermissions", {"permissions": ["clipboardReadWrite", "clipboardSanitizedWrite"]})
        browser.click("Save")
        (saved,) = wait_for(lambda: list(Path(self.directory).glob("s-t-*.txt")), "the saved event", pause_s=0.1)
        self.assertEqual(saved.read_bytes(), large.encode())
        browser.click("Copy")
        browser.see("Copied the event.")
        self.assertEqual(browser.script("return navigator.clipboard.readText()"), large)
        browser.click("Show all")
        browser.see('the end"\n}', ".events pre")
        self.check_accessibility()
        empty = next(one for one in self.segments() if one["length"] == 0)
        keys = f"{empty['min_key']:g} \u2013 {empty['max_key']:g}"
        browser.fill(segment=f"0.{empty['id']} (keys {keys})")
        browser.see("No event matches")

        for subject in ("t-key", "types/a+b %"):
            rest("registerSchema", body_of(record(("cents", "long"))), scope="s", subject=subject)
        browser.click("Schemas")
        browser.see("s/t-key\tBACKWARD (of the scope)\t1\t1")
        self.check_accessibility()
        self.check_phone("console-phone-subjects")
        browser.click("s/types/a+b %")
        browser.see('"name": "cents"')

    def test_a_new_stream_splits_in_the_map(self):
        self.visit()
        browser.see("1 of 1", ".tiles")
        browser.see("Free space", ".tiles")
        browser.see("s/t\tactive\t2\t0 B\t")
        self.check_accessibility()
        browser.click("Streams")
        browser.click("Create scope")
        browser.fill(scope="shop")
        browser.click("Create scope")
        browser.see("No streams yet")
        browser.click("Create stream")
        browser.fill(stream="clicks", scaling="Automatic, by events per second", target="500")
        self.check_accessibility()
        browser.click("Create stream")
        browser.see("No recent writes", ".plot")
        self.assertEqual(self.json("stream", "describe", "shop/clicks")["scaling"]["target_rate"], 500)

        load = Load(self.start("write", "shop/clicks", "--key-field", "2", stdin=subprocess.PIPE, bufsize=0), 300)
        load.start()
        self.addCleanup(load.end)
        self.start("read", "shop/clicks", "--group", "billing", "--follow", stdout=subprocess.DEVNULL)

        def tiles():
            return browser.script(READ_CANVAS)[1]["tiles"]

        browser.wait(lambda: browser.script(READ_CANVAS)[1]["red"] not in (0, IDLE_RED), "the colour of a busy segment")
        for load.rate, segments in ((800, 2), (1800, 4), (3600, 8)) if SCALE > 1 else ((3000, 3),):
            browser.wait(lambda: tiles() >= segments, f"{segments} segments in the map")
        if SCALE > 1:
            most, load.rate = tiles(), 900
            browser.wait(lambda: tiles() < most, "a merge in the map")
            load.rate = 2400
            fewest = tiles()
            browser.wait(lambda: tiles() > fewest, "another split in the map")
            end = browser.text("#map-summary")
            for _ in range(4):
                end = browser.wait(lambda: (now := browser.text("#map-summary")) != end and now, "a new column")
        browser.see("worst of 1 group", ".tiles")
        self.assertNotIn("latency", browser.text())
        self.assertEqual(browser.script(READ_CANVAS)[0]["tiles"], 1)
        self.assertRegex(browser.text("#map-summary"), r"^1 to \d+ segments")
        ActionChains(browser.driver).move_to_element(browser.find("//canvas")).perform()
        browser.see("% of the target", ".tip")
        self.assertLess(browser.find("//*[@class='tip']").size["width"], PHONE[0])
        browser.screenshot("console")
        browser.click("Pause")
        load.end()

        # The keyboard reaches the same details: the first column has one segment, and the last has several.
        browser.tab_to("Segment map")
        browser.press(Keys.HOME)
        browser.see("keys 0 \u2013 1.", "[aria-live]")
        browser.press(Keys.END, Keys.ARROW_DOWN)
        self.assertRegex(browser.text("[aria-live]"), r"keys 0\.\d+ \u2013 ")
        browser.tab_to("Show the map as a table")
        browser.press(Keys.ENTER)
        browser.see("0 \u2013 1\t1\t", "details")
        self.check_accessibility()
        browser.click("Dark mode")
        self.check_accessibility()
        browser.screenshot("console-dark")
        self.check_phone("console-phone")
        browser.click("Light mode")
        browser.tab_to("Load")
        browser.press(Keys.END, Keys.ARROW_LEFT)
        browser.see("shop/billing", "[role=tabpanel]")

        # The tab keeps the lag. The server keeps the latency, of writes that ended before the visit.
        def lag_samples():
            return (
                browser.find("//*[starts-with(@aria-label, 'Reader lag')]//*[@class='line']")
                .get_attribute("d")
                .count(",")
            )

        browser.click("Load")
        browser.click("Resume")
        browser.wait(lambda: lag_samples() >= 3, "three samples of the lag")
        browser.driver.refresh()
        self.assertGreaterEqual(browser.wait(lag_samples, "the chart of the lag"), 3)
        browser.click("Overview")
        browser.see("99th percentile")

    def test_events_stay_text_and_changes_need_a_confirmation(self):
        events = [MARKUP.encode(), b'{"id":12345678901234567890,"a":"<b>,"}', b"\x00\xff<i>", "x\u202ey".encode()]
        self.lines("write", "s/t", "--key", "k", stdin=b"\n".join(events))
        self.visit("console/#/streams/s/t?tab=events")
        self.open_events(len(events))
        for shown in (MARKUP, '{\n  "id": 12345678901234567890,\n  "a": "<b>,"\n}', "00 ff 3c 69 3e", "x\\u202ey"):
            browser.see(shown, ".events")
        self.assertEqual(browser.count(".events pre *, .events .line *"), 0)
        self.assertIsNone(browser.script("return window.injected"))
        browser.fill(format="Hex")
        browser.see("3c 69 6d 67", ".events")

        browser.click("Load")
        browser.click("Scale")
        browser.fill(parts="3")
        browser.click("Scale stream")
        browser.see("Replaced 1 segment with 3.")
        self.assertEqual([segment["max_key"] for segment in self.segments()], [0.5 / 3, 1 / 3, 0.5, 1])
        browser.wait(lambda: browser.script(READ_CANVAS)[1]["tiles"] == 4, "the new segments in the map")

        self.running.kill()
        browser.see("The server does not answer", ".banner")
        self.running.start()
        browser.see("Live", "header")

        browser.click("Events")
        browser.click("Truncate")
        self.preview()
        browser.fill(confirmation="s/other")
        self.assertFalse(browser.control("Truncate stream").is_enabled())
        browser.press(Keys.ENTER, Keys.ESCAPE)
        browser.wait(lambda: browser.count("dialog") == 0, "the dialog to close")
        self.assertEqual(browser.driver.switch_to.active_element.text, "Truncate")
        self.assertEqual(self.cli("read", "s/t").out.count(b"\n"), len(events))
        for action, report in (("Truncate", "No events"), ("Seal", "sealed"), ("Delete", "No streams yet")):
            browser.click(action)
            self.confirm("s/t")
            browser.see(report, "main")
        self.assertEqual(self.lines("stream", "list", "s"), [])

        browser.press("/", "<b>")
        browser.see("No stream matches")
        self.check_phone("console-phone-streams")
        browser.driver.back()
        browser.see("The stream s/t does not exist")

    def create_streams(self, segments_by_name):
        calls = Http2(self.running.controller)
        self.addCleanup(calls.close)
        for name, segments in segments_by_name.items():
            config = field(1, field(1, "s") + field(2, name)) + field(2, field(4, segments))
            self.assertEqual(calls.call("createStream", config).status, OK)

    def test_a_switch_strips_the_length_of_bytes(self):
        self.lines("schema", "register", "s/t", "-", "--type", "avro", stdin=b'"bytes"')
        self.lines("write", "s/t", "--schema", stdin=b'"BGFi"')
        self.visit("console/#/streams/s/t?tab=events")
        self.see_lines(['"BGFi"'])
        browser.find("//input[@name='strip_length']").click()
        self.see_lines(['"YWI="'])
        browser.fill(start="Oldest")
        browser.driver.refresh()
        self.see_lines(['"YWI="'])

    def test_schemas_decode_events_and_stay_text(self):
        self.visit("console/#/streams/s/t?tab=schema")
        browser.see("No schema")
        fields = [("id", "long"), ("tags", {"type": "map", "values": "string"})]
        for schema in (record(*fields) | {"doc": MARKUP}, record(*fields, ("paid", "boolean", False))):
            self.lines("schema", "register", "s/t", "-", stdin=json.dumps(schema).encode())
        line = json.dumps({"id": 2**53 + 1, "tags": {"<b>": MARKUP}})
        self.lines("write", "s/t", "--schema", "--key", "k", stdin=line.encode())
        self.lines("write", "s/t", "--key", "k", stdin=b"\0\0\0\0\7")
        browser.click("Events")
        self.open_events(2)
        for shown in ('"id": 9007199254740993', f'"<b>": {json.dumps(MARKUP)}', "no schema with the id 7"):
            browser.see(shown, ".events")
        browser.script("document.querySelector('.events').scrollIntoView()")
        self.assertEqual(browser.text(".events .badge"), "not decoded")
        browser.screenshot("decoded-events")

        browser.click("Write an event")
        browser.see("Encode this JSON", "dialog")
        browser.fill(event='{"id": 102996, "tags": {}}', key="k")
        browser.screenshot("encoding-form")
        browser.click("Write event")
        browser.see("Stored the event")
        self.lines("write", "s/t", "--key", "k", stdin=b"plain 102996")
        found = ['{"id":102996,"tags":{},"paid":false}', "plain 102996"]
        browser.fill(contains="102996")
        for start, wanted in (("Oldest", found), ("Newest", found[::-1])):
            browser.fill(start=start)
            self.see_lines(wanted)
        self.assertEqual((browser.count(".events .badge"), browser.text(".events .badge")), (1, "without schema"))
        browser.screenshot("event-without-schema")
        browser.click("Schema")
        browser.see('"name": "paid"', "pre.schema")
        browser.fill(version="1")
        browser.see(json.dumps(MARKUP), "pre.schema")
        self.assertEqual(browser.count("pre *"), 0)
        self.assertIsNone(browser.script("return window.injected"))
        self.check_accessibility()
        browser.script("document.querySelector('pre.schema').scrollIntoView()")
        browser.screenshot("schema")

    def test_many_streams_and_segments(self):
        def timed(what, action, text):
            begin = time.monotonic()
            action()
            browser.see(text, "main")
            print(f"{what}: {time.monotonic() - begin:.2f} s")
            self.assertLess(browser.count("*"), 1000, "the page holds only one page of rows")

        self.create_streams({"wide": 10_000} | {f"stream-{number:04}": 1 for number in range(9998)})
        timed("overview", self.visit, "10,000")
        timed("list", lambda: browser.click("Streams"), "1 \u2013 50 of 10,000")
        timed("next page", lambda: browser.click("Next"), "s/stream-0099")
        timed("search", lambda: browser.fill(search="WID"), "s/wide")
        self.write(100_000, "s/wide")
        timed("map of 10,000 segments", lambda: browser.click("s/wide"), "10,000 segments from")
        browser.screenshot("console-wide")
        timed("list of 10,000 segments", lambda: browser.click("Segments"), "1 \u2013 50 of 10,000")
        browser.click("Scale")
        browser.see("go from 1 segment to 2", "dialog")


class TopicsTest(InBrowser, KafkaCase):
    def setUp(self):
        super().setUp()
        self.running = self.kafka_server(*NO_DELAY)
        self.create_topic("web_orders", 2)
        self.visit(f"http://{self.running.http}/console/#/streams/kafka")

    def produce(self, topic, partition, numbers):
        lines = "".join(f"key{number % 30}:value {number}\n" for number in numbers)
        kcat(self.brokers, "-P", "-t", topic, "-p", str(partition), "-K:", "-z", "lz4", stdin=lines.encode())

    def see_first_record(self, partition, offset):
        row = rf":\d\d\t{partition}\t{offset}\t.*\s+key{offset % 30}\s+value {offset}\b"
        browser.wait(lambda: re.search(row, browser.text(".events tbody tr")), f"offset {offset} in the first row")

    def look(self, name):
        self.assertIsNone(browser.script("return window.injected"))
        browser.screenshot(name)
        self.check_accessibility()
        self.check_phone(f"{name}-phone")

    def test_a_topic_has_its_name_its_offsets_and_the_lag_of_its_groups(self):
        for topic in ("web_orders", "other"):
            self.produce(topic, 0, range(7))
        self.produce("web_orders", 1, range(120))
        self.cli("stream", "update", "kafka/web_orders", "--set=retention.ms=86400000", "--set=retention.bytes=1048576")
        self.cli("group", "reset", f"kafka/{MARKUP}", "--stream=web_orders", "--stream=other", "--kafka", "--to=head")
        browser.click("Overview")
        browser.see(f"kafka/{MARKUP}")
        browser.see("134 records")
        self.look("topic-overview")
        browser.click("Streams")
        browser.fill(search="web_orders")
        browser.see("1 stream")
        browser.click("kafka/web_orders")
        browser.see("Lag in records\n127\n", ".tiles")
        browser.see(f"Partition 1\t{self.running.segmentstore}\t0\t120")
        self.assertEqual(browser.text("h1"), "kafka/web_orders")
        browser.see("or 1 MiB in a partition", ".tiles")
        self.look("topic")
        browser.click("Load")
        browser.see("Slowest Kafka group")
        self.look("topic-load")
        browser.click("Partitions")
        browser.click("Partition 1")
        self.see_first_record(1, 0)
        browser.fill(offset="43")
        self.see_first_record(1, 43)
        self.look("topic-events")
        browser.click("Newer")
        self.see_first_record(1, 93)

    def test_a_compacted_topic_is_created_and_changed_and_shows_its_cleaned_records(self):
        browser.click("Create topic")
        browser.fill(topic="last_seen", partitions="3", cleanup="The newest record of each key")
        self.look("topic-create")
        browser.click("Create topic")
        browser.see("Compact", ".tiles")
        self.assertNotRegex(browser.text("main"), "Truncate|Scale")
        self.produce("last_seen", 2, range(90))
        self.cli("storage", "erase")
        self.assertEqual({one["length"] - one["start_offset"] for one in self.described()["segments"]}, {0})
        browser.driver.refresh()
        browser.wait(lambda: re.search(r"Stored\n[1-9]", browser.text(".tiles")), "the size of the cleaned records")
        browser.click("Events")
        self.see_first_record(2, 89)
        browser.fill(start="From an offset on", partition="2", offset="70")
        self.see_first_record(2, 70)

        browser.click("Settings")
        browser.wait(lambda: browser.find("//tr[td='delete.retention.ms']//button").click() or True, "the setting")
        browser.fill(value="<b>")
        self.assertIn("'<b>'", self.preview())
        self.look("topic-setting")
        browser.fill(value="7200000")
        self.confirm("kafka/last_seen")
        browser.see("2\u00a0h", "[role=tabpanel]")
        self.look("topic-settings")
        self.assertEqual(
            self.described()["topic"]["settings"], {"cleanup.policy": "compact", "delete.retention.ms": "7200000"}
        )
        browser.click("Partitions")
        browser.click("Add partitions")
        self.assertIn("would keep its old value", self.preview())
        self.cli("stream", "update", "kafka/last_seen", "--set", "cleanup.policy=delete")
        browser.click("Check again")
        self.confirm("kafka/last_seen")
        browser.see("Partition 3")
        browser.click("Settings")
        browser.see("no effect without compact", "[role=tabpanel]")

    def described(self):
        return self.cli_json("stream", "describe", "kafka/last_seen")

    def test_a_copy_says_so(self):
        calls = Http2(self.controller)
        self.addCleanup(calls.close)
        request = field(1, "kafka") + field(2, "from_afar") + field(6, 1) + field(40, "far_away")
        self.assertEqual(calls.call("/millrace.Cluster/createTopic", request).status, OK)
        browser.driver.refresh()
        browser.see("kafka/from_afar topic\tmirror")
        self.look("topic-list")
        browser.click("kafka/from_afar")
        browser.see("It mirrors far_away,")
        self.look("topic-copy")

    def test_a_queue_shows_its_records_and_what_blocks(self):
        self.produce("web_orders", 1, [0, 30, 60])
        self.cli("group", "create", "kafka/mail", "--stream", "kafka/web_orders", "--share", "--order", "key")
        taken = Rest(self.running.http).send("POST", "/api/v1/queues/kafka/mail/take?wait=20s", b"")
        self.assertIn(b"value 0", taken.body)
        browser.click("Groups")
        browser.see("1 locked, 0 dead")
        self.look("queue-list")
        browser.click("kafka/mail")
        for shown in ("Waiting\n2\n", "Locked\n1\n", "Dead\n0\n", "could be busy\n1\neach key in order"):
            browser.see(shown, ".tiles")
        browser.see("2 behind offset 0")
        self.look("queue")
        browser.click("offset 0")
        self.see_first_record(1, 0)

    def test_a_queue_shows_a_failing_record_and_resists_a_reset(self):
        self.produce("web_orders", 1, [0])
        self.cli("group", "create", "kafka/mail", "--stream", "kafka/web_orders", "--share", "--dead-letters", "dead")
        rest, queue = Rest(self.running.http), {"scope": "kafka", "id": "mail"}
        (record,) = rest("takeRecords", **queue, wait=20)["records"]
        rest("settleRecords", {"release": [record["receipt"]]}, **queue)
        rest("takeRecords", **queue, wait=20)
        browser.click("Groups")
        browser.click("kafka/mail")
        browser.see(f"key {record['key']} at offset 0, delivery 2 of 5, at a worker")
        browser.click("Reset")
        browser.see("Its workers hold 1 record now")
        browser.click("Cancel")
        browser.click("dead")
        browser.click("Delete")
        self.assertIn("kafka/mail, for its dead letters", self.preview())


class DefaultPortsTest(InBrowser, SystemTest):
    def test_the_logged_address_opens(self):
        # With a loopback address of its own, the server can have the default ports beside other tests.
        server = self.server("--bind", new_address(), ports=(9090, 12345, None))
        self.visit(server.console())
        browser.see("1 of 1", ".tiles")


@needs_zookeeper
class ClusterTest(InBrowser, ClusterCase):
    def test_trouble_appears_in_a_users_words(self):
        nodes = self.cluster(count=0, log="built-in")
        for number, zone in enumerate("abc", 1):
            nodes.add(number, "--zone", zone)
        nodes[1].ports = (9090, 12345, None)
        nodes.start(1, 2, 3)
        nodes.wait_until_shared_by(1, 2, 3)
        self.visit(nodes[1].console())
        browser.see("Zones up\n3 of 3", ".tiles")
        browser.see("healthy", ".tiles")
        self.assertRegex(browser.text("[aria-label=Nodes]"), r"\tc\t.*\t[\d.]+ [KMGT]iB\t")
        browser.screenshot("cluster")
        nodes.kill(3)
        browser.see("Node 3 is down. Zone c has no running node. Events have two of three replicas. Writes continue.")
        self.assertNotIn("has 3 replicas", browser.text())
        self.check_accessibility()
        browser.screenshot("cluster-node-down")
        nodes.kill(2)
        browser.see("Writes wait until two nodes can store them.")
        browser.screenshot("cluster-two-down")


class LoginTest(InBrowser, SecureTest):
    def test_a_user_may_do_only_what_its_rules_allow(self):
        self.secrets.add_user("viewer", "prn::/scope:s,READ;prn::/scope:s/*,READ")
        server = self.secure_server()
        for command in (("scope", "create", "s"), ("stream", "create", "s/t")):
            self.done(self.secrets.run(server.controller, *command))
        self.visit(f"https://{server.http}/console/#/streams/s/t")
        browser.fill(user="viewer", password="wrong" + Keys.ENTER)
        browser.see("The user or the password is wrong.")
        browser.see("admin.password")
        self.check_accessibility()
        browser.fill(password=self.secrets.passwords["viewer"] + Keys.ENTER)
        browser.see("Segment map")
        browser.driver.refresh()
        browser.click("Overview")
        browser.see("You have no permission to see this")
        browser.driver.back()

        browser.click("Events")
        browser.see("Follow")
        browser.see("groups may be hidden", ".tiles")
        self.assertNotIn("Write some", browser.text())
        self.assertNotRegex(browser.text("main"), "Seal|Truncate|Delete|Change|Write an event")
        browser.screenshot("reader")
        self.assertEqual(browser.script("return [localStorage.length, document.cookie]"), [0, ""])
        self.assertRegex(browser.driver.current_url, r"//[\d.:]+/console/#/streams/s/t\?tab=events$")

        browser.click("Log out viewer")
        browser.wait(lambda: browser.find("//input[@name='by-token']").click() or True, "the login form")
        self.assertEqual(browser.script("return sessionStorage.length"), 0)
        browser.fill(token=self.secrets.bearer("admin") + Keys.ENTER)
        browser.click("Overview")
        browser.see("1 of 1", ".tiles")

    def test_a_reader_sees_only_its_groups_and_may_change_only_its_own(self):
        self.secrets.add_user("ann", "prn::/scope:s,READ;prn::/scope:s/stream:t,READ;prn::/scope:s/reader-group:*,READ")
        server = self.secure_server()
        for command in (
            "scope create s",
            "stream create s/t",
            "stream create s/u",
            "group create s/theirs t",
            "group create s/hidden u",
            "read s/t --bookmark archiver",
        ):
            self.done(self.secrets.run(server.controller, *command.split()))
        self.done(self.secrets.run(server.controller, "group", "create", "s/own", "t", user="ann"))
        self.visit(f"https://{server.http}/console/#/groups")
        browser.fill(user="ann", password=self.secrets.passwords["ann"] + Keys.ENTER)
        browser.see("s/theirs")
        browser.see("s/archiver")
        self.assertNotRegex(browser.text(), "hidden|Delete")
        for group, buttons in (("theirs", 0), ("own", 2)):
            browser.click("Groups")
            browser.click(f"s/{group}")
            browser.see("the group can use 1", ".tiles")
            self.assertEqual(browser.count("main .bar button"), buttons, group)
        browser.click("Streams")
        browser.see("s/t")
        self.assertNotIn("Create", browser.text("main"))

        server.kill()
        browser.click("Log out ann")
        browser.see("You are logged out")
        self.assertEqual(browser.script("return sessionStorage.length"), 0)
        self.assertNotIn("s/t", browser.text())


if __name__ == "__main__":
    unittest.main()
