// SPDX-License-Identifier: Apache-2.0
#include "cli/input/wire_capture.h"

#include <memory>
#include <string>
#include <vector>

#include "cli/input/wire_stream.h"
#include "server/os/files.h"
#include "server/os/output.h"

namespace millrace::cli {
namespace {

constexpr std::size_t kWireReadBytes = 256 * 1024;
constexpr std::size_t kWirePrintBytes = 64 * 1024;

// Buffers output lines.
class WireLines {
public:
    Result<void> add(std::string_view line) {
        text_.append(line).append(1, '\n');
        return text_.size() < kWirePrintBytes ? ok() : flush();
    }
    Result<void> flush() {
        const Result<void> written = write_all(kStandardOutput, text_);
        text_.clear();
        return written;
    }

private:
    std::string text_;
};

// Flushes the output before waiting for more input.
Result<void> check_all(int descriptor, bool from_hex, WireStream& stream, WireLines& lines) {
    std::vector<char> buffer(kWireReadBytes);
    HexText hex;
    ByteBuffer bytes;
    while (true) {
        MR_TRY_VOID(lines.flush());
        MR_TRY(const std::size_t got, read_some(descriptor, buffer.data(), buffer.size()));
        if (got == 0) break;
        const std::string_view text{buffer.data(), got};
        if (!from_hex) {
            MR_TRY_VOID(stream.feed(as_bytes(text)));
            continue;
        }
        bytes.clear();
        const Result<void> digits = hex.feed(text, bytes);
        MR_TRY_VOID(stream.feed(bytes));
        MR_TRY_VOID(digits);
    }
    if (from_hex) MR_TRY_VOID(hex.finish());
    return stream.finish();
}

}  // namespace

int wire_check(const CommandLine& line, const WireCheckArguments& arguments) {
    Descriptor input{kStandardInput, false};
    if (arguments.file != "-") {
        auto opened = open_for_reading(arguments.file);
        if (!opened) return fail(line, opened.error());
        input = std::move(*opened);
    }
    const WireSide side = arguments.direction == "client"   ? WireSide::kClient
                          : arguments.direction == "server" ? WireSide::kServer
                                                            : WireSide::kEither;
    WireLines lines;
    WireStream stream{side, [&lines](std::string_view text) { return lines.add(text); }};
    Result<void> done = check_all(input.number(), arguments.from_hex, stream, lines);
    // Print the intact part even after damage.
    Result<void> shown = lines.add(stream.summary());
    if (shown) shown = lines.flush();
    if (done && !shown) done = std::move(shown);
    if (done) return kDone;
    if (done.error().is(ErrorCode::kClosed)) return kFailed;  // nobody reads our output any more
    const std::string name = arguments.file == "-" ? "the input" : "'" + arguments.file + "'";
    const bool damaged = done.error().is(ErrorCode::kCorrupt);
    return fail(line,
                damaged ? Error{ErrorCode::kCorrupt, name + " is damaged at " + done.error().detail()} : done.error());
}

}  // namespace millrace::cli
