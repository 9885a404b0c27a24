#!/usr/bin/env python3
# SPDX-License-Identifier: Apache-2.0
"""Reads every source file and checks which rooms, libraries and system calls its room may use.

The arrows between rooms come from the USES lines of the CMakeLists.txt files; what is below says who may name what
comes from outside. Each rule is proved to be able to fail by a small tree of its own (class Rules).
"""

import ast
import pathlib
import re
import sys
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
TOP = ("common", "proto", "segmentstore", "controller", "client", "server", "cli", "tests")

# Dependencies that are forbidden even if a CMakeLists.txt declares them: (path prefix, forbidden includes).
FORBIDDEN = [
    ("common/", ("segmentstore/", "controller/", "client/", "server/", "cli/", "tests/", "proto/")),
    ("segmentstore/", ("controller/", "client/", "server/", "cli/", "millrace/")),
    ("segmentstore/cluster/", ("segmentstore/port/", "common/wire/")),
    ("segmentstore/store/", ("segmentstore/port/", "common/wire/")),
    ("controller/", ("segmentstore/", "client/", "server/", "cli/", "millrace/")),
    ("client/", ("segmentstore/", "controller/", "server/", "cli/")),
    ("server/", ("cli/",)),
    ("server/topics/", ("server/groups/", "server/queues/", "server/kafka/", "server/broker/")),
    ("server/groups/", ("server/queues/", "server/kafka/", "server/broker/")),
    ("server/queues/", ("server/kafka/", "server/broker/")),
    ("server/kafka/", ("server/broker/",)),
    (
        "client/include/",
        ("common/runtime", "common/wire", "common/transport", "common/rpc", "proto/", "boost/", "grpcpp/", "google/"),
    ),
]
# Most folders of the controller are one library, so the linker cannot check their order. Each may include earlier ones.
CONTROLLER_ORDER = (
    *("stream", "store", "schemas", "segments", "workflow", "time", "retention", "tables", "scopes", "service"),
    *("scaling", "cluster", "transactions", "bookmarks", "workers", "users", "server", "access", "backup"),
)
# Controllers, segment stores and commands all read the records of a cluster.
EXCEPTIONS = {
    ("common/cluster/records.h", "proto/records/cluster.pb.h"),
    ("common/load/rates.cc", "proto/records/overview.pb.h"),
    # Only programs that use Asio anyway include these headers.
    *((f"client/include/millrace/{name}.h", "boost") for name in ("asio", "asio_race", "asio_waits")),
}

# Headers of libraries and of the kernel: (header pattern, paths that may include it). Tests may include all of them.
OUTSIDE = [
    (r"<(rocksdb)/", ("common/keyvalue/rocksdb/",)),
    (r"<(zookeeper)/", ("common/metadata/zookeeper/",)),
    (r"<(grpc|grpcpp)/", ("common/rpc/grpc/",)),
    (r"<spdlog/", ("common/telemetry/",)),
    (r"<CLI/", ("cli/",)),
    (r"<yaml\.h", ("cli/apply/yaml_text.cc",)),
    (r"<curl/", ("common/http/client/",)),
    (r"<pugixml", ("segmentstore/storage/s3/",)),
    (
        r"<openssl/",
        (
            "client/keyed/state_rows.cc",
            "common/auth/",
            "common/tls/",
            "segmentstore/log/bookie_protocol/",
            "segmentstore/storage/s3/",
            "server/rest/body_form.cc",
        ),
    ),
    (
        r"<(zlib|zstd)",
        ("common/kafka/compression.cc", "common/compression/", "common/http/content_coding", "server/events/"),
    ),
    (r"<(lz4|snappy)", ("common/kafka/compression.cc",)),
    (
        r"<nlohmann/",
        (
            "cli/",
            "server/frontend/",
            "server/rest/",
            "common/auth/",
            "common/http/",
            "common/schema/json.cc",
            "common/telemetry/",
            "segmentstore/storage/s3/",
        ),
    ),
    (r"<boost/locale/", ("common/base/",)),
    (r"<boost/beast/", ("common/http/",)),
    # Buffers and addresses are values; everything else of Asio is a seam's business.
    (
        r"<boost/asio/(?!awaitable|any_io_executor|buffer\b|ip/address\b)",
        (
            "common/runtime/",
            "common/rpc/grpc/socket_stream.cc",
            "common/sim/",
            "client/include/millrace/asio",
            "client/examples/",
        ),
    ),
    (
        r"<(sys/(?!types)|netinet/|arpa/|netdb|fcntl|unistd|poll|liburing|thread\b|pthread)",
        (
            "common/runtime/asio/",
            "common/rpc/grpc/",
            "client/bridge/",
            "client/client.cc",
            "cli/",
            "server/os/",
            # The first needs the process id. The second appends to a file that several processes share.
            "common/keyvalue/rocksdb/directory.cc",
            "common/sim/probes.cc",
            # The host's name, and the identity of a data directory.
            "segmentstore/storage/s3/server_claim.cc",
            # It asks which addresses ZooKeeper's client will accept. That client never runs in a simulation.
            "common/metadata/zookeeper/server_addresses.cc",
            # It shuts that client's socket down.
            "common/metadata/zookeeper/server_socket.cc",
            # On ARM, only the kernel knows whether the processor has CRC instructions.
            "common/base/crc32c.cc",
            # Huge pages need a mapping of their own. They behave like any other memory in a simulation.
            "common/runtime/transfer_buffer.cc",
        ),
    ),
    (
        r"<(fstream|filesystem|random)>",
        (
            "common/runtime/asio/",
            "common/keyvalue/rocksdb/",
            "cli/",
            "server/os/",
            "common/sim/",
            # It lists the process's descriptors, to find the socket of ZooKeeper's client.
            "common/metadata/zookeeper/server_socket.cc",
            # A program reads its profile before it has a client, and so before any runtime exists.
            "client/access/profile.cc",
        ),
    ),
]
# Calls for time, threads and randomness: (pattern, paths that may use it).
CALLS = [
    (
        r"(steady_clock|system_clock|high_resolution_clock)::now|\bclock_gettime\b|\bgettimeofday\b|[^_:]::time\(",
        (
            "common/runtime/asio/",
            "server/os/clocks.cc",
            # These run on the program's own loop.
            "client/include/millrace/asio",
            # gRPC takes its deadlines as wall time.
            "common/rpc/grpc/",
        ),
    ),
    (
        r"\bstd::j?thread\b(?!::id)|\bstd::async\b|\bpthread_create\b",
        ("common/runtime/asio/", "common/rpc/grpc/poller", "client/client.cc", "cli/bench/bench_limits.cc"),
    ),
    (r"\bstd::(random_device|mt19937|default_random_engine)|\bs?rand\(", ("common/runtime/asio/",)),
    (
        r"\b(std::getenv|secure_getenv)\b",
        (
            "cli/",
            "server/os/",
            "common/config/",
            "common/sim/",
            # The service manager names its sockets there.
            "common/runtime/asio/asio_network.cc",
            # It passes OpenSSL's own variable on to libcurl.
            "common/http/client/http_client.cc",
            "segmentstore/storage/s3/aws_settings.cc",
            "client/access/profile.cc",
        ),
    ),
    (
        r"\bf(re)?open\(|\bstd::[io]?fstream\b",
        (
            "common/runtime/asio/",
            "cli/",
            "server/os/",
            "common/base/text_file.cc",
        ),
    ),
    (
        # These block, and read the machine's own files.
        r"\bread_whole_file\(|\bload_text_file\((?![\w.]*[dD]isk)",
        (
            "common/base/",
            "cli/",
            "server/os/",
            "server/security/",
            "segmentstore/storage/s3/",
            "client/access/profile.cc",
        ),
    ),
]
# Separate projects, which use only an installed Millrace.
OTHER_PROJECTS = ("client/examples/", "tests/released/")
WORDS = re.compile(r"\b(TODO|FIXME|XXX|HACK)\b")


def sources(root):
    for top in TOP:
        for path in sorted((root / top).rglob("*")):
            name = path.relative_to(root).as_posix()
            if path.suffix in (".h", ".cc") and path.is_file() and not name.startswith(OTHER_PROJECTS):
                yield name, path.read_text(encoding="utf-8")


def is_test(name):
    """Tests and benchmarks are exempt from the rules for libraries and the kernel."""
    return name.endswith("_test.cc") or "/testing/" in name or "_fixture.h" in name or name.startswith("tests/")


def includers_are_tests(includers):
    return all(is_test(one) or "workload" in one for one in includers)


class Cmake:
    """The libraries that the CMakeLists.txt files declare, by folder, and their dependencies."""

    def __init__(self, root):
        self.uses = {}  # target -> rooms it names
        self.home = {}  # file -> targets that list it
        self.folders = {}  # folder -> libraries made there
        self.lists = {}  # library -> its folder and its sources as listed
        self.made = {}  # folder -> all targets made there
        for path in root.rglob("CMakeLists.txt"):
            folder = path.parent.relative_to(root).as_posix()
            if folder.startswith("build"):
                continue
            text = path.read_text(encoding="utf-8")
            text = re.sub(r"#.*", "", text)
            for name in re.findall(r"\badd_library\(millrace_(\w+)", text):
                self.folders.setdefault(folder, []).append(name)
                for linked in re.findall(rf"\btarget_link_libraries\(millrace_{name} PUBLIC([^)]*)\)", text):
                    self.uses[name] = re.findall(r"\bmillrace_(\w+)", linked)
            for kind, body in re.findall(r"\bmillrace_(library|test|bench)\(([^)]*)\)", text):
                words = body.split()
                name = words[0] if kind == "library" else f"{words[0]}:{kind}"
                lists, current = {}, None
                for word in words[1:]:
                    if word.isupper() and re.match(r"^[A-Z_]+$", word):
                        current = lists.setdefault(word, [])
                    elif current is not None:
                        current.append(word)
                self.uses[name] = lists.get("USES", [])
                self.made.setdefault(folder, []).append(name)
                if kind == "library":
                    self.lists[name] = (folder, lists.get("SOURCES", []))
                    self.folders.setdefault(folder, []).append(name)
                for source in lists.get("SOURCES", []):
                    self.home.setdefault(f"{folder}/{source}", []).append(name)

    def folder_owns(self, name, target):
        """Whether `target` is made in the folder of `name` or above it, so that the header can be its own."""
        return any(name.startswith(folder + "/") for folder, targets in self.made.items() if target in targets)

    def closure(self, target):
        seen, todo = set(), [target]
        while todo:
            one = todo.pop()
            if one not in seen:
                seen.add(one)
                todo += self.uses.get(one, [])
        return seen

    def libraries_of(self, name, includers=(), including=False):
        """Targets that a file belongs to: by being listed, through its .cc, its includers or the folder."""
        if name in self.home:
            return self.home[name]
        if name.endswith(".h") and f"{name[:-2]}.cc" in self.home:
            return self.home[f"{name[:-2]}.cc"]
        near = {t for one in includers for t in self.home.get(one, []) if self.folder_owns(name, t)}
        folder = name.rpartition("/")[0]
        beside = {t for f, ts in self.home.items() if f.rpartition("/")[0] == folder for t in ts if ":" not in t}
        while not beside and folder:
            beside = set(self.folders.get(folder, []))
            folder = folder.rpartition("/")[0]
        # A header without a .cc belongs to the tests, not to the library, if only tests of its folder include it.
        if including and near and all(":" in t for t in near) and includers_are_tests(includers):
            return sorted(near)
        return sorted(near | beside)


def library_problems(cmake):
    for library, (folder, listed) in cmake.lists.items():
        where = f"{folder}/CMakeLists.txt"
        if cmake.folders[folder] != [library]:
            yield f"{where}: {library} shares its folder with another library"
        if listed != sorted(listed):
            yield f"{where}: the sources of {library} are not sorted"


def is_against_order(name, target):
    """Whether a folder of the controller includes one that stands after it."""
    ours, theirs = (CONTROLLER_ORDER.index(path.split("/")[1]) for path in (name, target))
    return theirs > ours


def program_problems(root):
    """Test programs share code only through tests/lib."""
    programs = {path.stem for pattern in ("tests/system/*/*.py", "tests/**/*_test.py") for path in root.glob(pattern)}
    for path in sorted(root.glob("tests/**/*.py")):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            modules = [alias.name for alias in node.names] if isinstance(node, ast.Import) else []
            if isinstance(node, ast.ImportFrom):
                modules = [node.module or ""]
            for module in modules:
                if programs.intersection(module.split(".")):
                    yield f"{path.relative_to(root)}:{node.lineno}: {module} is a test program; share code in tests/lib"


def problems(root):
    yield from program_problems(root)
    cmake = Cmake(root)
    yield from library_problems(cmake)
    names = {name for name, _ in sources(root)}
    includers = {}
    for name, text in sources(root):
        for target in re.findall(r'^\s*#include "([^"]+)"', text, re.M):
            includers.setdefault(target, []).append(name)
    for name, text in sources(root):
        lines = text.split("\n")
        if lines[0] != "// SPDX-License-Identifier: Apache-2.0":
            yield f"{name}:1: the first line is not the SPDX line"
        if name.endswith(".h") and "#pragma once" not in lines:
            yield f"{name}: a header without #pragma once"
        if name.endswith(".cc") and name not in cmake.home and not re.match(r"(cmake|cli/main|tests/fuzz)", name):
            beside = "".join(p.read_text(encoding="utf-8") for p in (root / name).parent.glob("CMakeLists.txt"))
            is_listed_beside = pathlib.PurePath(name).name in beside
            if not is_listed_beside and not any(name.endswith(listed.split("/")[-1]) for listed in cmake.home):
                yield f"{name}: no CMakeLists.txt lists it"
        mine = cmake.libraries_of(name, includers.get(name, ()), including=True)
        reach = set().union(*(cmake.closure(t) for t in mine)) if mine else None
        for number, line in enumerate(lines, 1):
            where = f"{name}:{number}"
            if WORDS.search(line):
                yield f"{where}: unfinished: {line.strip()}"
            included = re.match(r'\s*#include ["<]([^">]+)[">]', line)
            if included:
                target = included.group(1)
                if not is_test(name):
                    for prefix, banned in FORBIDDEN:
                        is_excepted = (name, target) in EXCEPTIONS or (name, target.split("/")[0]) in EXCEPTIONS
                        if name.startswith(prefix) and target.startswith(banned) and not is_excepted:
                            yield f"{where}: {prefix} may not include {target}"
                    if all(path.startswith("controller/") for path in (name, target)) and is_against_order(
                        name, target
                    ):
                        yield f"{where}: {target} stands later in CONTROLLER_ORDER"
                    if re.match(r"tests/", target) and "workload" not in name:
                        yield f"{where}: only tests may include {target}"
                    for pattern, allowed in OUTSIDE:
                        if re.search(pattern, line) and not name.startswith(allowed):
                            yield f"{where}: only {', '.join(allowed)} may name {target}"
                if target in names and reach is not None:
                    theirs = cmake.libraries_of(target, includers.get(target, ()))
                    if theirs and not reach & set(theirs):
                        yield f"{where}: {'/'.join(mine)} includes {target} but does not use {' or '.join(theirs)}"
            elif not is_test(name):
                code = re.sub(r"//.*", "", line)
                for pattern, allowed in CALLS:
                    if re.search(pattern, code) and not name.startswith(allowed):
                        yield f"{where}: only {', '.join(allowed)} may do this: {line.strip()}"


class Tree(unittest.TestCase):
    def test_every_room_knows_only_what_it_may(self):
        found = list(problems(ROOT))
        self.assertEqual(found, [], "\n" + "\n".join(found))


class Rules(unittest.TestCase):
    """Checks that each kind of violation is found in a tree of two rooms."""

    def found(self, text, name="common/b/b.cc", uses=""):
        with tempfile.TemporaryDirectory() as folder:
            root = pathlib.Path(folder)
            files = {
                "common/a/CMakeLists.txt": "millrace_library(a SOURCES a.cc)",
                "common/a/a.h": "// SPDX-License-Identifier: Apache-2.0\n#pragma once\n",
                "common/a/a.cc": '// SPDX-License-Identifier: Apache-2.0\n#include "common/a/a.h"\n',
                "common/b/CMakeLists.txt": f"millrace_library(b SOURCES b.cc {uses})",
                "controller/c/CMakeLists.txt": "millrace_library(c SOURCES c.cc USES a)",
                "controller/c/c.h": "// SPDX-License-Identifier: Apache-2.0\n#pragma once\n",
                name: "// SPDX-License-Identifier: Apache-2.0\n" + text,
            }
            for path, contents in files.items():
                (root / path).parent.mkdir(parents=True, exist_ok=True)
                (root / path).write_text(contents, encoding="utf-8")
            return list(problems(root))

    def test_nothing_is_found_where_nothing_is_wrong(self):
        self.assertEqual(self.found('#include "common/a/a.h"\n', uses="USES a"), [])

    def test_an_arrow_that_was_not_declared(self):
        self.assertIn("does not use a", self.found('#include "common/a/a.h"\n')[0])

    def test_an_arrow_that_nobody_may_have(self):
        self.assertIn("may not include", self.found('#include "controller/c/c.h"\n', uses="USES c")[0])

    def test_the_server_does_not_know_the_command_line(self):
        found = self.found('#include "cli/command.h"\n', name="server/s/s.h")
        self.assertIn("server/s/s.h:2: server/ may not include cli/command.h", found)

    def test_the_store_does_not_know_the_data_port(self):
        for header in ("segmentstore/port/session.h", "common/wire/messages.h"):
            found = self.found(f'#include "{header}"\n', name="segmentstore/store/s.h")
            self.assertIn(f"segmentstore/store/s.h:2: segmentstore/store/ may not include {header}", found)

    def test_groups_and_queues_do_not_know_the_rooms_above_them(self):
        for room, above in (("topics", "groups"), ("groups", "queues"), ("queues", "kafka"), ("kafka", "broker")):
            found = self.found(f'#include "server/{above}/a.h"\n', name=f"server/{room}/s.h")
            self.assertIn(f"server/{room}/s.h:2: server/{room}/ may not include server/{above}/a.h", found)

    def test_a_folder_of_the_controller_that_looks_upwards(self):
        found = self.found('#pragma once\n#include "controller/service/service.h"\n', name="controller/tables/t.h")
        self.assertIn("stands later", found[0])

    def test_sources_out_of_order(self):
        self.assertIn("not sorted", self.found("", uses="a.cc")[0])

    def test_two_libraries_in_one_folder(self):
        self.assertIn("shares its folder", self.found("", uses=")\nmillrace_library(d SOURCES d.cc")[0])

    def test_a_library_outside_of_its_room(self):
        self.assertIn("may name rocksdb/db.h", self.found("#include <rocksdb/db.h>\n")[0])

    def test_the_kernel(self):
        for line in (
            "#include <sys/socket.h>",
            "#include <fcntl.h>",
            "#include <thread>",
            "auto t = std::chrono::steady_clock::now();",
            "std::thread t;",
            "std::mt19937 g;",
            "#include <boost/asio/ip/tcp.hpp>",
            'std::getenv("X");',
        ):
            with self.subTest(line):
                self.assertEqual(len(self.found(line + "\n")), 1)

    def test_a_test_program_that_imports_another(self):
        with tempfile.TemporaryDirectory() as folder:
            root = pathlib.Path(folder)
            programs = root / "tests/system/server"
            programs.mkdir(parents=True)
            (programs / "loop.py").write_text("from lib.kills import loop\nimport a_test\n")
            (programs / "a_test.py").write_text("def late():\n    from loop import main\n")
            places = [problem.partition(": ")[0] for problem in problems(root)]
        self.assertEqual(places, ["tests/system/server/a_test.py:2", "tests/system/server/loop.py:2"])

    def test_unfinished_words(self):
        self.assertIn("unfinished", self.found("// TO" + "DO: later\n")[0])


if __name__ == "__main__":
    sys.exit(unittest.main())
