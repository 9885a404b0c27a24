// SPDX-License-Identifier: Apache-2.0
//
// The fake segment store, and the changes that tests make to the stream.
#include "client/testing/fake_cluster.h"

#include <algorithm>
#include <utility>

#include "common/base/binary.h"

namespace millrace::client::testing {

struct FakeCluster::Peer {
    explicit Peer(Runtime runtime, std::unique_ptr<ByteStream> stream) : connection{runtime, std::move(stream)} {}

    struct Writer {
        std::int64_t last_acknowledged = kNoEventNumber;
        bool failed = false;
        std::string token{};
        SegmentId segment{};
    };
    transport::Connection connection;
    std::size_t store = 0;
    wire::AppendAssembler assembler;
    std::map<WriterId, Writer> writers;
    std::vector<wire::DataAppended> silent;
    std::vector<wire::ReadSegment> reads;

    void send(const wire::Message& message) {
        ByteBuffer frame;
        wire::encode(message, frame);
        connection.send(std::move(frame));
    }
    void acknowledge(wire::DataAppended ack) {
        ack.previous_event_number = std::exchange(writers.at(ack.writer_id).last_acknowledged, ack.event_number);
        send(ack);
    }
};

class FakeChannel final : public rpc::Channel {
public:
    explicit FakeChannel(FakeCluster& cluster) : cluster_{cluster} {}

    Task<Result<std::string>> call(std::string method, std::string body, Deadline deadline, rpc::Metadata) override {
        if (cluster_.controller_delay.count() > 0) {
            co_await sleep_for(cluster_.runtime_.clock, cluster_.controller_delay);
        }
        if (deadline.passed(cluster_.runtime_.clock)) co_return Error{ErrorCode::kTimedOut, "too late"};
        co_return cluster_.answer(std::move(method), std::move(body));
    }
    Task<void> close() override { co_return; }

private:
    FakeCluster& cluster_;
};

std::vector<std::string> payloads_of(ByteView bytes) {
    std::vector<std::string> payloads;
    BigEndianReader reader{bytes};
    while (reader.remaining() > 0) {
        MR_CHECK(reader.i32() == 0);
        const std::uint32_t length = reader.u32();
        payloads.emplace_back(as_text(reader.bytes(length)));
        MR_CHECK(!reader.failed());
    }
    return payloads;
}

std::vector<std::string> FakeSegment::events() const { return payloads_of(data.view()); }

FakeCluster::FakeCluster(Runtime runtime, StreamName stream, std::size_t segments)
    : runtime_{runtime}, stream_{std::move(stream)} {
    make_anew(segments);
}

void FakeCluster::make_anew(std::size_t segments) {
    segments_.clear();
    epoch_ = 0;
    for (std::size_t i = 0; i < segments; ++i) {
        FakeSegment segment;
        segment.id = SegmentId::of(next_number_++, StreamEpoch{0});
        const auto bound = [&](std::size_t n) { return static_cast<double>(n) / static_cast<double>(segments); };
        segment.range = {bound(i), bound(i + 1)};
        segments_.emplace(segment.id, std::move(segment));
    }
    wake_reads();
}

FakeCluster::~FakeCluster() = default;

Task<Result<void>> FakeCluster::start(std::string host, std::string bind) {
    host_ = std::move(host);
    bind_ = std::move(bind);
    return add_store();
}

Task<Result<void>> FakeCluster::add_store() {
    MR_CO_TRY(auto listener, co_await runtime_.network.listen(Endpoint{bind_, 0}));
    listeners_.push_back(std::move(listener));
    gate_.spawn(runtime_.executor,
                [this, store = listeners_.size() - 1]() -> Task<void> { co_await accept_loop(store); });
    co_return ok();
}

void FakeCluster::kill_store(std::size_t store) {
    killed_.insert(store);
    for (auto& peer : peers_) {
        if (peer->store == store) peer->connection.shut(Error{ErrorCode::kClosed, "killed"});
    }
}

Task<void> FakeCluster::close() {
    gate_.shut();
    for (auto& listener : listeners_) listener->close();
    cut_connections();
    co_await gate_.close();
}

std::unique_ptr<rpc::Channel> FakeCluster::channel() { return std::make_unique<FakeChannel>(*this); }

void FakeCluster::cut_connections() {
    for (auto& peer : peers_) peer->connection.shut(Error{ErrorCode::kClosed, "cut"});
}

Task<void> FakeCluster::accept_loop(std::size_t store) {
    while (!gate_.closed()) {
        auto stream = co_await listeners_[store]->accept();
        if (!stream) {
            if (stream.error().is(ErrorCode::kClosed)) co_return;
            continue;
        }
        if (refuse_connections || killed_.contains(store) || gate_.closed()) continue;
        ++connections_made;
        auto peer = std::make_shared<Peer>(runtime_, std::move(*stream));
        peer->store = store;
        gate_.spawn(runtime_.executor, [this, peer]() -> Task<void> { co_await serve(peer); });
    }
}

Task<void> FakeCluster::serve(std::shared_ptr<Peer> peer) {
    peers_.push_back(peer);
    bool keep_going = true;
    while (keep_going && !gate_.closed()) {
        auto frames = co_await peer->connection.receive();
        if (!frames) break;
        for (const wire::Frame& frame : *frames) {
            auto message = wire::decode(frame);
            keep_going = message.ok() && handle(*peer, std::move(*message));
            if (!keep_going) break;
            if (append_delay.count() > 0 && frame.type == wire::FrameType::kAppendBlockEnd) {
                co_await sleep_for(runtime_.clock, append_delay);
            }
        }
    }
    peers_.remove(peer);
    co_await peer->connection.close_after_drain(Deadline::after(runtime_.clock, std::chrono::seconds{1}));
}

FakeSegment* FakeCluster::find(const std::string& name) {
    const auto parsed = parse_segment_name(name);
    if (!parsed || parsed->stream != stream_) return nullptr;
    const auto found = segments_.find(parsed->segment);
    return found == segments_.end() || found->second.deleted ? nullptr : &found->second;
}

bool FakeCluster::turned_away(Peer& peer, wire::RequestId request, const std::string& name) {
    const FakeSegment* const segment = find(name);
    if (segment == nullptr || owners[segment->id] == peer.store) return false;
    peer.send(wire::WrongHost{request, name, "", "the container has moved\n\tat a line of a stack trace"});
    return true;
}

bool FakeCluster::refuses(Peer& peer, wire::RequestId request, const std::string& token, Permission needed) {
    if (token_life.count() == 0) return false;
    const auto found = tokens.find(token);
    const bool valid = found != tokens.end() && found->second.permission >= needed && !store_has_other_key;
    if (valid && runtime_.clock.now() < found->second.expires_at) return false;
    ++token_refusals;
    peer.send(wire::AuthTokenCheckFailed{request, valid ? "it has expired" : "it is not valid", valid ? 1 : 0});
    return true;
}

bool FakeCluster::handle(Peer& peer, wire::Message message) {
    if (mute || frozen.contains(peer.store)) return true;
    if (std::holds_alternative<wire::Hello>(message)) {
        peer.send(wire::Hello{});
    } else if (std::holds_alternative<wire::KeepAlive>(message)) {
        peer.send(wire::KeepAlive{});
    } else if (const auto* setup = std::get_if<wire::SetupAppend>(&message)) {
        return set_up(peer, *setup);
    } else if (auto* block = std::get_if<wire::AppendBlockEnd>(&message)) {
        return append(peer, std::move(*block));
    } else if (const auto* bytes = std::get_if<wire::ConditionalBlockEnd>(&message)) {
        append_at(peer, *bytes);
    } else if (const auto* read = std::get_if<wire::ReadSegment>(&message)) {
        if (break_read && break_read()) return false;
        if (refuses(peer, read->request_id, read->delegation_token, Permission::kRead)) return true;
        if (!try_read(peer, *read)) peer.reads.push_back(*read);
    } else if (const auto* ask = std::get_if<wire::GetStreamSegmentInfo>(&message)) {
        if (refuses(peer, ask->request_id, ask->delegation_token, Permission::kRead)) return true;
        if (turned_away(peer, ask->request_id, ask->segment)) return true;
        FakeSegment* const segment = find(ask->segment);
        if (segment == nullptr) {
            peer.send(wire::NoSuchSegment{ask->request_id, ask->segment, "", -1});
        } else {
            peer.send(wire::StreamSegmentInfo{ask->request_id, ask->segment, true, segment->sealed, false, 0,
                                              static_cast<std::int64_t>(segment->data.size()), segment->start_offset});
        }
    } else {
        return false;
    }
    return true;
}

bool FakeCluster::set_up(Peer& peer, const wire::SetupAppend& setup) {
    ++setups;
    if (!peer.assembler.setup_append(setup)) return false;
    std::erase_if(peer.silent, [&](const wire::DataAppended& ack) { return ack.writer_id == setup.writer_id; });
    peer.writers[setup.writer_id].failed = true;
    if (refuses(peer, setup.request_id, setup.delegation_token, Permission::kReadUpdate)) return true;
    if (!setup_refusal.empty()) {
        peer.send(wire::ErrorMessage{setup.request_id, setup.segment, setup_refusal, 0});
        return true;
    }
    if (turned_away(peer, setup.request_id, setup.segment)) return true;
    FakeSegment* const segment = find(setup.segment);
    if (segment == nullptr) {
        peer.send(wire::NoSuchSegment{setup.request_id, setup.segment, "", -1});
        return true;
    }
    if (halted.contains(segment->id)) {
        const bool in_use = std::ranges::any_of(peer.writers, [](const auto& other) { return !other.second.failed; });
        if (in_use) peer.send(wire::WrongHost{setup.request_id, setup.segment, "", "the container has halted"});
        return in_use;
    }
    const auto last = segment->last_number.find(setup.writer_id);
    const std::int64_t number = last == segment->last_number.end() ? kNoEventNumber : last->second;
    peer.writers[setup.writer_id] = {number, false, setup.delegation_token, segment->id};
    peer.send(wire::AppendSetup{setup.request_id, setup.segment, setup.writer_id, number});
    return true;
}

bool FakeCluster::append(Peer& peer, wire::AppendBlockEnd block) {
    auto append = peer.assembler.append_block_end(std::move(block));
    if (!append) return false;
    ++appends;
    const WriterId id = append->writer->id;
    Peer::Writer& writer = peer.writers.at(id);
    if (writer.failed) return true;
    writer.failed = refuses(peer, append->request_id, writer.token, Permission::kReadUpdate) ||
                    turned_away(peer, append->request_id, append->writer->segment);
    if (writer.failed) return true;
    FakeSegment* const segment = find(append->writer->segment);
    if (segment == nullptr) {
        writer.failed = true;
        peer.send(wire::NoSuchSegment{append->request_id, append->writer->segment, "", -1});
        return true;
    }
    if (segment->sealed) {
        writer.failed = true;
        peer.send(wire::SegmentIsSealed{append->request_id, append->writer->segment, "", append->event_number});
        return true;
    }
    const AppendFate fate = on_append ? on_append(*segment, *append) : AppendFate::kStore;
    switch (fate) {
        case AppendFate::kBreakBefore:
            return false;
        case AppendFate::kRefuseNumber:
            peer.send(wire::InvalidEventNumber{id, append->request_id, "", append->event_number});
            return false;
        case AppendFate::kWrongHost:
        case AppendFate::kTurnAway:
            writer.failed = true;
            peer.send(wire::WrongHost{append->request_id, append->writer->segment, "", ""});
            return fate == AppendFate::kTurnAway;
        default:
            break;
    }
    // Like the real store's compare-and-set: a writer's event numbers must increase.
    std::int64_t& last = segment->last_number.try_emplace(id, kNoEventNumber).first->second;
    MR_CHECK(append->event_number > last);
    last = append->event_number;
    for (const Bytes& piece : append->data.pieces()) segment->data.append(piece);
    wake_reads();
    if (fate == AppendFate::kBreakAfter) return false;
    if (fate == AppendFate::kGarble) {
        peer.connection.send(from_hex("00000309 00000000"));
        return true;
    }
    const auto length = static_cast<std::int64_t>(segment->data.size());
    const wire::DataAppended ack{id, append->event_number, kNoEventNumber, append->request_id, length};
    if (fate == AppendFate::kStoreSilently)
        peer.silent.push_back(ack);
    else
        peer.acknowledge(ack);
    return true;
}

void FakeCluster::append_at(Peer& peer, const wire::ConditionalBlockEnd& block) {
    const Peer::Writer& writer = peer.writers.at(block.writer_id);
    if (refuses(peer, block.request_id, writer.token, Permission::kReadUpdate)) return;
    FakeSegment& segment = segments_.at(writer.segment);
    MR_CHECK(block.expected_offset == static_cast<std::int64_t>(segment.data.size()));
    segment.data.append(block.data.view());
    segment.last_number[block.writer_id] = block.event_number;
    peer.acknowledge({block.writer_id, block.event_number, kNoEventNumber, block.request_id,
                      static_cast<std::int64_t>(segment.data.size())});
}

void FakeCluster::release() {
    for (auto& peer : peers_) {
        for (const wire::DataAppended& ack : std::exchange(peer->silent, {})) peer->acknowledge(ack);
    }
}

bool FakeCluster::try_read(Peer& peer, const wire::ReadSegment& read) {
    if (frozen.contains(peer.store)) return false;
    if (listeners_.size() > 1 && turned_away(peer, read.request_id, read.segment)) return true;
    const FakeSegment* const segment = find(read.segment);
    if (segment == nullptr) {
        peer.send(wire::NoSuchSegment{read.request_id, read.segment, "", read.offset});
        return true;
    }
    const auto length = static_cast<std::int64_t>(segment->data.size());
    if (read.offset < segment->start_offset) {
        peer.send(wire::SegmentIsTruncated{read.request_id, read.segment, segment->start_offset, "", read.offset});
        return true;
    }
    if (read.offset >= length && !segment->sealed) return false;
    if (token_life.count() > 0 && runtime_.clock.now() >= tokens[read.delegation_token].expires_at) {
        peer.send(wire::SegmentRead{read.segment, read.offset, false, false, {}, read.request_id});
        return true;
    }
    if (read.offset > length) {
        peer.send(wire::ErrorMessage{read.request_id, read.segment, "offset beyond the end", 0});
        return true;
    }
    if (read.offset >= segment->lost.first && read.offset < segment->lost.second) {
        peer.send(wire::ErrorMessage{read.request_id, read.segment, "corrupt data: the object is lost", -1});
        return true;
    }
    std::int64_t count = std::min<std::int64_t>(length - read.offset, std::max(read.suggested_length, 1));
    if (read.offset < segment->lost.first) count = std::min(count, segment->lost.first - read.offset);
    if (read_limit) count = std::min(count, static_cast<std::int64_t>(read_limit()));
    const bool end = segment->sealed && read.offset + count == length;
    const ByteView data =
        segment->data.view().subspan(static_cast<std::size_t>(read.offset), static_cast<std::size_t>(count));
    peer.send(wire::SegmentRead{read.segment, read.offset, !segment->sealed && read.offset + count == length, end,
                                Bytes::copy_of(data), read.request_id});
    return true;
}

void FakeCluster::wake_reads() {
    for (auto& peer : peers_) {
        std::erase_if(peer->reads, [&](const wire::ReadSegment& read) { return try_read(*peer, read); });
    }
}

std::size_t FakeCluster::waiting_reads() const {
    std::size_t count = 0;
    for (const auto& peer : peers_) count += peer->reads.size();
    return count;
}

std::vector<SegmentId> FakeCluster::prepare_scale(const std::vector<SegmentId>& old,
                                                  const std::vector<KeyRange>& ranges) {
    ++epoch_;
    std::vector<SegmentId> made;
    for (const KeyRange& range : ranges) {
        FakeSegment segment;
        segment.id = SegmentId::of(next_number_++, StreamEpoch{epoch_});
        segment.range = range;
        for (const SegmentId id : old) {
            FakeSegment& before = segments_.at(id);
            if (!before.range.overlaps(range)) continue;
            segment.predecessors.push_back(id);
            before.successors.push_back(segment.id);
        }
        made.push_back(segment.id);
        segments_.emplace(segment.id, std::move(segment));
    }
    for (const SegmentId id : old) segments_.at(id).current = false;
    return made;
}

std::vector<SegmentId> FakeCluster::scale(const std::vector<SegmentId>& old, const std::vector<KeyRange>& ranges) {
    auto made = prepare_scale(old, ranges);
    for (const SegmentId id : old) seal(id);
    return made;
}

void FakeCluster::seal(SegmentId id) {
    FakeSegment& segment = segments_.at(id);
    segment.sealed = true;
    const std::string name = segment_name(stream_, id);
    for (auto& peer : peers_) {
        // Waiting tail reads get the other of the two valid replies, so that tests cover both.
        std::erase_if(peer->reads, [&](const wire::ReadSegment& read) {
            if (read.segment != name) return false;
            peer->send(wire::SegmentIsSealed{read.request_id, name, "", read.offset});
            return true;
        });
    }
}

void FakeCluster::seal_stream() {
    sealed_ = true;
    for (auto& [id, segment] : segments_) {
        if (segment.current) seal(id);
        segment.current = false;
    }
}

void FakeCluster::truncate(SegmentId id, std::int64_t offset) { segments_.at(id).start_offset = offset; }

void FakeCluster::delete_stream() {
    stream_deleted_ = true;
    for (auto& [id, segment] : segments_) segment.deleted = true;
    wake_reads();
}

void FakeCluster::put(SegmentId id, std::string_view payload) {
    FakeSegment& segment = segments_.at(id);
    MR_CHECK(!segment.sealed);
    BigEndianWriter writer{segment.data};
    writer.i32(0);
    writer.u32(static_cast<std::uint32_t>(payload.size()));
    writer.bytes(as_bytes(payload));
    wake_reads();
}

std::vector<SegmentId> FakeCluster::current() const {
    std::vector<SegmentId> ids;
    for (const auto& [id, segment] : segments_) {
        if (segment.current) ids.push_back(id);
    }
    return ids;
}

namespace {

// "key#12" -> {"key", 12}
std::pair<std::string, std::uint64_t> key_and_number(const std::string& event) {
    const std::size_t mark = event.find('#');
    MR_CHECK(mark != std::string::npos);
    return {event.substr(0, mark), std::stoull(event.substr(mark + 1))};
}

}  // namespace

std::string check_order(const std::vector<std::string>& events, const std::map<std::string, std::uint64_t>& written) {
    std::map<std::string, std::uint64_t> next;
    for (const std::string& event : events) {
        const auto [key, number] = key_and_number(event);
        if (number != next[key]) {
            return "key " + key + ": event " + std::to_string(number) + " where " + std::to_string(next[key]) +
                   " was expected";
        }
        ++next[key];
    }
    for (const auto& [key, count] : written) {
        if (next[key] != count) {
            return "key " + key + ": " + std::to_string(next[key]) + " events of " + std::to_string(count);
        }
    }
    return "";
}

std::string check_stored(const FakeCluster& cluster, const std::map<std::string, std::uint64_t>& written) {
    // Ids are ordered by age, so a reader could have read the segments in this order.
    std::vector<std::string> events;
    for (const auto& [id, segment] : cluster.segments()) {
        for (std::string& event : segment.events()) events.push_back(std::move(event));
    }
    return check_order(events, written);
}

}  // namespace millrace::client::testing
