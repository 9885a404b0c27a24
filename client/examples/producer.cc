// SPDX-License-Identifier: Apache-2.0
//
// producer CONTROLLER|PROFILE SCOPE/STREAM: each line of stdin becomes an event whose key is the line's first word.
// Creates the scope and the stream if they do not exist. Exit code 0 means that every line is durable.
#include <millrace/client.h>

#include <atomic>
#include <cstdint>
#include <iostream>
#include <string>

#include "connect.h"

namespace {

int fail(const std::string& what, const millrace::Error& error) {
    std::cerr << "producer: " << what << ": " << error.to_string() << std::endl;
    return 1;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 3) {
        std::cerr << "usage: producer CONTROLLER|PROFILE SCOPE/STREAM < LINES" << std::endl;
        return 2;
    }
    const auto stream = millrace::StreamName::parse(argv[2]);
    if (!stream) return fail("the stream", stream.error());
    const auto client = connect_to(argv[1]);
    if (!client) return fail("the client", client.error());

    millrace::StreamManager& streams = (*client)->streams();
    // Only administrators may create scopes. Other users work in one that exists.
    const auto scope = streams.create_scope(stream->scope);
    if (!scope && !scope.error().is(millrace::ErrorCode::kPermissionDenied))
        return fail("making the scope", scope.error());
    if (const auto made = streams.create_stream(*stream, {.min_segments = 4}); !made) {
        return fail("making the stream", made.error());
    }

    // This counter must outlive the writer, whose callbacks increment it.
    std::atomic<std::uint64_t> lost{0};
    auto writer = (*client)->create_writer(*stream, {.memory_bytes = 16 * 1024 * 1024});
    if (!writer) return fail("the writer", writer.error());
    std::uint64_t lines = 0;
    for (std::string line; std::getline(std::cin, line); ++lines) {
        // Blocks only while 16 MiB are unacknowledged. Events with the same key are stored in the order of these calls.
        const auto taken =
            (*writer)->write(line.substr(0, line.find(' ')), line, [&lost](const millrace::Result<void>& stored) {
                if (!stored) ++lost;
            });
        if (!taken) return fail("writing line " + std::to_string(lines + 1), taken.error());
    }
    // If close() succeeds, every event is acknowledged. Otherwise its error gives the reason.
    if (const auto closed = (*writer)->close(); !closed) return fail("the last lines", closed.error());
    std::cerr << "producer: " << lines << " events are durable, " << lost << " are lost" << std::endl;
    return lost == 0 ? 0 : 1;
}
