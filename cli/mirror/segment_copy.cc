// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/segment_copy.h"

#include <algorithm>

#include "cli/mirror/histories.h"
#include "client/streams/segment_questions.h"
#include "common/model/copy.h"
#include "common/runtime/mutant.h"
#include "common/wire/event.h"

namespace millrace::mirror {

namespace {

// A store allows 4,096 writers on a connection, and a pool opens a second connection at 4,000 calls.
constexpr std::size_t kWritersPerPool = 2000;
// A read at the tail holds no budget, so 10,000 segments may hold 10,000 of these.
constexpr std::int32_t kTailReadBytes = 32 * 1024;
constexpr std::int64_t kPieceBytes = 4 * 1024 * 1024;
constexpr std::int64_t kComparedBytes = 4096;
constexpr auto kHeaderBytes = static_cast<std::int64_t>(wire::kEventHeaderBytes);
constexpr std::int64_t kAppendBytesMax = kHeaderBytes + static_cast<std::int64_t>(wire::kMaxEventPayload);
constexpr std::int64_t kEventBytesMax = kHeaderBytes + (std::int64_t{1} << 30);
constexpr std::chrono::seconds kTargetReplyMax{40};
constexpr std::int8_t kUpdateIfEqual = 4;

std::int64_t length_of(const Bytes& bytes) { return static_cast<std::int64_t>(bytes.size()); }

// Returns the size of the event that begins with this header, or nothing if it is no event's header.
std::optional<std::int64_t> event_bytes(ByteView header) {
    BigEndianReader in{header};
    const std::int32_t type = in.i32();
    const std::int64_t bytes = kHeaderBytes + in.u32();
    return type == 0 && bytes <= kEventBytesMax ? std::optional{bytes} : std::nullopt;
}

// Returns the length of the whole events at the start. A byte stream has no events, so all of its bytes count.
std::int64_t whole_events(const Bytes& bytes) {
    if (MR_MUTANT("mirror.append_parts_of_events")) return length_of(bytes);
    std::int64_t whole = 0;
    while (length_of(bytes) - whole >= kHeaderBytes) {
        const auto next = event_bytes(bytes.view().subspan(static_cast<std::size_t>(whole)));
        if (!next) return length_of(bytes);
        if (whole + *next > length_of(bytes)) break;
        whole += *next;
    }
    return whole;
}

// The copy's length is not the expected one, or may not be. A new comparison decides what that means.
Error must_compare() { return {ErrorCode::kVersionMismatch, "the segment has changed"}; }

template <class Reply>
Result<Reply> reply_of_target(Result<wire::Message> reply) {
    if (!reply) return std::move(reply).error();
    if (auto* expected = std::get_if<Reply>(&*reply)) return std::move(*expected);
    const auto* refused = std::get_if<wire::ErrorMessage>(&*reply);
    if (refused == nullptr) return must_compare();
    return Error{refused->error_code == 0 ? ErrorCode::kInvalidArgument : ErrorCode::kUnavailable, refused->message};
}

}  // namespace

Sides::Sides(client::ClientCore& source_in, Context context_in)
    : source{source_in},
      target{context_in.target},
      context{std::move(context_in)},
      runtime{target.runtime},
      writer_base_{runtime.random.next()} {}

Sides::Writer Sides::take_writer() {
    const std::size_t number = free_.empty() ? writers_++ : free_.extract(free_.begin()).value();
    if (number / kWritersPerPool == pools_.size())
        pools_.emplace_back(runtime, target.locations, target.tokens, target.connections);
    const AttributeId id = tagged_attribute(kMirrorTag, static_cast<std::int64_t>(writer_base_ + number));
    return {number, {id.bytes}, &pools_[number / kWritersPerPool]};
}

Task<void> Sides::pause(std::chrono::nanoseconds time) {
    if (!gate.closed()) co_await closing_.wait_until(runtime.clock, now() + time);
}

Task<void> Sides::close() {
    gate.shut();
    closing_.notify_all();
    for (std::size_t i = 0; i < pools_.size(); ++i) co_await pools_[i].close();
    co_await gate.close();
}

std::string begin_again(const StreamName& copy) {
    return "To begin again, seal and delete the mirror stream " + copy.to_string() +
           ", and restart the mirror. To keep it, run the mirror for it with --finish --source-lost";
}

Task<Result<void>> SegmentCopy::run() {
    Backoff backoff{std::chrono::milliseconds{10}, std::chrono::seconds{1}, 0.5};
    if (stopped_) co_return Error{ErrorCode::kClosed, "the mirror stream has stopped"};
    writer_ = sides_.take_writer();
    Result<void> done = ok();
    for (;;) {
        const std::int64_t before = copied_;
        done = co_await resume();
        if (done) {
            done = co_await follow();
            const Result<void> appended = co_await end_append();
            if (done) done = appended;
            // Another instance may have copied the missing bytes.
            if (!done && (done.error().is(ErrorCode::kTruncated) || done.error().is(ErrorCode::kNotFound)))
                done = must_compare();
        }
        if (done || stopped_ || is_final(done.error())) break;
        if (!done.error().is(ErrorCode::kVersionMismatch)) trouble_ = done.error().detail();
        if (!behind_since_) behind_since_ = sides_.now();
        if (copied_ > before) backoff.reset();
        set_up_.reset();
        co_await sides_.pause(backoff.next(sides_.runtime.random));
    }
    sides_.give_back(writer_);
    co_return done;
}

void SegmentCopy::add_to(Progress& progress) const {
    if (copied_ >= 0 && known_end_ > copied_) progress.behind_bytes += static_cast<std::uint64_t>(known_end_ - copied_);
    if (behind_since_) progress.behind_since = std::min(*behind_since_, progress.behind_since.value_or(*behind_since_));
    if (!trouble_.empty()) progress.trouble = trouble_;
}

Task<Result<void>> SegmentCopy::resume() {
    const Permits::Permit turn = co_await sides_.comparing.take();
    client::SegmentQuestions target{sides_.target};
    Result<wire::StreamSegmentInfo> copy = co_await target.info(to_, id_);
    if (!copy) co_return std::move(copy).error().while_doing("the target");
    const Result<void> same = co_await compare(*copy);
    if (!same) {
        if (!is_final(same.error())) co_return same;
        MR_CO_TRY(const wire::StreamSegmentInfo again, co_await target.info(to_, id_));
        co_return again.write_offset == copy->write_offset ? same : must_compare();
    }
    copied_ = copy->write_offset;
    trouble_.clear();
    if (copied_ >= known_end_) behind_since_.reset();
    co_return ok();
}

// A source that was wiped, or restored from a backup, has the old ids. Its history shows that it is another one.
// The bytes show that too, for a source that has no histories or has not noticed the restore.
Task<Result<void>> SegmentCopy::compare(wire::StreamSegmentInfo copy) {
    const std::string segment = "segment " + segment_name(from_, id_);
    const std::int64_t end = copy.write_offset;
    const auto stop = [this](const std::string& cause) {
        return Error{ErrorCode::kFailedPrecondition, cause + ". " + begin_again(to_)};
    };
    client::SegmentQuestions source{sides_.source};
    compared_on_ = sides_.source.pool.broken();
    const Result<wire::StreamSegmentInfo> found = co_await source.info(from_, id_);
    if (!found && !found.error().is(ErrorCode::kNotFound)) co_return Error{found.error()}.while_doing("the source");
    if (!found || !found->exists || found->is_deleted)
        co_return stop("the source has dropped " + segment + " before the mirror saw its end");
    if (found->start_offset > end) {
        co_return stop("the source has dropped events that the mirror stream lacks: bytes " + std::to_string(end) +
                       " to " + std::to_string(found->start_offset) + " of " + segment);
    }
    const std::string other = "the source was made anew, or restored from a backup: " + segment;
    if (found->write_offset < end) co_return stop(other + " is shorter than in the mirror stream");
    if (copy.is_sealed && (!found->is_sealed || found->write_offset > end))
        co_return stop("the mirror stream was sealed, but its source goes on");
    known_end_ = found->write_offset;

    const std::int64_t begin = std::max({end - kComparedBytes, found->start_offset, copy.start_offset});
    const Result<ByteBuffer> theirs = co_await source.bytes(from_, id_, begin, end);
    const Result<ByteBuffer> ours = co_await client::SegmentQuestions{sides_.target}.bytes(to_, id_, begin, end);
    for (const Result<ByteBuffer>* bytes : {&theirs, &ours}) {
        if (*bytes) continue;
        const bool is_gone = bytes->error().is(ErrorCode::kTruncated) || bytes->error().is(ErrorCode::kNotFound);
        co_return is_gone ? must_compare() : bytes->error();
    }
    if (MR_MUTANT("mirror.trust_equal_ids")) co_return ok();
    if (!std::ranges::equal(theirs->view(), ours->view()))
        co_return stop(other + " has other bytes than in the mirror stream");
    co_return co_await inherit_histories(sides_, from_, to_);
}

Task<Result<void>> SegmentCopy::follow() {
    for (std::int64_t offset = copied_;;) {
        if (offset < known_end_) {
            MR_CO_TRY(const std::int64_t bytes, co_await copy_backlog(offset));
            offset += bytes;
            continue;
        }
        // The read may wait for ever, and nothing would repeat a failed append meanwhile.
        MR_CO_TRY_VOID(co_await end_append());
        MR_CO_TRY(Bytes bytes, co_await wait_for_bytes(offset));
        if (bytes.empty()) co_return ok();
        behind_since_ = sides_.now();
        if (length_of(bytes) < kTailReadBytes && whole_events(bytes) == length_of(bytes)) {
            known_end_ = offset + length_of(bytes);
            Piece piece{std::move(bytes)};
            MR_CO_TRY_VOID(co_await begin_append(std::exchange(offset, known_end_), std::move(piece)));
            continue;
        }
        MR_CO_TRY(const auto source, co_await client::SegmentQuestions{sides_.source}.info(from_, id_));
        if (source.write_offset <= offset) co_return must_compare();
        known_end_ = source.write_offset;
    }
}

Task<Result<Bytes>> SegmentCopy::wait_for_bytes(std::int64_t offset) {
    MR_CO_TRY_VOID(check_may_append());
    const std::string name = segment_name(from_, id_);
    const auto make = [&](wire::RequestId id) { return wire::ReadSegment{name, offset, kTailReadBytes, "", id}; };
    client::Retry retry = sides_.source.segment_retry(false);
    retry.trying();
    MR_CO_TRY(wire::Message reply, co_await sides_.source.pool.call(from_, id_, make, retry, std::nullopt));
    if (const auto* refused = std::get_if<wire::ErrorMessage>(&reply))
        co_return Error{ErrorCode::kUnavailable, "the source cannot read " + name + ": " + refused->message};
    MR_CO_TRY_VOID(check_may_append());
    auto* const read = std::get_if<wire::SegmentRead>(&reply);
    if (read == nullptr || read->offset != offset || (read->data.empty() && !read->end_of_segment))
        co_return must_compare();
    co_return std::move(read->data);
}

Task<Result<SegmentCopy::Piece>> SegmentCopy::read(std::int64_t offset, std::int64_t bytes) {
    MemoryBudget::Wait wait;
    MR_CO_TRY(MemoryBudget::Grant memory, co_await sides_.memory.take(static_cast<std::size_t>(bytes),
                                                                      sides_.runtime.clock, Deadline::never(), wait));
    MR_CO_TRY(ByteBuffer data,
              co_await client::SegmentQuestions{sides_.source}.bytes(from_, id_, offset, offset + bytes));
    co_return Piece{Bytes{std::move(data)}, std::move(memory)};
}

Task<Result<std::int64_t>> SegmentCopy::copy_backlog(std::int64_t offset) {
    const std::int64_t left = known_end_ - offset;
    MR_CO_TRY(Piece piece, co_await read(offset, std::min(left, kPieceBytes)));
    std::int64_t bytes = left <= kPieceBytes ? left : whole_events(piece.bytes);
    if (bytes == 0) {
        // If the event seems to go beyond the known end, the bytes are those of a byte stream.
        bytes = std::min(left, event_bytes(piece.bytes.view()).value_or(left));
        piece = {};
        if (bytes > kAppendBytesMax) {
            MR_CO_TRY_VOID(co_await copy_large_event(offset, bytes));
            co_return bytes;
        }
        MR_CO_TRY(piece, co_await read(offset, bytes));
    }
    piece.bytes = piece.bytes.slice(0, static_cast<std::size_t>(bytes));
    MR_CO_TRY_VOID(co_await begin_append(offset, std::move(piece)));
    co_return bytes;
}

// Collects the event in a transient segment, and merges that into the copy in one step.
Task<Result<void>> SegmentCopy::copy_large_event(std::int64_t offset, std::int64_t bytes) {
    MR_CO_TRY_VOID(co_await end_append());
    const std::string name = segment_name(to_, id_);
    const auto create = [&](wire::RequestId id) { return wire::CreateTransientSegment{id, writer_.id, name, ""}; };
    MR_CO_TRY(const auto transient, reply_of_target<wire::SegmentCreated>(co_await ask_target(create)));
    const auto upload = [&]() -> Task<Result<void>> {
        for (std::int64_t at = 0; at < bytes; at += kPieceBytes) {
            MR_CO_TRY(const Piece piece, co_await read(offset + at, std::min(bytes - at, kPieceBytes)));
            MR_CO_TRY_VOID(check_may_append());
            MR_CO_TRY_VOID(co_await append(transient.segment, at, piece.bytes));
        }
        const wire::AttributeUpdate at_end{copy_end_attribute(), kUpdateIfEqual, 0, offset};
        const auto merge = [&](wire::RequestId id) {
            return wire::MergeSegments{id, name, transient.segment, "", {at_end}};
        };
        MR_CO_TRY_VOID(reply_of_target<wire::SegmentsMerged>(co_await ask_target(merge)));
        co_return ok();
    };
    const Result<void> merged = co_await upload();
    if (merged) {
        note_stored(bytes);
    } else {
        // The connection stays open, so the store would keep the segment.
        const auto remove = [&](wire::RequestId id) { return wire::DeleteSegment{id, transient.segment, ""}; };
        (void)co_await ask_target(remove);
    }
    co_return merged;
}

Result<void> SegmentCopy::check_may_append() const {
    if (stopped_) return Error{ErrorCode::kClosed, "the mirror stream has stopped"};
    // Another server may answer at the source's address now.
    if (sides_.source.pool.broken() != compared_on_) return must_compare();
    return ok();
}

Task<Result<void>> SegmentCopy::begin_append(std::int64_t offset, Piece piece) {
    MR_CO_TRY_VOID(co_await end_append());
    MR_CO_TRY_VOID(check_may_append());
    appending_ = std::make_shared<OneShot<Result<void>>>();
    // run() waits for this task.
    spawn(sides_.runtime.executor, [this, offset, piece = std::move(piece), done = appending_]() -> Task<void> {
        Result<void> appended = co_await append(segment_name(to_, id_), offset, piece.bytes);
        if (appended) note_stored(length_of(piece.bytes));
        done->set(std::move(appended));
    });
    co_return ok();
}

Task<Result<void>> SegmentCopy::end_append() {
    const auto running = std::exchange(appending_, nullptr);
    if (!running) co_return ok();
    co_return co_await running->wait();
}

void SegmentCopy::note_stored(std::int64_t bytes) {
    copied_ += bytes;
    stored_bytes_ += static_cast<std::uint64_t>(bytes);
    if (copied_ >= known_end_) behind_since_.reset();
}

Task<Result<void>> SegmentCopy::append(std::string segment, std::int64_t offset, Bytes bytes) {
    // The pool calls this when it has a connection. A new connection needs a set-up first.
    const auto make = [&](wire::RequestId id) -> wire::Message {
        const std::pair needed{segment, writer_.pool->broken()};
        if (std::exchange(set_up_, needed) != needed) return wire::SetupAppend{id, writer_.id, segment, ""};
        return wire::ConditionalBlockEnd{writer_.id, sides_.next_event_number(), offset, bytes, id};
    };
    for (;;) {
        Result<wire::Message> reply = co_await ask_target(make);
        if (reply && std::holds_alternative<wire::AppendSetup>(*reply)) continue;
        const bool was_late = reply && std::holds_alternative<wire::ConditionalCheckFailed>(*reply);
        if (was_late && MR_MUTANT("mirror.ignore_other_instance")) {
            MR_CO_TRY(const auto copy, co_await client::SegmentQuestions{sides_.target}.info(to_, id_));
            offset = copy.write_offset;
            continue;
        }
        MR_CO_TRY_VOID(reply_of_target<wire::DataAppended>(std::move(reply)));
        co_return ok();
    }
}

Task<Result<wire::Message>> SegmentCopy::ask_target(std::function<wire::Message(wire::RequestId)> make) {
    client::Retry retry{sides_.runtime.clock, kTargetReplyMax, kTargetReplyMax};
    retry.trying();
    Result<wire::Message> reply =
        co_await writer_.pool->call(to_, id_, std::move(make), retry, kTargetReplyMax, Permission::kReadUpdate);
    if (!reply) co_return std::move(reply).error().while_doing("the target");
    co_return reply;
}

}  // namespace millrace::mirror
