# SPDX-License-Identifier: Apache-2.0
"""Builds and runs other projects with the client library, either installed or included with FetchContent."""

import glob
import json
import os
import re
import shutil
import subprocess
import tempfile
import unittest

from lib import ROOT
from lib.fleet import Fleet
from lib.harness import Server, run
from lib.releases import interface

BUILD = os.environ.get("BUILD_DIRECTORY", os.path.join(ROOT, "build", "release"))
# The headers must work with any C++20 compiler. Try the build's compiler and the machine's GCC.
COMPILERS = [compiler for compiler in ("clang++-22", "g++") if shutil.which(compiler)]


def command(*arguments, **options):
    done = subprocess.run(arguments, capture_output=True, text=True, **options)
    if done.returncode != 0:
        raise AssertionError(
            f"{' '.join(arguments)}: exit {done.returncode}\n{done.stdout[-3000:]}\n{done.stderr[-3000:]}"
        )
    return done.stdout


def code_of(name, language="cpp"):
    with open(os.path.join(ROOT, "docs", "use", name), encoding="utf-8") as page:
        return re.findall(rf"^```{re.escape(language)}\n(.*?)^```$", page.read(), re.MULTILINE | re.DOTALL)


class ExamplesTest(unittest.TestCase):
    """The producer and the consumer of client/examples, built into a directory, against a server."""

    def write_read_and_resume(self, examples):
        server = Server(os.path.join(examples, "data")).start()
        self.addCleanup(server.close)
        position = os.path.join(examples, "position")

        def produce(lines):
            command(
                os.path.join(examples, "producer"),
                server.controller,
                "examples/lines",
                input="".join(line + "\n" for line in lines),
            )

        def consume(seconds="1"):
            return command(
                os.path.join(examples, "consumer"), server.controller, "examples/lines", position, seconds
            ).splitlines()

        first = [f"key{i % 17} {i}" for i in range(5000)]
        produce(first)
        got = consume()
        self.assertEqual(sorted(got), sorted(first))
        for key in range(17):
            mine = [line for line in got if line.startswith(f"key{key} ")]
            self.assertEqual(mine, [line for line in first if line.startswith(f"key{key} ")])
        second = [f"key{i % 17} {i}" for i in range(5000, 5100)]
        produce(second)
        self.assertEqual(sorted(consume()), sorted(second))

        # The consumer exits at once at the end of a sealed stream, however long its timeout is.
        sealed = run("stream", "seal", "examples/lines", controller=server.controller)
        self.assertEqual(sealed.code, 0, sealed)
        self.assertEqual(consume(seconds="100000"), [])
        refused = subprocess.run(
            [os.path.join(examples, "producer"), server.controller, "examples/lines"],
            input="one more\n",
            capture_output=True,
            text=True,
        )
        self.assertEqual(refused.returncode, 1)
        self.assertIn("examples/lines is sealed", refused.stderr)
        self.assertEqual(server.terminate(), 0)


OWN_CALLS = """
#include <google/protobuf/wrappers.pb.h>
#include <grpc/grpc.h>
static const bool ran = [] {
    grpc_init();
    google::protobuf::StringValue one, other;
    one.set_value("own");
    return other.ParseFromString(one.SerializeAsString()) && std::cout << other.value() << std::endl;
}();
"""


class PackageTest(ExamplesTest):
    @classmethod
    def setUpClass(cls):
        cls.directory = tempfile.mkdtemp(prefix="millrace-package-")
        cls.addClassCleanup(shutil.rmtree, cls.directory)
        cls.prefix = os.path.join(cls.directory, "prefix")
        for component in ("client", "testing"):
            command("cmake", "--install", BUILD, "--prefix", cls.prefix, "--component", component)

    def build_examples(self, compiler, project=""):
        build = os.path.join(self.directory, compiler + project)
        command(
            "cmake",
            "-S",
            os.path.join(ROOT, "client", "examples", project),
            "-B",
            build,
            f"-DCMAKE_PREFIX_PATH={self.prefix}",
            env={**os.environ, "CXX": compiler},
        )
        command("cmake", "--build", build)
        return build

    def test_every_header_compiles_alone_and_stays_inside_the_package(self):
        include = os.path.join(self.prefix, "include")
        headers = [
            os.path.relpath(os.path.join(folder, name), include)
            for folder, _, names in os.walk(include)
            for name in names
        ]
        self.assertIn("millrace/client.h", headers)
        for header in headers:
            with open(os.path.join(include, header), encoding="utf-8") as text:
                named = re.findall(r'^#include "(.*)"', text.read(), re.MULTILINE)
            self.assertEqual([name for name in named if name not in headers], [], header)
            # Users of the packages may have only Debian's own GCC.
            for compiler in (*COMPILERS, "/usr/bin/g++"):
                with self.subTest(header=header, compiler=compiler):
                    command(
                        compiler,
                        "-std=c++20",
                        "-Wall",
                        "-Wextra",
                        "-Werror",
                        "-fsyntax-only",
                        f"-I{include}",
                        "-x",
                        "c++",
                        "-include",
                        header,
                        os.devnull,
                    )

    def test_the_program_of_the_last_release_compiles_links_and_runs(self):
        text = interface("client_surface.cc")
        for what, correction in json.loads(interface("corrected.json")).items():
            if what.startswith("client_surface.cc"):
                self.assertEqual(text.count(correction["released"]), 1, what)
                text = text.replace(correction["released"], correction["now"])
        for compiler in COMPILERS:
            with self.subTest(compiler=compiler):
                command(self.link(compiler, text, "-lmillrace_testing"))

    def link(self, compiler, text, *libraries):
        """Builds a program against the installed library, and returns its path."""
        library = os.path.dirname(command("find", self.prefix, "-name", "libmillrace_client.so").strip())
        program = os.path.join(self.directory, "program")
        command(
            compiler,
            "-std=c++20",
            "-Wall",
            "-Wextra",
            "-Werror",
            "-Wno-unused-variable",
            # At its next level, GCC 16 wrongly warns of a nested initializer list behind &&.
            *(["-Wdangling-pointer=1"] if compiler == "g++" else []),
            f"-I{self.prefix}/include",
            "-x",
            "c++",
            "-",
            "-o",
            program,
            f"-L{library}",
            *libraries,
            "-lmillrace_client",
            f"-Wl,-rpath,{library}",
            input=text,
        )
        return program

    def test_the_first_program_of_the_page_runs(self):
        server = Server(os.path.join(self.directory, "hello")).start()
        self.addCleanup(server.close)
        (text,) = code_of("cpp.md", "c++")
        self.assertEqual(
            command(self.link(COMPILERS[0], text.replace("127.0.0.1:9090", server.controller))), "hello\nworld\n"
        )

    def test_a_program_with_another_layout_of_the_standard_library_does_not_link(self):
        text = "#include <millrace/client.h>\nint main() { return !millrace::Client::create({}); }\n"
        for flag in ("-D_GLIBCXX_DEBUG", "-D_GLIBCXX_USE_CXX11_ABI=0"):
            with self.subTest(flag=flag), self.assertRaisesRegex(AssertionError, r"undefined.*Client::create\[abi:"):
                self.link("g++", text, flag)

    def test_the_page_of_unit_tests_runs_without_a_server(self):
        (text,) = code_of("cpp-testing.md", "c++")
        self.assertEqual(command(self.link(COMPILERS[0], text, "-lmillrace_testing")), "before\nduring\n")

    def test_pkg_config_finds_the_library(self):
        (file,) = glob.glob(f"{self.prefix}/**/millrace.pc", recursive=True)
        for variable, name in (("includedir", "millrace/client.h"), ("libdir", "libmillrace_client.so")):
            folder = command("pkg-config", f"--variable={variable}", file).strip()
            self.assertTrue(os.path.exists(os.path.join(folder, name)), folder)

    def test_a_programs_own_libraries_get_none_of_our_calls(self):
        files = glob.glob(f"{self.prefix}/**/*.so.*", recursive=True)
        names = command("nm", "-D", "--format=just-symbols", *files).split()
        self.assertGreater(len(names), 1000)
        self.assertEqual([name for name in names if re.search(r"google|grpc|gpr_|upb_|[Aa]bsl|spdlog|3fmt", name)], [])

    @unittest.skipUnless(os.environ.get("OTHER_LIBRARIES"), "needs a prefix with another protobuf, gRPC and spdlog")
    def test_the_first_program_runs_beside_other_versions(self):
        other = os.environ["OTHER_LIBRARIES"]
        server = Server(os.path.join(self.directory, "beside")).start()
        self.addCleanup(server.close)
        (text,) = code_of("cpp.md", "c++")
        text = text.replace("127.0.0.1:9090", server.controller) + OWN_CALLS
        theirs = [f"-I{other}/include", f"-L{other}/lib", f"-Wl,-rpath,{other}/lib", "-lprotobuf", "-lgrpc", "-lspdlog"]
        ours = command("pkg-config", "--cflags", "--libs", f"{self.prefix}/lib/pkgconfig/millrace.pc").split()
        program = os.path.join(self.directory, "program")
        options = ("-std=c++20", "-DNDEBUG", "-Wl,--copy-dt-needed-entries", f"-Wl,-rpath,{self.prefix}/lib")
        for libraries in (theirs + ours, ours + theirs):
            command("g++", *options, "-o", program, "-x", "c++", "-", *libraries, input=text)
            self.assertEqual(command(program), "own\nhello\nworld\n")

    def test_the_pages_code_compiles(self):
        pieces = code_of("cpp.md") + code_of("transactions.md") + code_of("tables.md") + code_of("state.md")
        self.assertGreaterEqual(len(pieces), 8)
        text = "#include <millrace/client.h>\n#include <cstdio>\n#include <stdexcept>\n#include <string>\n"
        text += "using millrace::ReaderOptions;\n"
        for number, piece in enumerate(pieces):
            text += (
                f"void piece_{number}([[maybe_unused]] millrace::Client& client, "
                f"[[maybe_unused]] const millrace::StreamName& stream) {{\n{piece}}}\n"
            )
        for compiler in COMPILERS:
            with self.subTest(compiler=compiler):
                self.link(compiler, text + "int main() {}\n")

    def test_nothing_but_the_public_names_is_exported(self):
        library = command("find", self.prefix, "-name", "libmillrace_client.so").strip()
        names = [line.split(maxsplit=2)[2] for line in command("nm", "-DC", "--defined-only", library).splitlines()]
        names = [name for name in names if not name.startswith("MILLRACE_")]
        self.assertTrue(any(name.startswith("millrace::Client::create[abi:libstdcxx](") for name in names), names)
        for name in names:
            self.assertRegex(name, r"^millrace::[A-Za-z_]+(::|\(|\[)")
            self.assertNotRegex(name, r"^millrace::(client|wire|rpc|transport)::")

    def test_a_build_of_the_client_alone_defines_all_its_libraries(self):
        # EmbeddingTest would notice a missing one too, but only after minutes.
        options = ("-DMILLRACE_CLIENT_ONLY=ON", "-DCMAKE_CXX_COMPILER=clang++-22")
        with tempfile.TemporaryDirectory() as build:
            command("cmake", "-G", "Ninja", "-S", str(ROOT), "-B", build, *options)
            link = command("ninja", "-C", build, "-t", "commands", "millrace_client_shared")
        self.assertIn("libmillrace_base.a", link)
        self.assertEqual(re.findall(r"-lmillrace_\w+", link), [])

    def test_the_examples_write_and_read_and_resume(self):
        for compiler in COMPILERS:
            with self.subTest(compiler=compiler):
                self.write_read_and_resume(self.build_examples(compiler))

    def test_the_telemetry_project_counts_readings(self):
        server = Server(os.path.join(self.directory, "telemetry")).start()
        self.addCleanup(server.close)
        for number, compiler in enumerate(COMPILERS):
            with self.subTest(compiler=compiler):
                build = self.build_examples(compiler, "telemetry")
                command("ctest", "--test-dir", build, "--output-on-failure")
                fleet = Fleet(self, server.controller, f"{build}/", f"fleet{number}")
                counter = fleet.start("counter")
                fleet.send(10)
                fleet.wait_for_counts()
                fleet.stop(fleet.gateway, counter)


# The project's compiler flags must not reach the library, which would fail to build. The library's flags must not reach
# the project.
EMBEDDING = """
cmake_minimum_required(VERSION 3.24)
project(Embedding LANGUAGES CXX)
enable_testing()
set(CMAKE_CXX_STANDARD 17)
set(CMAKE_CXX_VISIBILITY_PRESET hidden)
set(CMAKE_VISIBILITY_INLINES_HIDDEN ON)
set(CMAKE_EXPORT_COMPILE_COMMANDS ON)
add_compile_options(-Wall -Wextra -Wshadow -Wsign-conversion -Werror)

include(FetchContent)
FetchContent_Declare(Millrace GIT_REPOSITORY ${MILLRACE_REPOSITORY} GIT_TAG main OVERRIDE_FIND_PACKAGE)
add_subdirectory(${MILLRACE_EXAMPLES} examples)
"""


class EmbeddingTest(ExamplesTest):
    def repository(self):
        """Returns a repository with the current state of this tree, including uncommitted changes."""
        repository = os.path.join(self.directory, "millrace.git")
        files = command("git", "-C", str(ROOT), "ls-files", "-z", "--cached", "--others", "--exclude-standard").split(
            "\0"
        )
        git = (
            "git",
            f"--git-dir={repository}",
            f"--work-tree={ROOT}",
            "-c",
            "user.name=test",
            "-c",
            "user.email=test@localhost",
        )
        command("git", "init", "-q", "--bare", "-b", "main", repository)
        command(
            *git,
            "add",
            "-f",
            "--pathspec-from-file=-",
            "--pathspec-file-nul",
            cwd=ROOT,
            input="\0".join(name for name in files if os.path.exists(os.path.join(ROOT, name))),
        )
        command(*git, "commit", "-q", "-m", "now", cwd=ROOT)
        return "file://" + repository

    def test_a_project_that_fetches_the_sources(self):
        """It uses the machine's default compiler, as such a project does."""
        # Always use the same path, so that the compiler cache hits.
        self.directory = os.path.join(BUILD, "tests", "system", "embedding")
        shutil.rmtree(self.directory, ignore_errors=True)
        build = os.path.join(self.directory, "build")
        os.makedirs(build)
        with open(os.path.join(self.directory, "CMakeLists.txt"), "w", encoding="utf-8") as project:
            project.write(EMBEDDING)
        launcher = []
        if shutil.which("ccache"):
            sloppiness = "CCACHE_SLOPPINESS=pch_defines,time_macros,include_file_mtime,include_file_ctime"
            launcher = [f"-DCMAKE_CXX_COMPILER_LAUNCHER=cmake;-E;env;{sloppiness};ccache"]
        command(
            "cmake",
            "-G",
            "Ninja",
            "-S",
            self.directory,
            "-B",
            build,
            *launcher,
            f"-DMILLRACE_REPOSITORY={self.repository()}",
            f"-DMILLRACE_EXAMPLES={ROOT}/client/examples",
        )
        command("cmake", "--build", build)
        self.write_read_and_resume(os.path.join(build, "examples"))

        self.assertIn("Total Tests: 0", command("ctest", "--test-dir", build, "-N"))
        prefix = os.path.join(self.directory, "prefix")
        command("cmake", "--install", build, "--prefix", prefix)
        self.assertFalse(os.path.exists(prefix))
        with open(os.path.join(build, "compile_commands.json"), encoding="utf-8") as commands:
            compiled = {os.path.basename(entry["file"]): entry["command"] for entry in json.load(commands)}
        for flag in ("-O2", "-g1", "-w ", "-fPIC", "-fno-omit-frame-pointer"):
            self.assertNotIn(flag, compiled["producer.cc"])
        self.assertNotIn("cli", " ".join(compiled))


if __name__ == "__main__":
    unittest.main()
