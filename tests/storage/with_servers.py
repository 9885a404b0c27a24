# SPDX-License-Identifier: Apache-2.0
"""with_servers.py PROGRAM [ARGUMENT...]: runs PROGRAM while two real S3 servers serve, each behind a proxy."""

import contextlib
import os
import subprocess
import sys
import tempfile

from lib.storage_servers import Proxy, S3Server, isolate_from_aws


def main():
    isolate_from_aws()
    with contextlib.ExitStack() as stack:
        directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="millrace-test-"))
        servers = [stack.enter_context(contextlib.closing(S3Server(kind, directory))) for kind in ("swift", "moto")]
        for server in servers:
            proxy = stack.enter_context(contextlib.closing(Proxy(server.wait_until_ready().port)))
            os.environ[f"TEST_S3_{server.kind.upper()}"] = proxy.url
        return subprocess.run(sys.argv[1:], env={**os.environ, "TEST_DIRECTORY": directory}).returncode


if __name__ == "__main__":
    sys.exit(main())
