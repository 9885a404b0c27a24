# SPDX-License-Identifier: Apache-2.0
"""Chromium runs the follower of docs/use/http.md behind that page's nginx. install-tests.sh unpacks nginx."""

import subprocess
import unittest
from pathlib import Path

from lib import ROOT
from lib.browser import Browser
from lib.harness import connect, reserve_port, wait_for
from lib.http_events import Stream
from lib.pages import blocks_of
from lib.rest_client import Rest
from lib.secure import SecureTest

CONFIG = """daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log access.log;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server { listen 127.0.0.1:%d; location = /page { default_type text/html; return 200 ""; } %s }
}"""
FOLLOW = """
window.seen = [];
window.token = arguments[1];
follow(arguments[0], (event) => seen.push(event.text), async () => token, "head");
"""
POST = """
const headers = {"Content-Type": "application/json", Authorization: `Bearer ${token}`};
return fetch(arguments[0], {method: "POST", headers, body: arguments[1]}).then((reply) => reply.status);
"""


class ProxyTest(SecureTest):
    def start_nginx(self, upstream):
        (location,) = blocks_of("../use/http.md", "Behind nginx")
        port, home = reserve_port(), Path(self.path("nginx"))
        home.mkdir()
        (home / "nginx.conf").write_text(CONFIG % (port, location.replace("http://127.0.0.1:10090", upstream)))
        program = ROOT / "build/nginx/usr/sbin/nginx"
        nginx = subprocess.Popen([program, "-p", home, "-c", "nginx.conf", "-e", "error.log"])
        self.addCleanup(nginx.wait)
        self.addCleanup(nginx.terminate)
        wait_for((home / "nginx.pid").exists, "nginx")
        connect(f"127.0.0.1:{port}").close()
        return f"http://127.0.0.1:{port}", home / "access.log"

    def test_a_restart_and_an_expired_token(self):
        server = self.secure_server()
        stream = Stream(Rest(server.http, self.secrets.tls(), self.secrets.basic("admin")), "orders", 1)
        site, log = self.start_nginx(f"https://{server.http}")
        browser = Browser()
        self.addCleanup(browser.driver.quit)
        browser.driver.get(f"{site}/page")
        example = next(block for block in blocks_of("../use/http.md", "Follow") if "EventSource" in block)
        browser.script(example + FOLLOW, stream.path, self.secrets.bearer("admin", life_s=15))
        texts = []

        def one_more():
            texts.append(f"Zoë {len(texts)}")
            stream.append(texts[-1].encode(), key="k")

        def has_seen_all():
            browser.wait(lambda: browser.script("return seen") == texts, "the events")

        one_more()
        has_seen_all()
        wait_for(lambda: '" 401 ' in log.read_text(), "the token to expire", pause_s=0.2)
        one_more()
        browser.script("token = arguments[0]", self.secrets.bearer("admin"))
        has_seen_all()

        server.kill()
        wait_for(lambda: '" 502 ' in log.read_text(), "nginx to refuse the browser", pause_s=0.2)
        server.start()
        one_more()
        has_seen_all()

        self.assertEqual(browser.script(POST, "/v1/scopes", '{"scopeName": "other"}'), 201)
        texts.append("x" * (2 << 20))
        self.assertEqual(browser.script(POST, f"{stream.path}/events?key=k", texts[-1]), 200)
        has_seen_all()


if __name__ == "__main__":
    unittest.main()
