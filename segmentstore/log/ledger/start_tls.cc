// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/start_tls.h"

#include <array>
#include <string>
#include <utility>

#include "common/base/binary.h"
#include "segmentstore/log/bookie_protocol/fields.h"
#include "segmentstore/log/bookie_protocol/messages.h"

namespace millrace::ledger {
namespace {

// The frame's length; a header with version 3, operation 9 and transaction 1; and the empty field 106.
constexpr std::string_view kStartTlsFrame{"\x00\x00\x00\x0b\x0a\x06\x08\x03\x10\x09\x18\x01\xd2\x06\x00", 15};
constexpr std::uint32_t kStartTlsReplyBytesMax = 256;
constexpr std::uint32_t kStatusField = 2;

// Reads no byte too many, because the handshake follows.
Task<Result<ByteBuffer>> read_exactly(ByteStream& stream, std::size_t size) {
    ByteBuffer bytes;
    bytes.resize(size);
    for (std::size_t filled = 0; filled < size;) {
        MR_CO_TRY(const std::size_t count, co_await stream.read_some(bytes.mutable_view().subspan(filled)));
        if (count == 0) co_return Error{ErrorCode::kUnavailable, "the bookie closed the connection"};
        filled += count;
    }
    co_return bytes;
}

Task<Result<void>> ask_for_tls(ByteStream& stream) {
    const std::array<ByteView, 1> request{as_bytes(kStartTlsFrame)};
    MR_CO_TRY_VOID(co_await stream.write(request));
    MR_CO_TRY(const ByteBuffer length, co_await read_exactly(stream, bookkeeper::kFrameLengthBytes));
    const std::uint32_t size = BigEndianReader{length.view()}.u32();
    const Error strange{ErrorCode::kUnavailable, "the reply is not one of BookKeeper's protocol"};
    if (size > kStartTlsReplyBytesMax) co_return strange;
    MR_CO_TRY(const ByteBuffer reply, co_await read_exactly(stream, size));
    std::optional<bookkeeper::Status> status;
    bookkeeper::FieldReader in{reply.view()};
    while (in.next()) {
        if (in.field() == kStatusField) status = static_cast<bookkeeper::Status>(in.number());
    }
    if (in.failed() || !status) co_return strange;
    if (*status == bookkeeper::Status::kOk) co_return ok();
    co_return Error{ErrorCode::kUnavailable, "the bookie answers " + to_string(*status) +
                                                 ". Set tlsProviderFactoryClass there, or turn bookkeeper-tls off"};
}

class StartTlsNetwork final : public Network {
public:
    explicit StartTlsNetwork(Runtime runtime) : runtime_{runtime} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return runtime_.network.resolve(std::move(host), deadline);
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint) override {
        co_return Error{ErrorCode::kUnsupported, "only clients of a bookie send START_TLS"};
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        MR_CO_TRY(std::unique_ptr<ByteStream> stream, co_await runtime_.network.connect(endpoint, deadline));
        const Clock::TimerId limit =
            runtime_.clock.schedule(deadline.when(), runtime_.executor, [open = stream.get()] { open->close(); });
        const Result<void> agreed = co_await ask_for_tls(*stream);
        runtime_.clock.cancel(limit);
        if (agreed) co_return std::move(stream);
        co_return Error{ErrorCode::kUnavailable,
                        "cannot start TLS with " + endpoint.to_string() + ": " +
                            (deadline.passed(runtime_.clock) ? "no answer in time" : agreed.error().detail())};
    }

private:
    const Runtime runtime_;
};

}  // namespace

std::unique_ptr<Network> make_start_tls_network(Runtime runtime) { return std::make_unique<StartTlsNetwork>(runtime); }

}  // namespace millrace::ledger
