# SPDX-License-Identifier: Apache-2.0
"""tls_s3.py DIRECTORY: serves S3 over TLS until stdin ends. It writes DIRECTORY/ca.pem, and prints its address."""

import sys

from lib.memory_s3 import MemoryS3
from lib.secure import Authority
from lib.storage_servers import Proxy

if __name__ == "__main__":
    front = Proxy(MemoryS3().server_port, Authority(sys.argv[1]).issue("s3"))
    print(f"https://localhost:{front.server_port}", flush=True)
    sys.stdin.read()
