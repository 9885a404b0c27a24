// SPDX-License-Identifier: Apache-2.0
#include "cli/transfer/group_read.h"

#include <algorithm>
#include <map>
#include <utility>

#include "cli/commands/kafka_group.h"
#include "cli/render/decoded_events.h"
#include "cli/transfer/skipped_events.h"
#include "server/os/clocks.h"
#include "server/os/files.h"
#include "server/os/output.h"
#include "server/os/signals.h"

namespace millrace::cli {
namespace {

// Buffers events for stdout. After a failure it keeps failing, so that the group never counts a dropped event as read.
class GroupOutput {
public:
    GroupOutput(EventFormat format, DecodedEvents* decoded) : format_{format}, decoded_{decoded} {}

    Result<void> print(const Event& event, const StreamName* stream) {
        // A small buffer lets the reader store positions and hand over segments even behind a slow pipe.
        constexpr std::size_t kBufferBytes = 32 * 1024;
        undelivered_ = true;
        if (decoded_ == nullptr) {
            append_event(buffer_, format_, event, stream);
        } else if (Result<void> appended = decoded_->append(buffer_, event, stream); !appended) {
            // The group must not store a position after an event that was not printed.
            return state_ = std::move(appended);
        }
        return buffer_.size() >= kBufferBytes ? flush() : ok();
    }

    Result<void> flush() {
        if (state_ && output_.closed()) state_ = Error{ErrorCode::kClosed, "the output was closed"};
        if (state_) state_ = output_.write(buffer_).result;
        buffer_.clear();
        return state_;
    }

    // Succeeds when all events are on disk, or the next program has read them from the pipe.
    Result<void> deliver() {
        if (!undelivered_) return ok();
        if (flush()) state_ = output_.drain();
        if (state_) state_ = output_.sync();
        undelivered_ = !state_;
        return state_;
    }

private:
    const EventFormat format_;
    DecodedEvents* const decoded_;
    Output output_{kStandardOutput};
    std::string buffer_;
    bool undelivered_ = false;
    Result<void> state_ = ok();
};

class GroupReadCommand {
public:
    GroupReadCommand(const CommandLine& line, const GroupRead& read, Client& client)
        : line_{line}, read_{read}, client_{client}, output_{read.format, read.decoded} {}

    Result<void> run() {
        MR_TRY(const GroupConfig config, find_or_create_group());
        for (const GroupStream& source : config.streams) {
            if (source.stream != read_.stream)
                remark(line_, "this group also reads " + source.stream.to_string() + "; printing those events too");
            if (read_.follow) continue;
            auto tail = client_.streams().tail(source.stream);
            // The reader fails if the group still needs a stream that was deleted.
            if (!tail && tail.error().is(ErrorCode::kNotFound) && source.stream != read_.stream) continue;
            MR_TRY(tails_[source.stream], std::move(tail));
        }
        const auto takeover = std::chrono::ceil<std::chrono::milliseconds>(*line_.client.takeover_timeout);
        MR_TRY(reader_,
               client_.groups().join(read_.group, {.name = read_.reader, .takeover_timeout = takeover, .flush = [this] {
                                                       return output_.deliver();
                                                   }}));
        catch_stop_signals();

        SkippedEvents skipped{line_, is_from_oldest_};
        const auto printed = print_events(skipped);
        // Deliver even after a failure, so that the group need not repeat events that reached the output.
        const auto delivered = output_.deliver();
        const auto closed = delivered ? reader_->close() : delivered;
        if (closed && config.subscription == GroupConfig::Subscription::kReleaseAtCheckpoint) release_to_retention();
        if (!printed && printed.error().is(ErrorCode::kNotFound) && client_.groups().configuration(read_.group)) {
            return Error{ErrorCode::kNotFound, printed.error().detail() + ". 'millrace group reset " +
                                                   read_.group.to_string() +
                                                   " --to current' continues with the streams that exist now"};
        }
        MR_TRY_VOID(printed);
        MR_TRY_VOID(closed);
        return skipped.outcome();
    }

private:
    static constexpr std::int64_t kSecondNs = 1'000'000'000;

    // The user expects that group's position. A new reader group would print the records that it has finished.
    Result<void> refuse_namesake() const {
        MR_TRY(const std::string topic, client_.streams().topic_name(read_.stream));
        if (topic.empty()) return ok();
        const std::string name = read_.group.to_string();
        const auto found = describe_kafka_group(line_, name);
        if (!found) {
            const bool is_absent = found.error().is(ErrorCode::kNotFound) ||
                                   found.error().is(ErrorCode::kPermissionDenied) ||
                                   found.error().is(ErrorCode::kFailedPrecondition);
            return is_absent ? ok() : found.error();
        }
        return Error{
            ErrorCode::kFailedPrecondition,
            name +
                (found->type() == "share" ? " is a queue; 'millrace work " + name + " -- cat' takes its records"
                                          : " is a Kafka group, which only Kafka's consumers can join") +
                ". For a reader group, choose another name"};
    }

    Result<GroupConfig> find_or_create_group() {
        const std::string group = "group " + read_.group.to_string();
        auto config = client_.groups().configuration(read_.group);
        if (!config && config.error().is(ErrorCode::kNotFound)) {
            MR_TRY_VOID(refuse_namesake());
            GroupStream source{read_.stream};
            if (read_.from) {
                MR_TRY(source.from, locate(*read_.from, read_.stream, client_.streams()));
            }
            MR_TRY(const bool created, client_.groups().create(read_.group, {.streams = {source}}));
            if (created) remark(line_, "created " + group);
            is_from_oldest_ = created && !(read_.from && (read_.from->position || read_.from->tail));
            config = client_.groups().configuration(read_.group);
        } else if (config && read_.from) {
            remark(line_, group +
                              " continues at its stored position; --from and --since apply only to a new group. "
                              "'millrace group reset' moves it");
        }
        if (config && std::ranges::count(config->streams, read_.stream, &GroupStream::stream) == 0) {
            return Error{ErrorCode::kInvalidArgument,
                         group + " does not read " + read_.stream.to_string() +
                             ". Choose another group name; 'millrace group describe' lists this group's streams"};
        }
        return config;
    }

    Result<void> print_events(SkippedEvents& skipped) {
        // The longest delay until the command notices a stop signal or a closed pipe.
        constexpr std::chrono::milliseconds kWait{100};
        while ((read_.count == 0 || events_ < read_.count) && !stop_requested()) {
            auto next = reader_->next(std::chrono::milliseconds{0});
            if (next && next->outcome == GroupReader::Outcome::kTimedOut) {
                MR_TRY_VOID(output_.flush());
                next = reader_->next(kWait);
            }
            if (!next && !next.error().is(ErrorCode::kTruncated)) return next.error();
            if (!next) {
                skipped.note(next.error());
                continue;
            }
            if (next->outcome == GroupReader::Outcome::kEvent || read_.follow) skipped.fix_start();
            MR_TRY(const bool done, take(*next));
            if (done) break;
        }
        return ok();
    }

    // Returns whether the command has finished.
    Result<bool> take(const GroupReader::Next& next) {
        switch (next.outcome) {
            case GroupReader::Outcome::kEvent:
                MR_TRY_VOID(output_.print(next.event, next.stream));
                ++events_;
                if (read_.follow || !past_tail(*next.stream, next.event.segment, next.event.offset)) return false;
                return caught_up();
            case GroupReader::Outcome::kTimedOut:
                return read_.follow ? Result<bool>{false} : caught_up();
            case GroupReader::Outcome::kRejoined:
                remark(line_, "the group was reset, or took this reader for dead; events may repeat");
                return false;
            default:
                return next.outcome == GroupReader::Outcome::kEndOfStream;
        }
    }

    // Whether the rest of the segment was written after the command started.
    bool past_tail(const StreamName& stream, SegmentId segment, std::int64_t offset) const {
        const auto tail = tails_.find(stream);
        if (tail == tails_.end()) return true;
        const auto& ends = tail->second.offsets;
        if (const auto end = ends.find(segment); end != ends.end()) return offset < 0 || offset >= end->second;
        return ends.upper_bound(segment) == ends.end();  // ids increase over time
    }

    // Without --follow, the command ends when the group has reached the tail. It waits for a lagging member for at most
    // the takeover timeout: a member that survives that long is alive, so this reader will not inherit its segments.
    Result<bool> caught_up() {
        if (now_ns() < next_check_ns_) return false;
        if (const auto stored = reader_->commit(); !stored) {
            return stored.error().is(ErrorCode::kFenced) ? Result<bool>{false} : stored.error();
        }
        const std::int64_t asked_ns = now_ns();
        const auto group = client_.groups().describe(read_.group);
        // Describing thousands of segments is expensive.
        next_check_ns_ = now_ns() + std::max(kSecondNs / 5, 4 * (now_ns() - asked_ns));
        // The reader decides when to give up on the server.
        if (!group) return group.error().is(ErrorCode::kUnavailable) ? Result<bool>{false} : group.error();

        const auto lags = [this](const GroupDescription::Segment& at) {
            return !past_tail(at.stream, at.id, at.offset);
        };
        bool work_left = std::ranges::any_of(group->unassigned, lags);
        std::string lagging;
        for (const GroupDescription::Reader& member : group->readers) {
            if (std::ranges::none_of(member.segments, lags)) continue;
            work_left = work_left || member.name == reader_->name();
            lagging += " " + member.name;
        }
        if (!work_left && lagging.empty()) {
            MR_TRY_VOID(check_deleted_streams(*group));
            return true;
        }
        if (work_left || !waiting_since_ns_) waiting_since_ns_ = now_ns();
        if (now_ns() - *waiting_since_ns_ < line_.client.takeover_timeout->count() + 2 * kSecondNs) return false;
        remark(line_, "the remaining events belong to other readers:" + lagging);
        return true;
    }

    // The reader would fail in a moment, but the command must not report success before that.
    Result<void> check_deleted_streams(const GroupDescription& group) const {
        for (std::size_t i = 0; i < group.streams.size(); ++i) {
            const Position& at = group.streams[i].position;
            if (!group.streams[i].deleted) continue;
            const std::string deleted = "stream " + at.stream.to_string() + " was deleted";
            if (!at.offsets.empty())
                return Error{ErrorCode::kNotFound, deleted + " before the group had read it to its end"};
            if (!group.config.streams.at(i).until && client_.streams().configuration(at.stream))
                return Error{ErrorCode::kNotFound, deleted + " and created again"};
        }
        return ok();
    }

    // A short run ends before the first automatic checkpoint, so retention would keep its events.
    void release_to_retention() {
        const auto taken = client_.groups().checkpoint(
            read_.group, "", std::chrono::ceil<std::chrono::milliseconds>(*line_.client.timeout));
        if (!taken)
            remark(line_, "retention keeps these events until the group's next checkpoint: " + taken.error().detail());
    }

    const CommandLine& line_;
    const GroupRead& read_;
    Client& client_;
    GroupOutput output_;
    std::unique_ptr<GroupReader> reader_;
    std::map<StreamName, Position> tails_;  // the tails when the command started; empty with --follow
    bool is_from_oldest_ = false;
    std::uint64_t events_ = 0;
    std::int64_t next_check_ns_ = 0;
    std::optional<std::int64_t> waiting_since_ns_;
};

}  // namespace

Result<GroupName> parse_group_name(const std::string& text, const std::string& default_scope) {
    const std::size_t slash = text.find('/');
    if (slash == std::string::npos && default_scope.empty()) {
        return Error{ErrorCode::kInvalidArgument, "'" + text + "' has no scope; name a group as SCOPE/GROUP"};
    }
    GroupName name{default_scope, text};
    if (slash != std::string::npos) name = {text.substr(0, slash), text.substr(slash + 1)};
    MR_TRY_VOID(check_user_name("scope", name.scope));
    MR_TRY_VOID(check_user_name("group", name.group));
    return name;
}

int read_in_group(const CommandLine& line, const GroupRead& read) {
    auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    const auto result = GroupReadCommand{line, read, **client}.run();
    if (result) return kDone;
    // Print no error if the next program, such as `head`, closed the pipe.
    return result.error().is(ErrorCode::kClosed) ? kFailed : fail(line, result.error());
}

}  // namespace millrace::cli
