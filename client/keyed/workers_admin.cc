// SPDX-License-Identifier: Apache-2.0
#include "client/keyed/workers_admin.h"

#include "client/control/call_into.h"
#include "client/group/calls.h"
#include "client/group/config.h"
#include "client/group/group_admin.h"
#include "client/group/group_history.h"
#include "client/group/start_notes.h"
#include "client/group/worker_marks.h"
#include "client/keyed/range.h"
#include "client/reader/partition_starts.h"
#include "client/streams/saved_position.h"
#include "client/writer/topic_check.h"
#include "common/runtime/mutant.h"

namespace millrace::client::keyed {

namespace {

using records::WorkersRequest;

constexpr std::chrono::seconds kEraserTakeover{10};

SegmentPlaces places_of(const group::Frontier& frontier) {
    SegmentPlaces places;
    for (const auto& [id, offset] : frontier.stream_cut())
        places.emplace(id, SegmentPlace{frontier.ranges.at(id), std::max<std::int64_t>(offset, 0)});
    return places;
}

// A group's state names only the segments that can be read, and has -1 for the end of one.
group::Offsets offsets_at(const proto::PositionList& position) {
    group::Offsets offsets;
    for (const auto& [stream, places] : proto::to_places(position)) {
        for (const SegmentId id : unblocked_in(places))
            offsets[{id, stream}] = places.at(id).has_ended ? -1 : places.at(id).offset;
    }
    return offsets;
}

// Commits the removal of the key's rows, as the range's worker would. Sets `had_state` before it tries.
Task<Result<void>> remove_state(ClientCore& client, GroupName group, SharedRecord record, Grant grant, std::string key,
                                bool& had_state) {
    MR_CO_TRY(table::Layout layout, co_await fetch_state_layout(client, *record));
    StateTable table{client, std::move(layout), group, *record};
    const std::vector<KeyRange> own{proto::keys_of(grant.range)};
    MR_CO_TRY_VOID(co_await table.settle(*record, own));
    KeyState row{.key = std::move(key)};
    const std::vector<KeyState*> rows{&row};
    MR_CO_TRY_VOID(co_await table.load(rows, 0, true));
    if (!row.state && row.times.due == kNoTime) co_return ok();
    had_state = true;
    row.state.reset();
    std::vector<RowChange> timer_rows;
    file_timer(row, kNoTime, timer_rows);
    BookmarkCore bookmark{client, {group.scope, group.group}, proto::nonce_in(grant.range.id())};
    MR_CO_TRY_VOID(co_await table.stage(rows, std::move(timer_rows), grant.range.id(), bookmark.number()));
    MR_CO_TRY_VOID(co_await bookmark.submit({}, range_commit(group, grant.range.id(), grant.start, grant.timers)));
    co_return co_await table.apply();
}

Task<Result<void>> settle_all(ClientCore& client, records::WorkersRecord record) {
    if (record.table().number() == 0) co_return ok();
    MR_CO_TRY(table::Layout layout, co_await fetch_state_layout(client, record));
    StateTable table{client, std::move(layout)};
    const std::vector<KeyRange> all(1);
    co_return co_await table.settle(record, all);
}

Task<Result<bool>> erase_as_worker(ClientCore& client, GroupName group, Link& link, std::string key) {
    Clock& clock = client.runtime.clock;
    Error last{ErrorCode::kUnavailable, "its key range was not free"};
    bool had_state = false;
    for (const MonotonicTime end = clock.now() + client.timeouts.connect + kEraserTakeover; clock.now() < end;) {
        MR_CO_TRY(const Link::News news, link.take_news());
        const SharedRecord record = link.record();
        const double position = Routing{record->routing()}.position_of(key);
        link.want(position);
        for (const Grant& grant : news.grants) {
            if (proto::keys_of(grant.range).contains(position) && !proto::has_outlived(*record, grant.range.id())) {
                const Result<void> done = co_await remove_state(client, group, record, grant, key, had_state);
                if (done) co_return had_state;
                last = done.error();
                if (!is_worth_retry(last) && !last.is(ErrorCode::kNotFound)) co_return last;
            }
            grant.status->end(records::RangeReport::ENDED);
        }
        if (!link.has_news()) co_await link.wait(end);
    }
    co_return std::move(last).while_doing("erasing a key of group " + group.to_string());
}

}  // namespace

WorkersRequest request_about(const GroupName& group, const group::Config& config) {
    WorkersRequest request;
    request.set_scope(group.scope);
    request.set_group(group.group);
    request.set_group_id(std::string{as_text(config.id)});
    request.set_generation(config.generation);
    return request;
}

records::WorkerSync worker_identity(const GroupName& group, const TableName& table, const std::string& name,
                                    std::chrono::milliseconds takeover) {
    records::WorkerSync identity;
    identity.set_scope(group.scope);
    identity.set_group(group.group);
    identity.mutable_table()->set_scope(table.scope);
    identity.mutable_table()->set_name(table.table);
    identity.set_name(name);
    identity.set_takeover_ms(takeover.count());
    return identity;
}

records::SkippedEvent to_record(const group::Skip& skip) {
    records::SkippedEvent record;
    record.set_scope(skip.segment.stream.scope);
    record.set_stream(skip.segment.stream.stream);
    record.set_segment(skip.segment.id.value);
    record.set_offset(skip.offset);
    record.set_checksum(skip.checksum);
    return record;
}

Error half_unmarked(const GroupName& group) {
    return {ErrorCode::kFailedPrecondition, "reader group " + group.to_string() +
                                                " is being deleted or unmarked. To finish the latter, run `millrace "
                                                "group unmark " +
                                                group.to_string() + "`"};
}

Task<Result<records::WorkersRouting>> fetch_routing(ClientCore& client, StreamName stream) {
    MR_CO_TRY(const TopicState topic,
              co_await ask_topic_state(client.controller, stream, client.controller.normally()));
    records::WorkersRouting routing;
    if (!topic.keys) co_return routing;
    routing.set_is_topic(true);
    for (const KeyRange& keys : topic.keys->partitions) {
        routing.add_lows(keys.low);
        routing.add_highs(keys.high);
    }
    co_return routing;
}

Task<Result<records::WorkersInput>> input_at(ClientCore& client, StreamName stream, group::Cut from, group::Cut until,
                                             std::vector<std::int64_t> partition_starts) {
    MR_CO_TRY(const group::Frontier start, co_await group::find_frontier(client, stream, std::move(from), until));
    group::Frontier end;
    if (!until.empty()) {
        MR_CO_TRY(end, co_await group::find_frontier(client, stream, until, {}));
    }
    records::WorkersInput input;
    *input.mutable_start() = proto::to_position(stream, places_of(start));
    *input.mutable_until() = proto::to_position(stream, places_of(end));
    input.mutable_partition_starts()->Add(partition_starts.begin(), partition_starts.end());
    co_return input;
}

Task<Result<records::WorkersReply>> describe_workers(ClientCore& client, GroupName group, bool with_positions) {
    WorkersRequest request = request_about(group, {});
    request.set_with_positions(with_positions);
    auto reply = co_await ask(client.controller, proto::kDescribeWorkersMethod, request);
    if (!reply && reply.error().is(ErrorCode::kNotFound)) co_return group::no_such_group(group);
    co_return reply;
}

// The configuration comes first, so that a reset in between makes the controller refuse the position.
Task<Result<void>> release_handled(ClientCore& client, GroupName group) {
    MR_CO_TRY(const group::Config config, co_await group::fetch_config(client.controller, group));
    MR_CO_TRY(const records::WorkersReply reply, co_await describe_workers(client, group, true));
    if (!reply.has_record() || !reply.refusal().empty() ||
        group::subscription_of(config) != GroupConfig::Subscription::kReleaseAtCheckpoint)
        co_return ok();
    const group::Offsets handled = offsets_at(MR_MUTANT("workers.release_highest") ? reply.highest() : reply.lowest());
    co_return co_await group::publish_checkpoint(client, group, config, handled, {});
}

Task<Result<std::optional<WorkersAdmin>>> WorkersAdmin::load(ClientCore& client, GroupName group) {
    MR_CO_TRY(group::Config config, co_await group::fetch_config(client.controller, group));
    MR_CO_TRY(records::WorkersReply reply, co_await describe_workers(client, group, true));
    if (!reply.has_record()) co_return std::nullopt;
    co_return std::optional{WorkersAdmin{client, std::move(group), std::move(config), std::move(reply)}};
}

Task<Result<std::optional<WorkersAdmin>>> WorkersAdmin::load_if_marked(ClientCore& client, GroupName group,
                                                                       const group::State& state) {
    if (!group::has_ranges(state)) co_return std::nullopt;
    co_return co_await load(client, std::move(group));
}

WorkersRequest WorkersAdmin::request_to(WorkersRequest::Action action) const {
    WorkersRequest request = request_about(group_, config_);
    request.set_action(action);
    request.set_request(client_->runtime.random.next() | 1);
    if (action >= WorkersRequest::KEEP) *request.mutable_table() = record().table();
    return request;
}

Task<Result<records::WorkersReply>> WorkersAdmin::send(WorkersRequest request) const {
    ControllerClient& controller = client_->controller;
    if (request.action() >= WorkersRequest::KEEP)
        co_return co_await ask(controller, proto::kResetWorkersMethod, request, controller.for_workflow());
    CallTimeouts timeouts = controller.normally();
    timeouts.changes = true;
    co_return co_await ask(controller, proto::kChangeWorkersMethod, request, timeouts);
}

// ---- Describing ----

group::State WorkersAdmin::state_at(const proto::PositionList& position) const {
    group::State state;
    state.config = config_;
    state.unassigned = offsets_at(position);
    // A recovery may have lost bookmarks, and the group must still have a description for its reset.
    const auto is_lost = [](const records::RangePositions& range) { return range.positions().empty(); };
    if (std::ranges::any_of(reply_.ranges(), is_lost)) state.unassigned.clear();
    group::Updates notes;
    for (const records::WorkersInput& input : record().inputs()) {
        group::add_starts_note(proto::stream_of(input),
                               {input.partition_starts().begin(), input.partition_starts().end()}, notes);
    }
    for (const records::SkippedEvent& skip : record().skips()) {
        const group::Segment segment{SegmentId{skip.segment()}, {skip.scope(), skip.stream()}};
        notes.emplace_back(group::SetDistance{group::skip_note({segment, skip.offset(), skip.checksum()})});
    }
    for (const group::Update& note : notes) (void)group::apply_update(state, note);
    return state;
}

Task<Result<void>> WorkersAdmin::add_ranges(GroupDescription& description) const {
    GroupDescription::Workers workers{table_of(record()), {}, reply_.refusal()};
    // A reset that keeps the states would adopt that table, so it must not pass for exact.
    if (const records::WorkersTable& table = record().table();
        workers.refusal.empty() && !table.name().empty() && table.number() == 0 && !table.adopts()) {
        workers.refusal = "no worker has got table " + workers.table.to_string() +
                          " yet. If it holds earlier states, these may not fit the group's position";
    }
    std::map<std::string, std::vector<GroupDescription::Segment>> read;  // by worker
    for (int i = 0; i < record().ranges_size(); ++i) {
        const records::RangeRecord& range = record().ranges(i);
        workers.ranges.push_back({proto::keys_of(range), range.worker_name(), 0});
        std::vector<GroupDescription::Segment>& segments = read[range.worker_name()];
        if (i >= reply_.ranges_size()) continue;
        for (const auto& [segment, offset] : offsets_at(reply_.ranges(i).positions()))
            segments.push_back({segment.stream, segment.id, offset});
    }
    description.marked = true;
    description.unassigned = std::exchange(read[""], {});
    read.erase("");
    for (auto& [name, segments] : read) description.readers.push_back({name, std::move(segments), true});
    if (workers.ranges.size() == 1) workers.ranges.front().unread_bytes = description.unread_bytes;
    for (std::size_t index = 0; index < description.streams.size() && workers.ranges.size() > 1; ++index) {
        if (description.streams[index].unread_bytes > 0)
            MR_CO_TRY_VOID(co_await add_lag(description, index, workers.ranges));
    }
    co_await add_clocks(workers.ranges);
    description.workers = std::move(workers);
    co_return ok();
}

// Only one controller has the workers' reports, and the description is useful without them.
Task<void> WorkersAdmin::add_clocks(std::vector<GroupDescription::Range>& ranges) const {
    const auto is_unassigned = [](const GroupDescription::Range& range) { return range.worker.empty(); };
    if (std::ranges::any_of(record().inputs(), &records::WorkersInput::is_pruned) ||
        std::ranges::all_of(ranges, is_unassigned))
        co_return;
    WorkersRequest request = request_about(group_, {});
    request.set_with_reports(true);
    ControllerClient& controller = client_->controller;
    const auto reply = co_await ask(controller, proto::kDescribeWorkersMethod, request, controller.briefly());
    if (!reply) co_return;
    for (const records::RangeReport& report : reply->reports()) {
        const auto found = std::ranges::find(record().ranges(), report.id(), &records::RangeRecord::id);
        if (found == record().ranges().end()) continue;
        GroupDescription::Range& range = ranges[static_cast<std::size_t>(found - record().ranges().begin())];
        if (report.clock_ms() > 0) range.clock = EventTime{std::chrono::milliseconds{report.clock_ms()}};
        for (const int input : report.stalled_inputs()) {
            if (input >= 0 && input < record().inputs_size())
                range.waits_for.push_back(proto::stream_of(record().inputs(input)));
        }
    }
}

Task<Result<void>> WorkersAdmin::add_lag(const GroupDescription& description, std::size_t index,
                                         std::vector<GroupDescription::Range>& ranges) const {
    const StreamName stream = description.streams[index].position.stream;
    const auto input =
        std::ranges::find(record().inputs(), stream, [](const auto& one) { return proto::stream_of(one); });
    if (input == record().inputs().end()) co_return ok();
    MR_CO_TRY(const std::vector<group::UnreadPart> parts, co_await group::unread_parts(*client_, description, index));
    const SegmentPlaces lowest = proto::to_places(reply_.lowest())[stream];
    SegmentPlaces known = lowest;
    // Newest first, because an epoch also lists the older segments that are still open.
    for (auto part = parts.rbegin(); part != parts.rend(); ++part) {
        if (known.contains(part->segment)) continue;
        MR_CO_TRY(const auto epoch, co_await client_->controller.epoch_segments(stream, part->segment.epoch()));
        for (const auto& [id, keys] : epoch) known.emplace(id, SegmentPlace{keys});
    }
    for (int i = 0; i < record().ranges_size(); ++i) {
        const KeyRange read = proto::keys_read(record().ranges(i), *input);
        const SegmentPlaces own =
            i < reply_.ranges_size() ? proto::to_places(reply_.ranges(i).positions())[stream] : lowest;
        for (const group::UnreadPart& part : parts) {
            const KeyRange keys = known[part.segment].keys;
            const auto place = own.find(part.segment);
            const bool is_named = place != own.end();
            if (!read.overlaps(keys) || has_passed(own, read, part.segment, keys) ||
                (is_named && place->second.has_ended))
                continue;
            const std::int64_t handled = is_named ? place->second.offset - part.offset : 0;
            ranges[static_cast<std::size_t>(i)].unread_bytes +=
                part.bytes - std::clamp<std::int64_t>(handled, 0, part.bytes);
        }
    }
    co_return ok();
}

// ---- Changing ----

Task<Result<bool>> WorkersAdmin::skip(group::Skip event) const {
    WorkersRequest request = request_to(WorkersRequest::SKIP);
    *request.add_skips() = to_record(event);
    MR_CO_TRY(const records::WorkersReply reply, co_await send(std::move(request)));
    co_return reply.is_new();
}

Task<Result<void>> WorkersAdmin::remove_worker(std::string name) const {
    if (name.empty() || std::ranges::count(record().ranges(), name, &records::RangeRecord::worker_name) == 0)
        co_return Error{ErrorCode::kNotFound, "reader group " + group_.to_string() + " has no reader " + name};
    WorkersRequest request = request_to(WorkersRequest::REMOVE_WORKER);
    request.set_name(name);
    MR_CO_TRY_VOID(co_await send(std::move(request)));
    co_return ok();
}

Task<Result<records::WorkersCheckpoint>> WorkersAdmin::checkpoint(std::string name, MonotonicTime deadline) const {
    if (record().checkpoint().name() == name)
        co_return Error{ErrorCode::kAlreadyExists, "the group already has a checkpoint " + name};
    WorkersRequest request = request_to(WorkersRequest::CHECKPOINT);
    request.set_name(name);
    for (;;) {
        MR_CO_TRY(const records::WorkersReply reply, co_await send(request));
        if (reply.laggard().empty()) co_return reply.record().checkpoint();
        if (client_->runtime.clock.now() < deadline) continue;
        co_return Error{ErrorCode::kTimedOut, "checkpoint " + name + " was not taken, because " + reply.laggard() +
                                                  " is behind the others. Try again when its workers have caught up"};
    }
}

// Each range goes on where it is, so none may stand behind events that the restore has lost.
Task<Result<void>> WorkersAdmin::check_not_ahead() const {
    for (const auto& [stream, places] : proto::to_places(reply_.highest())) {
        MR_CO_TRY(const std::uint32_t history, co_await group::history_in(*client_, stream, true));
        Position furthest{stream, {}, history};
        for (const auto& [id, place] : places) furthest.offsets[id] = place.has_ended ? 0 : place.offset;
        if (furthest.offsets.empty() || !config_.from.contains(stream)) continue;
        const auto standing = co_await find_saved_position(*client_, "the position of a key range", furthest);
        if (!standing && !standing.error().is(ErrorCode::kNotFound)) co_return standing.error();
    }
    co_return ok();
}

Task<Result<void>> WorkersAdmin::reset(GroupConfig config, WorkerReset how) const {
    if (record().is_closed()) co_return half_unmarked(group_);
    MR_CO_TRY(const group::Config next, co_await group::to_stored_config(*client_, config));
    if (how.keeps_position && predates_restore()) MR_CO_TRY_VOID(co_await check_not_ahead());
    const bool clears = how.states == WorkerReset::States::kClear;
    WorkersRequest request = request_to(clears ? WorkersRequest::CLEAR : WorkersRequest::KEEP);
    request.set_config(group::serialized_config(group_, next));
    MR_CO_TRY(*request.mutable_routing(), co_await fetch_routing(*client_, config.streams.front().stream));
    const proto::PlacesByStream lowest = proto::to_places(reply_.lowest());
    std::ranges::sort(config.streams, {}, &GroupStream::stream);
    for (const auto& [stream, from, until] : config.streams) {
        group::Cut cut = next.from.at(stream);
        std::vector<std::int64_t> starts;
        if (from) {
            starts = from->partition_starts;
        } else {
            starts = co_await find_partition_starts(*client_, stream);
            MR_CO_TRY(cut, co_await client_->controller.head(stream));
        }
        MR_CO_TRY(records::WorkersInput input, co_await input_at(*client_, stream, cut, next.end_of(stream), starts));
        // A new stream of the same name has other segments, and no range has a position in it.
        if (const auto old = lowest.find(stream); how.keeps_position && old != lowest.end() && !old->second.empty()) {
            MR_CO_TRY(const bool is_new, co_await group::was_replaced(*client_, stream, old->second.rbegin()->first));
            input.set_keeps_position(!is_new);
        }
        *request.add_inputs() = std::move(input);
    }
    MR_CO_TRY_VOID(co_await send(std::move(request)));
    co_return ok();
}

Task<Result<group::Config>> WorkersAdmin::close() const {
    const std::string group = group_.to_string();
    if (!reply_.refusal().empty()) co_return Error{ErrorCode::kFailedPrecondition, reply_.refusal()};
    for (const records::RangeRecord& range : record().ranges()) {
        if (range.worker() == 0) continue;
        co_return Error{ErrorCode::kFailedPrecondition,
                        "worker " + range.worker_name() + " has keys of group " + group +
                            ". Stop that worker, or if it is dead, run `millrace group remove-reader " + group + " " +
                            range.worker_name() + "`"};
    }
    if (!reply_.laggard().empty()) {
        co_return Error{ErrorCode::kFailedPrecondition,
                        "the key ranges of group " + group + " stand at different events. Run one worker until " +
                            "`millrace group describe " + group + "` shows one key range, and close it"};
    }
    group::Config next = config_;
    const group::Offsets offsets = offsets_at(reply_.lowest());
    for (auto& [stream, from] : next.from) {
        MR_CO_TRY(group::Frontier frontier,
                  co_await group::find_frontier(*client_, stream, group::cut_of(offsets, stream), next.end_of(stream)));
        from = std::move(frontier.active);
    }
    MR_CO_TRY_VOID(co_await settle_all(*client_, record()));
    WorkersRequest request = request_to(WorkersRequest::CLOSE);
    request.set_revision(record().revision());
    request.set_config(group::serialized_config(group_, next));
    MR_CO_TRY_VOID(co_await send(std::move(request)));
    ++next.generation;
    co_return next;
}

// A closed record keeps workers out until the group's state has the position, so each step can be repeated.
Task<Result<void>> WorkersAdmin::unmark() const {
    group::Config next = config_;
    if (!record().is_closed()) {
        MR_CO_TRY(next, co_await close());
    }
    MR_CO_TRY(const group::Update first, co_await group::first_state(*client_, next));
    group::Updates updates{first};
    const group::State notes = state();
    for (const auto& [note, distance] : notes.distances) updates.emplace_back(group::SetDistance{note, distance});
    group::Replica replica{*client_, group_};
    Result<void> written = co_await replica.refresh();
    if (written) {
        written = co_await replica.write([&](const group::State& now) {
            return now.config.generation < next.generation ? updates : group::Updates{};
        });
    }
    co_await replica.close();
    MR_CO_TRY_VOID(written);
    WorkersRequest request = request_to(WorkersRequest::REMOVE);
    request.set_generation(next.generation);
    MR_CO_TRY_VOID(co_await send(std::move(request)));
    co_return ok();
}

Task<Result<void>> WorkersAdmin::complete_commits() const {
    if (record().table().number() == 0 || !reply_.refusal().empty()) co_return ok();
    std::set<std::string> names;
    for (const records::RangeRecord& range : record().ranges()) {
        if (range.worker() != 0) names.insert(range.worker_name());
    }
    for (const std::string& name : names) MR_CO_TRY_VOID(co_await remove_worker(name));
    MR_CO_TRY(const records::WorkersReply now, co_await describe_workers(*client_, group_, false));
    co_return co_await settle_all(*client_, now.record());
}

Task<Result<bool>> WorkersAdmin::erase_key(std::string key) const {
    if (record().is_closed()) co_return half_unmarked(group_);
    const auto link =
        std::make_shared<Link>(*client_, worker_identity(group_, table_of(record()), "erase-key", kEraserTakeover),
                               record(), std::make_shared<Doorbell>());
    link->want(Routing{record().routing()}.position_of(key));
    MR_CO_TRY_VOID(co_await link->start());
    const Result<bool> erased = co_await erase_as_worker(*client_, group_, *link, std::move(key));
    // If this fails, the other workers take the range after a pause.
    (void)co_await link->leave();
    co_return erased;
}

}  // namespace millrace::client::keyed
