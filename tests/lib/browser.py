# SPDX-License-Identifier: Apache-2.0
"""Drives Debian's Chromium as a person uses it: by the labels and the text on the page."""

import os
import shutil
from pathlib import Path

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.by import By
from selenium.webdriver.support.select import Select

from lib import ROOT
from lib.harness import wait_for

BUILD = ROOT / "build"
AXE = BUILD / "node/node_modules/axe-core/axe.min.js"
SCREENSHOTS = Path(os.environ.get("SCREENSHOTS", BUILD / "release/screenshots"))
DESKTOP, PHONE = (1280, 990), (360, 740)

FLAGS = (
    "--headless",
    "--disable-gpu",
    "--hide-scrollbars",
    "--disable-dev-shm-usage",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--no-proxy-server",
    # The browser reaches nothing but the test's server, so the console must work offline.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.*",
)


class Browser:
    def __init__(self):
        chromium, driver = shutil.which("chromium"), shutil.which("chromedriver")
        if not (chromium and driver and AXE.exists()):
            raise AssertionError("Chromium, its driver or axe-core is missing; scripts/install-tests.sh installs them")
        options = webdriver.ChromeOptions()
        options.binary_location = chromium
        # A secure server makes its own certificate authority.
        options.accept_insecure_certs = True
        options.set_capability("goog:loggingPrefs", {"browser": "SEVERE"})
        # Chromium's sandbox does not start for root.
        for flag in (*FLAGS, *(["--no-sandbox"] if os.geteuid() == 0 else [])):
            options.add_argument(flag)
        self.driver = webdriver.Chrome(service=Service(driver), options=options)
        self.driver.set_script_timeout(120)
        self.script = self.driver.execute_script

    def resize(self, size):
        metrics = {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": False}
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", metrics)

    def wait(self, condition, what):
        """harness.wait_for() for a condition that fails while an element is missing or changing."""
        failures = [None]

        def attempt():
            try:
                return condition()
            except WebDriverException as failure:
                failures[0] = failure.msg
                return None

        try:
            return wait_for(attempt, what, seconds=60, pause_s=0.1)
        except AssertionError as failure:
            raise AssertionError(f"{failure}; last error: {failures[0]}; the page shows:\n{self.text()}") from None

    def text(self, selector="body"):
        return self.script("return document.querySelector(arguments[0])?.innerText ?? ''", selector)

    def count(self, selector):
        return self.script("return document.querySelectorAll(arguments[0]).length", selector)

    def see(self, text, selector="body"):
        self.wait(lambda: text in self.text(selector), f"{text!r} in {selector}")

    def find(self, path):
        """Looks inside the dialog if one is open, because the rest of the page is then inert."""
        return self.driver.find_element(By.XPATH, ("//dialog" if self.count("dialog[open]") else "") + path)

    def control(self, label):
        return self.find(f"//*[self::button or self::a or self::summary][normalize-space()='{label}']")

    def click(self, label):
        self.wait(lambda: self.control(label).click() or True, f"a click on {label!r}")

    def fill(self, **values):
        """Fills the fields that have these names."""
        for name, value in values.items():
            field = self.wait(lambda: self.find(f"//*[@name='{name}']"), f"the field {name}")
            if field.tag_name == "select":
                Select(field).select_by_visible_text(value)
            else:
                field.clear()
                field.send_keys(value)

    def press(self, *keys):
        webdriver.ActionChains(self.driver).send_keys(*keys).perform()

    def tab_to(self, label):
        """Presses Tab until the focus is on the element that a screen reader calls `label`."""
        for _ in range(40):
            self.press(webdriver.Keys.TAB)
            if self.driver.switch_to.active_element.accessible_name == label:
                return
        raise AssertionError(f"the Tab key does not reach {label!r}")

    def accessibility_problems(self):
        if not self.script("return !!window.axe"):
            self.script(AXE.read_text())
        found = self.script("return axe.run({preload: false, resultTypes: ['violations']}).then(r => r.violations)")
        return [f"{rule['id']}: {node['html']}: {node['failureSummary']}" for rule in found for node in rule["nodes"]]

    def script_errors(self):
        """Exceptions, and breaches of the security policy, since the last call. Refused requests are no errors."""
        return [entry["message"] for entry in self.driver.get_log("browser") if entry["source"] != "network"]

    def screenshot(self, name):
        SCREENSHOTS.mkdir(parents=True, exist_ok=True)
        (SCREENSHOTS / f"{name}.png").write_bytes(self.driver.get_screenshot_as_png())
