// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that remembers the records and epochs of streams with many segments.
#include <algorithm>

#include "controller/store/stream_store.h"

namespace millrace::controller::store {

namespace {

// Parsing fewer segments than this takes no longer than the rest of a call.
constexpr int kLargeStreamSegments = 100;
// With the most segments, a record takes about 1 MiB of memory and an epoch 240 KB.
constexpr std::size_t kLargeStreamsMax = 4;
constexpr std::size_t kLargeEpochsMax = 16;

}  // namespace

Task<Result<std::shared_ptr<const StoredStream>>> StreamStore::load_shared(StreamName name) {
    MR_CO_TRY(metadata::Node node, co_await stream_node(name));
    const auto known = std::ranges::find_if(large_streams_, [&node](const ParsedStream& one) {
        return one.stream->created == node.stat.created && one.stream->version == node.stat.version &&
               one.bytes == node.value;
    });
    if (known != large_streams_.end()) {
        large_streams_.splice(large_streams_.begin(), large_streams_, known);
        co_return known->stream;
    }
    MR_CO_TRY(StoredStream parsed, to_stream(name, node));
    auto stream = std::make_shared<const StoredStream>(std::move(parsed));
    const records::EpochRecord& current = stream->record.current();
    if (current.segments_size() + current.sealed_size() >= kLargeStreamSegments) {
        large_streams_.push_front({std::move(node.value), stream});
        if (large_streams_.size() > kLargeStreamsMax) large_streams_.pop_back();
    }
    co_return stream;
}

Task<Result<std::shared_ptr<const stream::Epoch>>> StreamStore::shared_epoch(StreamName name,
                                                                             std::shared_ptr<const StoredStream> stream,
                                                                             std::int32_t number) {
    const EpochKey key{stream->record.nonce(), number};
    const auto known = std::ranges::find_if(large_epochs_, [&key](const auto& one) { return one.first == key; });
    // A caller with an older record must not see an epoch that its record lacks.
    if (known != large_epochs_.end() && std::cmp_less_equal(number, stream->record.current().epoch())) {
        large_epochs_.splice(large_epochs_.begin(), large_epochs_, known);
        co_return known->second;
    }
    MR_CO_TRY(stream::Epoch built, co_await epoch(name, stream, number));
    auto shared = std::make_shared<const stream::Epoch>(std::move(built));
    if (std::ssize(shared->segments) >= kLargeStreamSegments) {
        large_epochs_.emplace_front(key, shared);
        if (large_epochs_.size() > kLargeEpochsMax) large_epochs_.pop_back();
    }
    co_return shared;
}

}  // namespace millrace::controller::store
