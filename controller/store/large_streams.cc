// SPDX-License-Identifier: Apache-2.0
//
// The part of StreamStore that remembers the records of streams with many segments.
#include <utility>

#include "controller/store/paths.h"
#include "controller/store/stream_store.h"

namespace millrace::controller::store {

namespace {

// Parsing fewer segments than this takes no longer than the rest of a call.
constexpr int kLargeStreamSegments = 100;

}  // namespace

Task<Result<std::shared_ptr<const StoredStream>>> StreamStore::load_shared(StreamName name) {
    if (const ParsedStream* const found = large_streams_.find(name)) {
        const ParsedStream known = *found;
        MR_CO_TRY(const auto now, co_await metadata_.stat(stream_path(name).node, metadata::Freshness::kLatest));
        if (now && now->changed == known.changed) co_return known.stream;
        large_streams_.erase(name);
    }
    MR_CO_TRY(const metadata::Node node, co_await stream_node(name));
    // Many calls may have fetched the record at once.
    if (const ParsedStream* const known = large_streams_.find(name); known && known->changed == node.stat.changed)
        co_return known->stream;
    MR_CO_TRY(StoredStream parsed, to_stream(name, node));
    auto stream = std::make_shared<const StoredStream>(std::move(parsed));
    const records::StreamRecord& record = stream->record;
    const int segments = record.current().segments_size() + record.current().sealed_size() +
                         record.scale().created_size() + record.head().segments_size();
    if (segments >= kLargeStreamSegments)
        large_streams_.put(name, {node.stat.changed, stream}, static_cast<std::size_t>(segments));
    co_return stream;
}

}  // namespace millrace::controller::store
