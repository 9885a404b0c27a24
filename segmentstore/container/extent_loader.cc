// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/extent_loader.h"

#include <utility>

#include "segmentstore/tiering/extent_codec.h"
#include "segmentstore/tiering/object_writer.h"

namespace millrace::container {

namespace {

constexpr std::size_t kCopiedBelow = 16 * 1024;
constexpr std::chrono::microseconds kPunctualWithin{200};
constexpr int kLatenessPerCheck = 4;
// A replay is paced by the time of its checksums. An expansion takes about this many times as long.
constexpr int kChecksPerExpansion = 8;

}  // namespace

Task<Result<Bytes>> ExtentLoader::load(TieredExtent extent) {
    if (storage_ == nullptr) co_return Error{ErrorCode::kUnavailable, "there is no long-term storage"};
    if (Bytes kept = cache_.find_read(key_of(extent)); !kept.empty()) co_return kept;
    const auto [place, is_new] = loads_.try_emplace(key_of(extent), std::make_shared<Load>());
    const std::shared_ptr<Load> load = place->second;
    if (!is_new) {
        while (!load->result) co_await load->done.wait();
        co_return *load->result;
    }
    load->result = co_await tiering::read_extent(*storage_, container_, extent, &cache_.pace().expansion());
    if (*load->result) {
        Bytes& body = load->result->value();
        // A small slice would pin the whole disk buffer, and the cache does not count that memory.
        if (body.size() < kCopiedBelow) body = Bytes::copy_of(body.view());
        cache_.keep_read(key_of(extent), body);
    }
    loads_.erase(key_of(extent));
    load->done.notify_all();
    co_return *load->result;
}

Task<std::vector<Bytes>> ExtentLoader::load_together(std::vector<TieredExtent> extents, Clock& clock) {
    std::vector<Bytes> bodies(extents.size());
    const TieredExtent& first = extents.front();
    if (storage_ == nullptr || (extents.size() == 1 && has(first))) {
        if (Result<Bytes> body = co_await load(first)) bodies.front() = std::move(*body);
        co_return bodies;
    }
    const storage::ObjectName object{container_, first.object.epoch, first.object.sequence};
    Result<Bytes> all = co_await storage_->read(object, first.position, extents.back().stored_end() - first.position);
    std::size_t length = 0;
    std::size_t expanded = 0;
    for (const TieredExtent& extent : extents) {
        length += extent.length;
        if (extent.is_compressed()) expanded += extent.length;
    }
    const MonotonicTime arrived = clock.now();
    const auto check_all = [&] {
        for (std::size_t i = 0; all && i < extents.size(); ++i) {
            const std::size_t begin = extents[i].position - first.position;
            if (begin + extents[i].stored_length() > all->size()) break;
            const Bytes body = tiering::expand_extent(extents[i], all->slice(begin, extents[i].stored_length()));
            const bool pins_more = !extents[i].is_compressed() && (extents.size() > 1 || body.size() < kCopiedBelow);
            bodies[i] = pins_more && !body.empty() ? Bytes::copy_of(body.view()) : body;
        }
        return true;
    };
    (void)co_await cache_.pace().expansion().run(expanded, check_all);
    // The reader of one segment asks for too little at a time to crowd anybody out.
    if (cache_.replay_room().tracks > 1) {
        all = Bytes{};  // only the copies are counted in the room
        const MonotonicTime now = clock.now();
        const MonotonicTime turn =
            cache_.pace().book_replay(now, length, (now - arrived) / (expanded > 0 ? kChecksPerExpansion : 1));
        if (turn <= now) co_return bodies;
        co_await sleep_until(clock, turn);
        // Work that queues in the loop, or a lack of cores, makes a turn late. The later turns then lie further apart.
        const MonotonicTime woken = clock.now();
        if (woken > turn + kPunctualWithin)
            cache_.pace().book_replay(woken, length, (woken - turn) / kLatenessPerCheck);
    }
    co_return bodies;
}

}  // namespace millrace::container
