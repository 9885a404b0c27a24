// SPDX-License-Identifier: Apache-2.0
#include "client/group/group_reader.h"

#include <algorithm>
#include <atomic>
#include <utility>

#include "client/bridge/home_object.h"
#include "client/group/member.h"
#include "client/streams/segment_questions.h"
#include "client/transaction/transactional_writer.h"

namespace millrace::client {

namespace {

class GroupReaderFace final : public GroupReader, public KeptAfterFork<GroupReaderFace> {
public:
    GroupReaderFace(ClientCore& client, std::shared_ptr<group::Member> member, GroupReaderOptions options,
                    bool with_bookmark)
        : client_{client}, member_{std::move(member)}, options_{std::move(options)}, with_bookmark_{with_bookmark} {}

    ~GroupReaderFace() override {
        end_awaits();
        member_->inbox().when_ready({}, false);
        if (!closed_) end_at_home(client_, [member = member_]() -> Task<void> { (void)co_await member->leave(); });
    }

    Result<Next> next(std::chrono::milliseconds timeout) override {
        if (ForkWatch::is_child()) return forked_error();
        if (*is_committing_) return commit_under_way();
        const Clock& clock = client_.runtime.clock;
        group::Millis now = clock.uptime();
        const group::Millis end = now + std::clamp<group::Millis>(timeout, {}, std::chrono::years{1});
        is_idle_ = false;
        for (;; now = clock.uptime()) {
            auto next = member_->inbox().poll(now);
            if (!next && announce_moves()) continue;
            if (!next && with_bookmark_) return Next{Outcome::kCommitDue};
            if (!next) {
                MR_TRY_VOID(settle());
                continue;
            }
            if (!next->ok() || (*next)->outcome != Outcome::kTimedOut) return std::move(*next);
            if (now < end && client_.home.is_here()) return in_callback();
            is_idle_ = now >= end || !member_->inbox().wait(end - now);
            if (is_idle_) return Next{};
        }
    }

    Result<void> commit() override { return commit_and_wait(begin_commit()); }
    Result<void> commit_with(const std::vector<Transaction*>& transactions) override {
        return commit_and_wait(begin_commit_with(transactions));
    }
    void commit_async(Completion<void> done) override { start(begin_commit(), std::move(done)); }
    void commit_with_async(const std::vector<Transaction*>& transactions, Completion<void> done) override {
        start(begin_commit_with(transactions), std::move(done));
    }

    Result<void> close() override {
        if (closed_) return *closed_;
        if (client_.home.is_here()) return in_callback();
        MR_TRY(Call leave, begin_close());
        closed_ = block_on<void>(client_.home, std::move(leave));
        announce_moves();
        return *closed_;
    }
    void close_async(Completion<void> done) override {
        Result<Call> leave = closed_ ? Result<Call>{closed_error()} : begin_close();
        if (!leave) return start(std::move(leave), std::move(done));
        closed_ = closed_error();
        end_in_background(client_, [leave = std::move(*leave), done = std::move(done)]() mutable -> Task<void> {
            Result<void> left = co_await leave();
            if (done) done(std::move(left));
        });
    }

    void finish(const Next& event) override {
        if (options_.finish_by_hand && event.stream != nullptr && !ForkWatch::is_child())
            member_->inbox().finish({event.event.segment, *event.stream}, event.end_offset);
    }
    void when_ready(Ready ready) override {
        if (ForkWatch::is_child()) return fire(ready);
        member_->inbox().when_ready(posted(client_.home, std::move(ready)), !is_idle_);
    }
    void interrupt() override {
        if (!ForkWatch::is_child()) member_->inbox().interrupt();
    }
    ReaderStats stats() const override { return ForkWatch::is_child() ? ReaderStats{} : member_->stats(); }
    Result<std::int64_t> lag() override {
        return block_on<std::int64_t>(client_.home, [this] { return bytes_after(member_->inbox().returned()); });
    }

    Result<TimeWindow> time_window(const StreamName& stream) override {
        return block_on<TimeWindow>(client_.home, [&] { return member_->time_window(stream); });
    }
    const std::string& name() const override { return member_->name(); }

private:
    // The part of a call that runs on the client's thread.
    using Call = UniqueFunction<Task<Result<void>>()>;

    static Error in_callback() {
        return {ErrorCode::kFailedPrecondition, "a group reader cannot wait in a callback of its client"};
    }
    static Error commit_under_way() {
        return {ErrorCode::kFailedPrecondition, "the reader's last commit with its bookmark has not ended yet"};
    }
    static Error closed_error() { return {ErrorCode::kClosed, "the reader is closed"}; }

    Result<void> commit_and_wait(Result<Call> call) {
        if (!call) return std::move(call).error();
        return block_on<void>(client_.home, std::move(*call));
    }
    void start(Result<Call> call, Completion<void> done) {
        if (!call) call = Call{[error = call.error()]() -> Task<Result<void>> { co_return error; }};
        start_at_home<void>(client_, std::move(*call), std::move(done));
    }

    Result<Call> begin_commit() {
        if (with_bookmark_) return begin_commit_with({});
        MR_TRY_VOID(check_not_forked());
        MR_TRY_VOID(settle());
        return Call{[member = member_] { return member->commit(); }};
    }

    // The commit finishes all events that were returned by its end, so next() must return none meanwhile.
    Result<Call> begin_commit_with(const std::vector<Transaction*>& transactions) {
        if (!with_bookmark_)
            return Error{ErrorCode::kFailedPrecondition, "commit_with() needs a reader of join_with_bookmark()"};
        MR_TRY(TransactionCores cores, cores_of(client_, transactions));
        if (is_committing_->exchange(true)) return commit_under_way();
        const std::shared_ptr<void> until_end{nullptr, [flag = is_committing_](void*) { *flag = false; }};
        is_idle_ = false;
        return Call{[member = member_, cores = std::move(cores), until_end] { return member->commit_with(cores); }};
    }

    Result<Call> begin_close() {
        MR_TRY_VOID(check_not_forked());
        if (*is_committing_) return commit_under_way();
        if (!with_bookmark_) MR_TRY_VOID(settle());
        if (options_.on_revoked) member_->inbox().shrink_to(0);
        announce_moves();
        return Call{[member = member_] { return member->leave(); }};
    }

    bool announce_moves() {
        return member_->inbox().announce_moves([this](const SegmentKeys& keys, bool leaves) {
            if (const auto& hook = leaves ? options_.on_revoked : options_.on_assigned) hook(keys);
        });
    }

    Result<void> settle() {
        // The application must not save the state of a segment that it has lost.
        announce_moves();
        if (options_.flush) MR_TRY_VOID(options_.flush());
        member_->inbox().settle();
        is_idle_ = false;
        return ok();
    }

    Task<Result<std::int64_t>> bytes_after(std::vector<Position> positions) {
        SegmentQuestions ask{client_};
        std::int64_t bytes = 0;
        for (const Position& position : positions) {
            std::vector<SegmentId> ids;
            for (const auto& [id, offset] : position.offsets) ids.push_back(id);
            MR_CO_TRY(const auto infos, co_await ask.infos(position.stream, ids));
            for (std::size_t i = 0; i < ids.size(); ++i) {
                if (!infos[i]) co_return infos[i].error();
                const std::int64_t first = std::max(position.offsets.at(ids[i]), infos[i]->start_offset);
                bytes += std::max<std::int64_t>(0, infos[i]->write_offset - first);
            }
        }
        co_return bytes;
    }

    ClientCore& client_;
    const std::shared_ptr<void> client_owner_ = client_.owner.lock();
    const std::shared_ptr<group::Member> member_;
    const GroupReaderOptions options_;
    const bool with_bookmark_;
    const std::shared_ptr<std::atomic<bool>> is_committing_ = std::make_shared<std::atomic<bool>>(false);
    bool is_idle_ = false;  // the last next() has timed out
    std::optional<Result<void>> closed_;
};

}  // namespace

Task<Result<std::unique_ptr<GroupReader>>> join_group(ClientCore& client, GroupName name, GroupReaderOptions options,
                                                      bool with_bookmark) {
    if (with_bookmark && options.flush)
        co_return Error{ErrorCode::kInvalidArgument, "a reader with a bookmark takes no GroupReaderOptions::flush"};
    if (options.finish_by_hand && (with_bookmark || options.flush))
        co_return Error{ErrorCode::kInvalidArgument,
                        "GroupReaderOptions::finish_by_hand excludes flush and a bookmark"};
    MR_CO_TRY(auto member, co_await group::Member::join(client, std::move(name), options, with_bookmark));
    co_return std::unique_ptr<GroupReader>{
        std::make_unique<GroupReaderFace>(client, std::move(member), std::move(options), with_bookmark)};
}

}  // namespace millrace::client
