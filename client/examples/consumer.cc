// SPDX-License-Identifier: Apache-2.0
//
// consumer CONTROLLER|PROFILE SCOPE/STREAM POSITION_FILE [SECONDS]: prints events, starting at the position saved in
// the file, or else at the head. It stops at the end of a sealed stream, or when no event has arrived for SECONDS
// (default 2). It saves the position after printing, so a consumer that is killed in between repeats some events but
// skips none.
#include <millrace/client.h>

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <fstream>
#include <iostream>
#include <string>

#include "connect.h"

namespace {

int fail(const std::string& what, const millrace::Error& error) {
    std::cerr << "consumer: " << what << ": " << error.to_string() << std::endl;
    return 1;
}

// The old file stays intact until the new one is complete.
bool save(const std::string& path, const millrace::Position& position) {
    std::cout.flush();
    std::ofstream file{path + ".new"};
    file << position.to_string() << '\n';
    file.close();
    return std::cout && file && std::rename((path + ".new").c_str(), path.c_str()) == 0;
}

}  // namespace

int main(int argc, char** argv) {
    if (argc != 4 && argc != 5) {
        std::cerr << "usage: consumer CONTROLLER|PROFILE SCOPE/STREAM POSITION_FILE [SECONDS]" << std::endl;
        return 2;
    }
    const std::string position_file = argv[3];
    const std::chrono::seconds max_wait{argc == 5 ? std::atoi(argv[4]) : 2};
    const auto stream = millrace::StreamName::parse(argv[2]);
    if (!stream) return fail("the stream", stream.error());
    const auto client = connect_to(argv[1]);
    if (!client) return fail("the client", client.error());

    millrace::ReaderOptions options;
    if (std::string saved; std::getline(std::ifstream{position_file}, saved)) {
        auto position = millrace::Position::parse(saved);
        if (!position) return fail(position_file, position.error());
        options.position = std::move(*position);
    }
    auto reader = (*client)->create_reader(*stream, options);
    if (!reader) return fail("the reader", reader.error());

    using Outcome = millrace::EventReader::Outcome;
    constexpr std::uint64_t kSaveEvery = 1000;
    std::uint64_t events = 0;
    for (;;) {
        const auto next = (*reader)->next(max_wait);
        if (!next && next.error().is(millrace::ErrorCode::kTruncated)) {
            std::cerr << "consumer: " << next.error().detail() << "; continuing after the gap" << std::endl;
            continue;
        }
        if (!next) return fail("reading", next.error());
        if (next->outcome != Outcome::kEvent) break;  // the end of the stream, or a timeout
        const auto payload = millrace::as_text(next->event.payload);
        std::cout << payload << '\n';
        if (++events % kSaveEvery == 0 && !save(position_file, (*reader)->position())) break;
    }
    if (!save(position_file, (*reader)->position())) {
        std::cerr << "consumer: cannot write to stdout or to " << position_file << std::endl;
        return 1;
    }
    std::cerr << "consumer: " << events << " events" << std::endl;
    return 0;
}
