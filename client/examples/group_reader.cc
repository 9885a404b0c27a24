// SPDX-License-Identifier: Apache-2.0
//
// group_reader CONTROLLER|PROFILE SCOPE/STREAM GROUP: prints this process's share of a stream until the stream is
// sealed and the group has read all of it. Start several; if you kill one, the others take over its segments.
#include <millrace/client.h>

#include <chrono>
#include <iostream>

#include "connect.h"

namespace {

millrace::Result<void> flush_output() {
    if (std::cout.flush()) return millrace::ok();
    return millrace::Error{millrace::ErrorCode::kIo, "cannot write to stdout"};
}

millrace::Result<void> print_share(const char* controller, const char* stream_name, const char* group_name) {
    MR_TRY(const auto stream, millrace::StreamName::parse(stream_name));
    MR_TRY(const auto client, connect_to(controller));
    const millrace::GroupName group{stream.scope, group_name};
    MR_TRY_VOID(client->groups().create(group, {.streams = {{stream}}}));
    // The reader flushes before it stores a position, so a crash repeats events but never skips one.
    MR_TRY(const auto reader, client->groups().join(group, {.flush = flush_output}));

    using Outcome = millrace::GroupReader::Outcome;
    while (true) {
        const auto next = reader->next(std::chrono::seconds{10});
        if (!next) {
            if (!next.error().is(millrace::ErrorCode::kTruncated)) return next.error();
            std::cerr << "group_reader: " << next.error().detail() << std::endl;
        } else if (next->outcome == Outcome::kEvent) {
            std::cout << millrace::as_text(next->event.payload) << '\n';
        } else if (next->outcome == Outcome::kEndOfStream) {
            return reader->close();
        }
    }
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 4) {
        std::cerr << "usage: group_reader CONTROLLER|PROFILE SCOPE/STREAM GROUP" << std::endl;
        return 2;
    }
    const auto done = print_share(argv[1], argv[2], argv[3]);
    if (!done) std::cerr << "group_reader: " << done.error().to_string() << std::endl;
    return done ? 0 : 1;
}
