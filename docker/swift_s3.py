#!/usr/bin/python3
# SPDX-License-Identifier: Apache-2.0
"""An S3 server for trials and tests: OpenStack Swift in one process, with one copy of the data and one bucket.

It needs Debian's package python3-swift, and a directory whose file system has extended attributes. The only valid key
is that of AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. It prints "ready PORT" once it serves.
"""

import argparse
import importlib
import logging
import os
import sys
from array import array
from collections.abc import Callable
from pathlib import Path
from typing import Any

Application = Callable[[dict[str, Any], Any], Any]
ACCOUNT = "AUTH_millrace"
# Swift defers an update that takes longer, and no process here would make up for it.
TIME_LIMITS = dict.fromkeys(("conn_timeout", "node_timeout", "container_update_timeout", "post_quorum_timeout"), "120")


def swift(module: str) -> Any:  # noqa: ANN401
    """Swift has no type annotations."""
    return importlib.import_module(f"swift.{module}")


class EmptyCache:
    """Swift's authentication demands a memcached, but S3's signatures need nothing in it."""

    def get(self, *_: object, **__: object) -> None:
        return None

    set = delete = get


def serve_storage(directory: Path, eventlet: Any) -> None:  # noqa: ANN401
    """Starts Swift's three inner servers on loopback, and writes the rings that name them."""
    (directory / "devices" / "disk").mkdir(parents=True, exist_ok=True)
    settings = {"devices": str(directory / "devices"), "mount_check": "false", "log_requests": "false", **TIME_LIMITS}
    for ring, module in (("account", "account"), ("container", "container"), ("object", "obj")):
        listener = eventlet.listen(("127.0.0.1", 0))
        device = {"id": 0, "region": 1, "zone": 1, "weight": 1, "device": "disk", "ip": "127.0.0.1"}
        device["port"] = listener.getsockname()[1]
        swift("common.ring").RingData([array("H", [0, 0])], [device], 31).save(str(directory / f"{ring}.ring.gz"))
        application = swift(f"{module}.server").app_factory({"swift_dir": str(directory), **settings})
        eventlet.spawn(eventlet.wsgi.server, listener, application, log_output=False)


def make_proxy(directory: Path, bucket: str) -> Application:
    settings = {"swift_dir": str(directory), "account_autocreate": "true", **TIME_LIMITS}
    proxy = swift("proxy.server").Application(settings)
    made = swift("common.swob").Request.blank(f"/v1/{ACCOUNT}/{bucket}", method="PUT").get_response(proxy)
    if not made.is_success:
        sys.exit(f"cannot make the bucket {bucket}: {made.status}")
    account, user = os.environ["AWS_ACCESS_KEY_ID"].split(":")
    if f"AUTH_{account}" != ACCOUNT:
        sys.exit("AWS_ACCESS_KEY_ID should be millrace:USER")
    filters: tuple[tuple[str, dict[str, str]], ...] = (
        ("slo", {}),
        ("copy", {}),
        ("tempauth", {f"user_{account}_{user}": os.environ["AWS_SECRET_ACCESS_KEY"] + " .admin"}),
        ("s3api.s3api", {"auth_pipeline_check": "false", "storage_domain": "localhost"}),
        ("listing_formats", {}),
        ("catch_errors", {}),
    )
    application: Application = proxy
    for name, options in filters:
        application = swift(f"common.middleware.{name}").filter_factory({}, **options)(application)
    return lambda request, start: application(request | {"swift.cache": EmptyCache()}, start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=Path)
    parser.add_argument("--bucket", default="millrace")
    parser.add_argument("--bind", default="127.0.0.1")
    parser.add_argument("--port", type=int, default=0)
    arguments = parser.parse_args()

    eventlet = importlib.import_module("eventlet")
    importlib.import_module("eventlet.wsgi")
    utils = swift("common.utils")
    utils.eventlet_monkey_patch()
    # These two replace /etc/swift/swift.conf and the system log.
    utils.HASH_PATH_SUFFIX = b"millrace"
    logs = getattr(utils, "logs", utils)  # newer versions have a module for logging
    logs.ThreadSafeSysLogHandler = lambda *_, **__: logging.StreamHandler()

    serve_storage(arguments.directory, eventlet)
    application = make_proxy(arguments.directory, arguments.bucket)
    listener = eventlet.listen((arguments.bind, arguments.port))
    print("ready", listener.getsockname()[1], flush=True)
    protocol = swift("common.wsgi").SwiftHttpProtocol
    eventlet.wsgi.server(listener, application, log_output=False, protocol=protocol)


if __name__ == "__main__":
    main()
