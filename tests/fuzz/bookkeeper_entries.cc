// SPDX-License-Identifier: Apache-2.0
//
// Every accepted input must survive a round trip through the encoder and decoder.
#include <string>
#include <utility>

#include "common/base/crc32c.h"
#include "segmentstore/log/bookie/ledger_state.h"
#include "segmentstore/log/bookie/queries.h"
#include "segmentstore/log/bookie_protocol/entry.h"
#include "segmentstore/log/bookie_protocol/ledger_metadata.h"
#include "segmentstore/log/bookie_protocol/ledger_paths.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/bookie_protocol/service_info.h"
#include "segmentstore/log/ledger/ledger_header.h"
#include "tests/fuzz/entries.h"
#include "tests/fuzz/input.h"

namespace millrace::fuzz {
namespace {

using namespace bookkeeper;

template <class Message>
Bytes frame_of(const Message& message) {
    ByteBuffer frame = encode_head(message, message.body.size());
    frame.append(message.body);
    return own_copy(frame.view().subspan(kFrameLengthBytes));
}

void entry(ByteView input) {
    const auto decoded = decode_entry(own_copy(input));
    if (!decoded) return check_refusal(decoded.error());
    ByteBuffer again;
    for (const Bytes& piece : encode_entry(*decoded)) again.append(piece);
    MR_CHECK(Bytes{std::move(again)} == own_copy(input));
}

void query(const Request& request, ByteView frame) {
    const auto decoded = bookie::decode_query(request, frame);
    MR_CHECK(decoded.ok() || decoded.error().is(ErrorCode::kBadRequest));
    if (!decoded || !*decoded) return;
    const Bytes answer = bookie::encode_answer(**decoded, Status::kIo);
    const auto response = decode_response(answer.slice(kFrameLengthBytes));
    MR_CHECK(response.ok() && response->operation == request.operation &&
             response->transaction == request.transaction && response->status == Status::kIo);
}

}  // namespace

void bookie_messages(ByteView input) {
    const Bytes frame = own_copy(input);
    if (const auto request = decode_request(frame)) {
        const auto again = decode_request(frame_of(*request));
        MR_CHECK(again.ok() && *again == *request);
        query(*request, frame);
    } else {
        MR_CHECK(request.error().is(ErrorCode::kBadRequest));
    }
    if (const auto response = decode_response(frame)) {
        const auto again = decode_response(frame_of(*response));
        MR_CHECK(again.ok() && *again == *response);
        entry(response->body);
    } else {
        MR_CHECK(response.error().is(ErrorCode::kBadRequest));
    }
    entry(input);
    if (input.size() < kEntryHeaderBytes) return;
    constexpr std::size_t kDigest = kEntryHeaderBytes - 4;
    ByteBuffer fitting = own_buffer(input);
    const std::uint32_t digest = crc32c(input.subspan(kEntryHeaderBytes), crc32c(input.first(kDigest)));
    overwrite(fitting, kDigest, __builtin_bswap32(digest));
    MR_CHECK(decode_entry(Bytes{fitting}).ok());
    entry(fitting);
}

void ledger_header(ByteView input) {
    const Bytes payload = own_copy(input);
    const auto header = ledger::decode_header(payload);
    if (!header) return check_refusal(header.error());
    MR_CHECK(ledger::encode_header(*header) == payload);
}

void ledger_state(ByteView input) {
    const Bytes anchor = own_copy(input);
    const auto state = bookie::decode_state(anchor);
    if (!state) return check_refusal(state.error());
    MR_CHECK(bookie::encode_state(*state) == anchor);
}

void bookkeeper_nodes(ByteView input) {
    const std::string value{as_text(input)};
    if (const auto metadata = decode_metadata(value)) {
        const auto again = decode_metadata(encode_metadata(*metadata));
        MR_CHECK(again.ok() && *again == *metadata);
    } else {
        check_refusal(metadata.error());
    }
    if (const auto address = bookie_address("bookie", value)) {
        MR_CHECK(*bookie_address("bookie", encode_service_info(*address)) == *address);
    } else {
        check_refusal(address.error());
    }
    if (const auto layout = parse_layout(value); !layout) check_refusal(layout.error());
}

}  // namespace millrace::fuzz
