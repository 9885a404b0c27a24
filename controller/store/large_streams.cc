// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that remembers the records and epochs of streams with many segments.
#include <utility>

#include "controller/store/stream_store.h"

namespace millrace::controller::store {

namespace {

// Parsing fewer segments than this takes no longer than the rest of a call.
constexpr int kLargeStreamSegments = 100;

}  // namespace

Task<Result<std::shared_ptr<const StoredStream>>> StreamStore::load_shared(StreamName name) {
    MR_CO_TRY(metadata::Node node, co_await stream_node(name));
    const std::pair key{node.stat.created, node.stat.version};
    const ParsedStream* const known = large_streams_.find(key);
    if (known != nullptr && known->bytes == node.value) co_return known->stream;
    MR_CO_TRY(StoredStream parsed, to_stream(name, node));
    auto stream = std::make_shared<const StoredStream>(std::move(parsed));
    const records::EpochRecord& current = stream->record.current();
    if (current.segments_size() + current.sealed_size() >= kLargeStreamSegments) {
        large_streams_.put(key, {std::move(node.value), stream});
    }
    co_return stream;
}

Task<Result<std::shared_ptr<const stream::Epoch>>> StreamStore::shared_epoch(StreamName name,
                                                                             std::shared_ptr<const StoredStream> stream,
                                                                             std::int32_t number) {
    const EpochKey key{stream->record.nonce(), number};
    // A caller with an older record must not see an epoch that its record lacks.
    if (std::cmp_less_equal(number, stream->record.current().epoch())) {
        if (const auto* const known = large_epochs_.find(key)) co_return *known;
    }
    MR_CO_TRY(stream::Epoch built, co_await epoch(name, stream, number));
    auto shared = std::make_shared<const stream::Epoch>(std::move(built));
    if (std::ssize(shared->segments) >= kLargeStreamSegments) large_epochs_.put(key, shared);
    co_return shared;
}

}  // namespace millrace::controller::store
