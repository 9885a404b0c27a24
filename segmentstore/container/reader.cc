// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/container/reader.h"

#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "common/runtime/rare.h"
#include "segmentstore/container/read_ahead.h"
#include "segmentstore/state/entry.h"
#include "segmentstore/state/index_page.h"
#include "segmentstore/state/merges.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/object_format.h"

namespace millrace::container {

namespace {

// One reply reads at most this many entries or extents; the reader asks again for more.
constexpr std::size_t kMaxLoadsPerRead = 16;
// Some clients expect a record that was appended in one piece to arrive in one reply. Requests up to this size are
// therefore answered in full.
constexpr std::size_t kReadWhole = 256 * 1024;
// For larger requests, a slice of one extent is enough for a reply if it has at least this size. The next reply then
// needs no copy either.
constexpr std::size_t kUncopiedReply = 64 * 1024;
// A shorter read only looks at one place, for example to check a position.
constexpr std::size_t kReplayBytesMin = 1024;

ReadOutcome read_status(ReadStatus status) {
    ReadOutcome outcome;
    outcome.status = status;
    return outcome;
}

// Sets whether data that ends at `end` reaches the end of the segment.
void set_end(const Segment::Committed& committed, std::int64_t end, ReadOutcome& outcome) {
    outcome.at_tail = end == committed.length && !committed.sealed;
    outcome.end_of_segment = end == committed.length && committed.sealed;
}

ReadOutcome read_data(const Segment::Committed& committed, std::int64_t offset, Bytes data) {
    ReadOutcome outcome;
    outcome.status = ReadStatus::kData;
    set_end(committed, offset + static_cast<std::int64_t>(data.size()), outcome);
    outcome.data = std::move(data);
    return outcome;
}

}  // namespace

// A reply that is assembled from several sources.
struct Reader::Reply {
    Reply(std::int64_t begin, std::size_t length_max) : offset{begin}, length{length_max} {}

    const std::int64_t offset;
    const std::size_t length;  // the maximum length of the reply
    ByteBuffer bytes;
    Bytes uncopied;  // a slice of one extent, used instead of `bytes`

    std::int64_t end() const { return offset + static_cast<std::int64_t>(bytes.size()); }
    std::size_t left(const Segment& segment) const {
        return std::min(length - bytes.size(), static_cast<std::size_t>(segment.committed.length - end()));
    }
    void add(const Segment& segment, ByteView more) {
        if (bytes.capacity() == 0) bytes.reserve(left(segment));
        bytes.append(more);
    }
    // Adds the part of `piece` that continues the reply. `piece` starts at segment offset `begin`.
    void add_from(const Segment& segment, std::int64_t begin, const Bytes& piece) {
        if (begin + static_cast<std::int64_t>(piece.size()) <= end() || bytes.size() == length) return;
        const auto skip = static_cast<std::size_t>(end() - begin);
        add(segment, piece.view().subspan(skip, std::min(piece.size() - skip, length - bytes.size())));
    }
    // Replies with a slice of the extent, unless the slice is too short or would pin much more memory than its size.
    void use_uncopied(const Segment& segment, const TieredExtent& extent, const Bytes& body) {
        if (bytes.size() > 0) return;
        const auto skip = static_cast<std::size_t>(offset - extent.offset);
        const std::size_t wanted = left(segment);
        const std::size_t size = std::min(body.size() - skip, wanted);
        const std::size_t enough = wanted <= kReadWhole ? wanted : kUncopiedReply;
        if (size >= enough && size >= extent.length / 2) uncopied = body.slice(skip, size);
    }
};

Reader::Reader(Executor executor, ContainerId container, const Sources& sources, Settlement& settlement,
               ContainerMetrics& metrics, Gate& gate)
    : executor_{std::move(executor)},
      container_{container},
      sources_{sources},
      settlement_{settlement},
      metrics_{metrics},
      gate_{gate},
      extent_loader_{container, sources.cache, sources.storage},
      read_ahead_{std::make_unique<ReadAhead>(executor_, sources.clock, sources.cache, extent_loader_, gate)} {}

Reader::~Reader() = default;

ReadCursor Reader::at(std::shared_ptr<Segment> segment, std::int64_t offset) {
    ReadCursor cursor;
    cursor.segment_ = std::move(segment);
    cursor.offset_ = offset;
    return cursor;
}

ReadCursor Reader::open(std::string_view name, std::int64_t offset) const {
    ReadCursor cursor = at(sources_.table.find(name), offset);
    cursor.needs_recall_ = !cursor.found() && sources_.table.may_be_shelved(name);
    return cursor;
}

ReadOutcome Reader::no_segment() const {
    ReadOutcome outcome = read_status(ReadStatus::kNoSuchSegment);
    outcome.depends_on = settlement_.fact(Lsn{});
    return outcome;
}

ReadOutcome Reader::lost(std::int64_t resumes_at) {
    ReadOutcome outcome = read_status(ReadStatus::kFailed);
    outcome.resumes_at = resumes_at;
    outcome.error =
        Error{ErrorCode::kCorrupt, "data is lost, and an operator has accepted that. The segment goes on at offset " +
                                       std::to_string(resumes_at) +
                                       ". Move this reader there or to a later time. For a mirror, truncate the source "
                                       "behind the loss, and copy it anew"};
    return outcome;
}

std::size_t Reader::before_loss(const ReadCursor& cursor, std::size_t length) const {
    const Loss* const loss = sources_.table.damage().losses(cursor.segment_->key).next(cursor.offset_);
    if (loss == nullptr) return length;
    return std::min(length,
                    static_cast<std::size_t>(std::max<std::int64_t>(loss->from.stored.number() - cursor.offset_, 0)));
}

std::optional<ReadOutcome> Reader::overtaken(const ReadCursor& cursor) const {
    if (closed_) return read_status(ReadStatus::kStopped);
    const Segment::Committed& committed = cursor.segment_->committed;
    if (committed.deleted) return no_segment();
    if (cursor.offset_ >= committed.start_offset) return std::nullopt;
    ReadOutcome outcome = read_status(ReadStatus::kTruncated);
    outcome.start_offset = committed.start_offset;
    return outcome;
}

ReadOutcome Reader::read_now(ReadCursor& cursor, std::size_t length) {
    if (closed_) return read_status(ReadStatus::kStopped);
    if (cursor.needs_recall_) {
        ReadOutcome failed = read_status(ReadStatus::kFailed);
        failed.error = Error{ErrorCode::kUnavailable, "the segment has not come back from long-term storage"};
        return failed;
    }
    if (!cursor.segment_) return no_segment();
    if (cursor.offset_ < 0) return read_status(ReadStatus::kIllegalOffset);
    const Segment& segment = *cursor.segment_;
    const Segment::Committed& committed = segment.committed;
    if (committed.deleted || cursor.offset_ < committed.start_offset) return *overtaken(cursor);
    if (cursor.offset_ < committed.length) {
        const std::int64_t kept = sources_.table.damage().losses(segment.key).first_kept(cursor.offset_);
        if (kept > cursor.offset_) return lost(kept);
        Bytes data = find_cached(segment, cursor.offset_, before_loss(cursor, length));
        if (data.empty()) return read_status(ReadStatus::kNotCached);
        metrics_.read_bytes_cache.add(data.size());
        return read_data(committed, cursor.offset_, std::move(data));
    }
    if (!committed.sealed) return read_status(settlement_.ended() ? ReadStatus::kStopped : ReadStatus::kNotYet);
    if (cursor.waited_) return read_status(ReadStatus::kSealedWhileWaiting);
    if (cursor.offset_ == committed.length) return read_data(committed, cursor.offset_, Bytes{});
    return read_status(ReadStatus::kIllegalOffset);
}

void Reader::read_on(const ReadCursor& cursor, std::size_t length, ReadOutcome& outcome) {
    if (outcome.data.empty()) return;
    length = before_loss(cursor, length);
    if (outcome.data.size() >= length) return;
    const Segment& segment = *cursor.segment_;
    std::int64_t at = cursor.offset_ + static_cast<std::int64_t>(outcome.data.size());
    std::size_t left = length - outcome.data.size();
    while (left > 0) {
        Bytes next = find_cached(segment, at, left);
        if (next.empty()) break;
        metrics_.read_bytes_cache.add(next.size());
        at += static_cast<std::int64_t>(next.size());
        left -= next.size();
        outcome.more.push_back(std::move(next));
    }
    set_end(segment.committed, at, outcome);
}

Bytes Reader::find_loaded(const ReadCursor& cursor, std::size_t length) const {
    const Bytes rest = read_ahead_->find(cursor.segment_->key, cursor.offset_);
    return rest.slice(0, std::min(rest.size(), before_loss(cursor, length)));
}

void Reader::advance(const ReadCursor& cursor, std::int64_t to, std::size_t length, bool was_loaded) {
    const std::int64_t from = std::min(cursor.offset_, to);
    if (from >= cursor.segment_->tiered.end()) return;
    if (was_loaded) metrics_.read_bytes_storage.add(static_cast<std::uint64_t>(to - from));
    read_ahead_->advance(cursor.segment_, from, to, length);
}

bool Reader::wait_loaded(const ReadCursor& cursor, std::int64_t lacking, bool takes_turns, WaitingReader& reader) {
    return read_ahead_->wait(cursor.segment_, cursor.offset_, lacking, takes_turns, reader);
}

ReadOutcome Reader::replay_now(const ReadCursor& cursor, std::size_t length, WaitingReader& reader) {
    const Segment& segment = *cursor.segment_;
    const std::size_t wanted =
        std::min(before_loss(cursor, length), static_cast<std::size_t>(segment.committed.length - cursor.offset_));
    std::vector<Bytes> pieces;
    std::size_t size = 0;
    const auto end = [&] { return cursor.offset_ + static_cast<std::int64_t>(size); };
    while (size < wanted) {
        const Bytes rest = read_ahead_->find(segment.key, end());
        if (rest.empty()) break;
        size += pieces.emplace_back(rest.slice(0, std::min(rest.size(), wanted - size))).size();
    }
    if (size == 0 || (size < (wanted <= kReadWhole ? wanted : kUncopiedReply) && pieces.size() < kMaxLoadsPerRead)) {
        advance(cursor, cursor.offset_, length);
        const bool waits = wait_loaded(cursor, end(), length >= kReplayBytesMin, reader);
        return read_status(waits ? ReadStatus::kNotYet : ReadStatus::kNotCached);
    }
    advance(cursor, end(), length, true);
    for (Bytes& piece : pieces) {
        // A slice keeps its whole extent alive while the reply waits for a slow reader.
        if (piece.size() < tiering::kMaxExtentBytes / 2) piece = Bytes::copy_of(piece.view());
    }
    ReadOutcome outcome = read_status(ReadStatus::kData);
    set_end(segment.committed, end(), outcome);
    outcome.data = pieces.front();
    outcome.more.assign(pieces.begin() + 1, pieces.end());
    return outcome;
}

void Reader::wait_readable(ReadCursor& cursor, WaitingReader& reader) {
    if (settlement_.ended()) return reader.on_readable();
    cursor.waited_ = true;
    cursor.segment_->waiting_readers.add(reader, cursor.offset_);
    if (settlement_.needs_proof()) prove_while_read(cursor.segment_);
}

// Checks ownership periodically while readers wait. An owner normally detects fencing when it appends. An idle owner
// would leave its readers waiting forever, while the new owner has their events.
void Reader::prove_while_read(const std::shared_ptr<Segment>& segment) {
    if (!std::exchange(segment->read_at_tail, true)) read_at_tail_.push_back(segment);
    if (proof_timer_) return;
    proof_timer_ =
        sources_.clock.schedule(sources_.clock.now() + kProofEvery, executor_, [this] { prove_for_readers(); });
}

void Reader::prove_for_readers() {
    proof_timer_.reset();
    std::erase_if(read_at_tail_, [](const std::shared_ptr<Segment>& segment) {
        segment->read_at_tail = !segment->waiting_readers.empty();
        return !segment->read_at_tail;
    });
    if (read_at_tail_.empty()) return;
    (void)settlement_.fact(Lsn{});
    prove_while_read(read_at_tail_.front());
}

void Reader::stop() {
    read_ahead_->stop();
    if (proof_timer_) sources_.clock.cancel(*proof_timer_);
    proof_timer_.reset();
}

Task<void> Reader::wait_readable(ReadCursor& cursor, ReadWait& wait) {
    auto pass = gate_.enter();
    if (!pass || !cursor.segment_) co_return;
    const auto nothing_yet = [&] {
        const Segment::Committed& committed = cursor.segment_->committed;
        return !settlement_.ended() && !wait.cancelled() && !committed.deleted && !committed.sealed &&
               cursor.offset_ >= committed.length;  // implies that it is not truncated
    };
    while (nothing_yet()) {
        wait_readable(cursor, static_cast<WaitingReader&>(wait));
        co_await wait.changed_.wait();
        wait.unlink();
    }
}

Task<Result<Bytes>> Reader::load_entry(log::Index index) {
    const DataCache::ReadKey key{container_, OwnerEpoch{}, index.number(), 0};
    Bytes body = sources_.cache.find_read(key);
    if (!body.empty()) co_return body;
    MR_CO_TRY(body, co_await read_whole_entry(sources_.log, index));
    sources_.cache.keep_read(key, body);
    co_return body;
}

Task<Result<Bytes>> Reader::load_tiered(const Segment& holder, std::int64_t offset, TieredExtent& extent) {
    const TieredExtent listed = extent;
    TieredMap page;
    Result<Bytes> body = Bytes{};
    for (;;) {
        co_await read_ahead_->finish_load(holder.key, offset);
        if (Bytes rest = read_ahead_->find(holder.key, offset); !rest.empty()) {
            extent.offset = offset;
            extent.length = tiering::kMaxExtentBytes;  // the most that the slice keeps alive
            co_return rest;
        }
        body = co_await extent_loader_.load(extent);
        if (!body || !extent.is_page()) break;
        MR_CO_TRY(std::vector<TieredExtent> extents, decode_page(extent, body->view()));
        page.restore(std::move(extents), extent.end());
        extent = *page.find(offset);
    }
    if (body) co_return body;
    if (storage::is_refusal(body.error())) sources_.table.damage().add_refused(extent.object, body.error().detail());
    const bool is_missing = body.error().is(ErrorCode::kNotFound);
    if (!is_missing && !body.error().is(ErrorCode::kCorrupt)) co_return body;
    // Compaction, a merge or a truncation may have replaced the extent meanwhile. The caller then looks again.
    const TieredExtent* const present = holder.tiered.find(offset);
    if (present == nullptr || *present != listed) {
        MR_PROBE("compaction.reader_overtaken");
        if (!MR_MUTANT("compaction.reader_does_not_look_again"))
            co_return Error{ErrorCode::kNotFound, "the bytes moved"};
    }
    sources_.table.damage().suspect(extent.object);
    const storage::ObjectName name{container_, extent.object.epoch, extent.object.sequence};
    const std::string missing = is_missing ? "object " + name.to_string() + " is missing from long-term storage: " : "";
    co_return Error{ErrorCode::kCorrupt, "data is lost: " + missing + body.error().detail()};
}

Task<Result<void>> Reader::load_next(const Segment& segment, Reply& reply, bool& log_unavailable) {
    const std::size_t before = reply.bytes.size();
    // The next byte may lie in a merged source, which begins at offset `base` of the segment.
    std::shared_ptr<const Segment> source;
    std::int64_t base = 0;
    while (auto inner = source_at(source ? *source : segment, reply.end() - base)) {
        base += inner->merged->offset;
        source = std::move(inner);
    }
    const Segment& holder = source ? *source : segment;
    if (const TieredExtent* stored = holder.tiered.find(reply.end() - base)) {
        TieredExtent extent = *stored;
        MR_CO_TRY(const Bytes body, co_await load_tiered(holder, reply.end() - base, extent));
        extent.offset += base;
        reply.use_uncopied(segment, extent, body);
        if (!reply.uncopied.empty()) co_return ok();
        reply.add_from(segment, extent.offset, body);
        metrics_.read_bytes_storage.add(reply.bytes.size() - before);
    } else if (const Extent* logged = holder.extents.find(reply.end() - base)) {
        const Extent extent = *logged;
        const Result<Bytes> body = co_await load_entry(extent.entry);
        log_unavailable = !body && body.error().is(ErrorCode::kUnavailable);
        if (!body) co_return body.error();
        MR_CO_TRY_VOID(walk_run(extent, holder.key, *body, [&](std::int64_t offset, const Bytes& piece) {
            reply.add_from(segment, base + offset, piece);
        }));
        metrics_.read_bytes_log.add(reply.bytes.size() - before);
    } else {
        co_return Error{ErrorCode::kInternal, "no place is known for offset " + std::to_string(reply.end()) +
                                                  "; long-term storage has it up to " +
                                                  std::to_string(segment.tiered.end()) + ", the log from " +
                                                  std::to_string(segment.extents.begin()) + " on"};
    }
    if (reply.bytes.size() == before) co_return Error{ErrorCode::kInternal, "an extent gave no bytes"};
    co_return ok();
}

Task<ReadOutcome> Reader::read_back_once(ReadCursor& cursor, std::size_t length, bool& log_unavailable) {
    ReadOutcome at_once = read_now(cursor, length);
    if (at_once.status != ReadStatus::kNotCached) co_return at_once;

    const Permits::Permit permit = co_await sources_.cache.loads().take();
    const std::shared_ptr<Segment> segment = cursor.segment_;
    length = before_loss(cursor, length);
    if (cursor.reads_ahead_) advance(cursor, cursor.offset_, length);
    Reply reply{cursor.offset_, length};
    for (std::size_t loads = 0; reply.uncopied.empty();) {
        // Everything may have changed while the last entry was read.
        if (auto outcome = overtaken(cursor)) co_return std::move(*outcome);
        if (reply.left(*segment) == 0) break;
        const Bytes cached = find_cached(*segment, reply.end(), length - reply.bytes.size());
        if (!cached.empty()) {
            metrics_.read_bytes_cache.add(cached.size());
            reply.add(*segment, cached.view());
            continue;
        }
        if (loads == kMaxLoadsPerRead) break;
        ++loads;
        const std::size_t before = reply.bytes.size();
        const Result<void> loaded = co_await load_next(*segment, reply, log_unavailable);
        if (loaded) continue;
        // The bytes may have moved from the log to long-term storage, or been truncated, while they were read.
        if (loaded.error().is(ErrorCode::kNotFound) && loads < kMaxLoadsPerRead) continue;
        if (before > 0) {  // return the bytes read so far; the next read reports the error
            log_unavailable = false;
            break;
        }
        // If another owner has taken over, it may have truncated the log or removed the object. A log on bookies
        // reports such a missing entry as damage. A node that gives way to another one closes its log.
        const bool is_gone = loaded.error().is(ErrorCode::kNotFound) || loaded.error().is(ErrorCode::kCorrupt) ||
                             loaded.error().is(ErrorCode::kClosed);
        if (is_gone) {
            if (!co_await settlement_.prove_ownership()) co_return read_status(ReadStatus::kStopped);
        }
        ReadOutcome failed = read_status(ReadStatus::kFailed);
        failed.error = Error{loaded.error()}.while_doing("read back segment '" + segment->name + "'");
        co_return failed;
    }
    if (auto outcome = overtaken(cursor)) co_return std::move(*outcome);
    // A loss was accepted meanwhile, so the reply may have its filler. The caller reads again.
    if (before_loss(cursor, length) < length) co_return read_status(ReadStatus::kData);
    metrics_.read_bytes_storage.add(reply.uncopied.size());
    Bytes data = reply.uncopied.empty() ? Bytes{std::move(reply.bytes)} : std::move(reply.uncopied);
    if (cursor.reads_ahead_) advance(cursor, cursor.offset_ + std::ssize(data), length);
    co_return read_data(segment->committed, cursor.offset_, std::move(data));
}

Task<ReadOutcome> Reader::read_back(ReadCursor& cursor, std::size_t length) {
    const auto pass = gate_.enter();
    if (!pass) co_return read_status(ReadStatus::kStopped);
    const MonotonicTime retry_until = sources_.clock.now() + kMaxWait;
    for (Backoff retry = kUnreachableLogBackoff;;) {
        bool log_unavailable = false;
        ReadOutcome outcome = co_await read_back_once(cursor, length, log_unavailable);
        if (!log_unavailable) co_return outcome;
        if (settlement_.ended()) co_return read_status(ReadStatus::kStopped);
        if (sources_.clock.now() >= retry_until) co_return read_status(ReadStatus::kData);
        co_await settlement_.pause(retry.next());
    }
}

Task<ReadOutcome> Reader::read(std::string name, std::int64_t offset, std::size_t length, ReadWait& wait) {
    ReadCursor cursor = open(name, offset);
    for (;;) {
        ReadOutcome outcome = read_now(cursor, length);
        if (outcome.status == ReadStatus::kNotCached) outcome = co_await read_back(cursor, length);
        if (outcome.status != ReadStatus::kNotYet) co_return outcome;
        co_await wait_readable(cursor, wait);
        if (wait.cancelled()) co_return read_status(ReadStatus::kCancelled);
    }
}

}  // namespace millrace::container
