// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie/bookie_port.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <utility>

#include "common/base/binary.h"
#include "common/runtime/crossing.h"
#include "common/telemetry/log.h"
#include "common/telemetry/stray_clients.h"
#include "segmentstore/log/bookie_protocol/fields.h"
#include "segmentstore/log/ledger/bookie_connection.h"

namespace millrace::bookie {

namespace {

using bookkeeper::kFrameLengthBytes;
using bookkeeper::Operation;

// One receive takes several entries of the usual 16 KB. A larger frame is read into memory of its own.
constexpr std::size_t kReceiveBytes = 64 * 1024;
// The memory of a request besides its entry: callbacks, the journal's record, a short response.
constexpr std::size_t kRequestBytes = 4 * 1024;
// One connection may take this part of the budget.
constexpr std::size_t kPeerPart = 4;
// The pool for large frames may keep this part of the budget on top of it.
constexpr std::size_t kPooledPart = 4;
constexpr std::size_t kResponsesPerWrite = 32;
constexpr std::chrono::milliseconds kAcceptPause{100};
// Millrace's own readers never poll, so a poll may be this coarse.
constexpr std::chrono::milliseconds kPollStep{100};
constexpr std::int64_t kPollMillisecondsMax = 30'000;

Error ended() { return {ErrorCode::kClosed, "the connection has ended"}; }

bool introduces_lane(const Bytes& frame) {
    const Result<bookkeeper::Request> request = bookkeeper::decode_request(frame);
    return request && request->ledger == ledger::kNameLedger && request->entry == EntryId{1};
}

// BookKeeper's list of entries: a header of 64 bytes, then one group for each run.
ByteBuffer encode_runs(const std::vector<LedgerStore::Run>& runs) {
    constexpr std::size_t kListHeaderBytes = 64;
    ByteBuffer list;
    BigEndianWriter out{list};
    out.u32(0);  // version
    out.u32(static_cast<std::uint32_t>(runs.size()));
    list.resize(kListHeaderBytes, std::byte{0});
    for (const LedgerStore::Run& run : runs) {
        out.i64(run.first.number());
        out.i64(run.first.number());
        out.u32(run.count);
        out.u32(0);  // no period
    }
    return list;
}

}  // namespace

struct BookiePort::Peer {
    struct Outgoing {
        std::vector<Bytes> pieces;
        Grant grant;
    };

    explicit Peer(Loop& home) : loop{home} {}

    Loop& loop;
    std::unique_ptr<ByteStream> stream;  // null once it has moved to another loop
    std::string address;
    LaneHost lane;  // null for other connections
    bool over = false;
    std::size_t reserved = 0;  // by the requests whose responses have not left yet
    MemoryBudget::Wait memory_wait;
    std::deque<Outgoing> out;
    Signal sendable;
    Signal released;  // `reserved` has fallen, or the connection is over

    void respond(std::vector<Bytes> pieces, Grant grant) {
        if (over) return;
        out.push_back({std::move(pieces), std::move(grant)});
        sendable.notify_all();
    }
    void end() {
        if (std::exchange(over, true)) return;
        if (stream) stream->close();
        memory_wait.cancel();
        sendable.notify_all();
        released.notify_all();
    }
    void drop(const std::string& reason) {
        if (!over) MR_LOG_WARN("ledger connection closed", {"peer", address}, {"reason", reason});
        end();
    }
};

BookiePort::BookiePort(Runtime runtime, std::shared_ptr<SharedStore> store, const BookieOptions& options)
    : runtime_{runtime},
      store_{std::move(store)},
      others_{options.loops},
      id_{options.id},
      key_{bookkeeper::master_key(options.password)},
      memory_{std::max(options.memory_bytes, bookkeeper::kFrameBytesMax + kRequestBytes)},
      frames_{{.bytes_max = options.memory_bytes / kPooledPart}} {
    loops_.emplace_back(runtime, StoreCalls{runtime.executor, store_});
    if (others_ == nullptr) return;
    for (const Runtime& other : others_->runtimes) loops_.emplace_back(other, StoreCalls{other.executor, store_});
}

Task<Result<Endpoint>> BookiePort::listen(Endpoint endpoint) {
    MR_CHECK(!listener_);
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    MR_CO_TRY(std::unique_ptr<Listener> listener, co_await runtime_.network.listen(std::move(endpoint)));
    if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the bookie has stopped"};
    listener_ = std::move(listener);
    gate_.spawn(runtime_.executor, [this] { return accept(); });
    co_return listener_->local();
}

void BookiePort::Loop::shut() {
    gate.shut();
    for (const PeerPtr& peer : peers) peer->end();
}

void BookiePort::shut() {
    // A journal can fail after the port has closed, and then nothing would wait for the posts.
    if (gate_.closed()) return;
    gate_.shut();
    if (listener_) listener_->close();
    loops_.front().shut();
    for (std::size_t i = 1; i < loops_.size(); ++i) post(loops_[i].runtime.executor, [this, i] { loops_[i].shut(); });
}

Task<void> BookiePort::close() {
    shut();
    co_await gate_.close();
    co_await loops_.front().gate.close();
    for (std::size_t i = 1; i < loops_.size(); ++i) {
        (void)co_await on(loops_[i].runtime.executor, [this, i]() -> Task<bool> {
            co_await loops_[i].gate.close();
            co_return true;
        });
    }
}

Task<void> BookiePort::accept() {
    while (!gate_.closed()) {
        auto stream = co_await listener_->accept();
        if (gate_.closed() || (!stream && stream.error().is(ErrorCode::kClosed))) break;
        if (!stream) {
            MR_LOG_WARN("ledger connection not accepted", {"error", stream.error()});
            co_await sleep_for(runtime_.clock, kAcceptPause);
            continue;
        }
        const auto connections =
            std::ranges::count_if(loops_.front().peers, [](const PeerPtr& one) { return !one->lane; });
        if (std::cmp_greater_equal(connections, kConnectionsMax)) {
            MR_LOG_WARN("ledger connection closed", {"peer", (*stream)->peer()},
                        {"reason", "the bookie has " + std::to_string(connections) + " connections, its limit"});
            continue;
        }
        ++loops_.front().connections;
        start(loops_.front(), std::move(*stream), {}, nullptr);
    }
}

// Returns true if the main loop is rid of the lane, which has moved or was refused. Its node can do without it.
// REQUIRES: the main loop has not answered the peer yet.
bool BookiePort::place_lane(Peer& peer, ByteView received) {
    const std::string host = peer.address.substr(0, peer.address.rfind(':'));
    std::erase_if(lanes_, [](const auto& one) { return one.expired(); });
    const auto of_host = std::ranges::count_if(lanes_, [&host](const auto& one) {
        const LaneHost its = one.lock();
        return its && *its == host;
    });
    // A machine that freezes may leave half an entry on each lane, and its main connection may hold a quarter of the
    // memory. The other machines must keep a quarter.
    const std::size_t of_host_max = memory_.bytes_max() / 2 / kEntryBytesMax;
    if (peer.over || lanes_.size() >= kLanesMax || std::cmp_greater_equal(of_host, of_host_max)) return true;
    lanes_.push_back(peer.lane = std::make_shared<const std::string>(host));
    if (loops_.size() == 1) return false;
    Loop& loop = *std::ranges::min_element(loops_.begin() + 1, loops_.end(), {},
                                           [](const Loop& one) { return one.connections.load(); });
    if (!others_->move(*peer.stream, loop.runtime.executor)) return false;
    ++loop.connections;
    // This arrives before the post of shut().
    post(loop.runtime.executor, [this, &loop, lane = peer.lane, stream = std::move(peer.stream),
                                 received = Bytes::copy_of(received)]() mutable {
        start(loop, std::move(stream), std::move(received), std::move(lane));
    });
    return true;
}

void BookiePort::start(Loop& loop, std::unique_ptr<ByteStream> stream, Bytes received, LaneHost lane) {
    const auto peer = std::make_shared<Peer>(loop);
    peer->stream = std::move(stream);
    peer->address = peer->stream->peer();
    peer->lane = std::move(lane);
    loop.peers.push_back(peer);
    metrics_.connections.add(1);
    loop.gate.spawn(loop.runtime.executor,
                    [this, peer, received = std::move(received)] { return serve(peer, received); });
    loop.gate.spawn(loop.runtime.executor, [this, peer] { return send(peer); });
}

Task<void> BookiePort::serve(PeerPtr peer, Bytes begun) {
    const Result<void> received = co_await receive(peer, std::move(begun));
    if (!received && received.error().is(ErrorCode::kBadRequest)) peer->drop(received.error().detail());
    // A peer that has only finished sending still gets its responses.
    while (received && peer->reserved > 0 && !peer->over) co_await peer->released.wait();
    peer->end();
    std::erase(peer->loop.peers, peer);
    --peer->loop.connections;
    metrics_.connections.add(-1);
}

// Succeeds at the orderly end of the stream, or when a lane leaves. The main loop has `received` these bytes before a
// move.
Task<Result<void>> BookiePort::receive(PeerPtr peer, Bytes received) {
    ByteBuffer in(kReceiveBytes);
    std::ranges::copy(received.view(), in.begin());
    ByteView rest = in.view().first(received.size());
    bool is_new = received.empty();
    for (bool is_first = received.empty();; is_first = false) {
        while (rest.size() >= kFrameLengthBytes) {
            const std::size_t size = BigEndianReader{rest}.u32();
            const ByteView begun = rest.subspan(kFrameLengthBytes);
            if (size > kReceiveBytes - kFrameLengthBytes) {
                MR_CO_TRY_VOID(co_await receive_large(peer, size, begun));
                rest = {};
            } else if (begun.size() >= size) {
                Bytes frame = Bytes::copy_of(begun.first(size));
                if (is_new && introduces_lane(frame) && place_lane(*peer, rest)) co_return ok();
                MR_CO_TRY_VOID(co_await dispatch(peer, std::move(frame), {}));
                rest = begun.subspan(size);
            } else {
                break;
            }
            is_new = false;
        }
        if (!rest.empty()) std::memmove(in.data(), rest.data(), rest.size());
        MR_CO_TRY(const std::size_t count, co_await peer->stream->read_some(in.mutable_view().subspan(rest.size())));
        if (count == 0) co_return ok();
        rest = in.view().first(rest.size() + count);
        if (is_first) telemetry::report_if_kafka(rest, peer->address);
    }
}

Task<Result<void>> BookiePort::receive_large(PeerPtr peer, std::size_t size, ByteView begun) {
    if (size > bookkeeper::kFrameBytesMax - kFrameLengthBytes) {
        co_return Error{ErrorCode::kBadRequest, "it announced a request of " + std::to_string(size) +
                                                    " bytes. This port speaks BookKeeper's protocol, without TLS"};
    }
    MR_CO_TRY(Grant grant, co_await reserve(peer, size + kRequestBytes));
    // The allocator returns large blocks to the kernel, and a fresh page costs more than the receive that fills it.
    PooledBuffer pooled;
    if (const std::lock_guard lock{frames_mutex_}; size <= BufferPool::kLargestClass) pooled = frames_.take(size);
    ByteBuffer plain(pooled ? 0 : size);
    const MutableByteView room = pooled ? pooled.mutable_view().first(size) : plain.mutable_view();
    std::ranges::copy(begun, room.begin());
    const Clock::TimerId timer = end_if_stalled(peer, "it did not send the rest of a request");
    MutableByteView missing = room.subspan(begun.size());
    while (!missing.empty()) {
        const Result<std::size_t> count = co_await peer->stream->read_some(missing);
        if (!count || *count == 0) break;
        missing = missing.subspan(*count);
    }
    peer->loop.runtime.clock.cancel(timer);
    if (!missing.empty()) co_return ended();
    Bytes frame = pooled ? std::move(pooled).share(size) : Bytes{std::move(plain)};
    co_return co_await dispatch(peer, std::move(frame), std::move(grant));
}

// Starts to answer a request. Only a large frame comes with a grant.
Task<Result<void>> BookiePort::dispatch(PeerPtr peer, Bytes frame, Grant grant) {
    Result<bookkeeper::Request> request = bookkeeper::decode_request(frame);
    if (!request) {
        co_return Error{ErrorCode::kBadRequest,
                        "it sent " + request.error().detail() + ". This port speaks only version 3"};
    }
    MR_CO_TRY(std::optional<Query> query, decode_query(*request, frame));
    if (grant && request->operation != Operation::kAddEntry)
        co_return Error{ErrorCode::kBadRequest,
                        "it sent " + std::to_string(frame.size()) + " bytes that are not an add"};
    if (!grant) {
        std::size_t response_bytes = 0;
        if (query) {
            const bool large = query->kind == QueryKind::kReadLac || query->kind == QueryKind::kListEntries;
            response_bytes = large ? kEntryBytesMax : 0;
        } else if (request->operation == Operation::kReadEntry) {
            response_bytes = store_->look(
                [&](const LedgerStore& store) { return store.bytes_at_most(request->ledger, request->entry); });
        }
        MR_CO_TRY(grant, co_await reserve(peer, frame.size() + response_bytes + kRequestBytes));
    }
    if (peer->over) co_return ended();
    if (query) {
        peer->loop.gate.spawn(peer->loop.runtime.executor,
                              [this, peer, query = std::move(*query), grant = std::move(grant)]() mutable {
                                  return answer(peer, std::move(query), std::move(grant));
                              });
    } else {
        answer(peer, std::move(*request), std::move(grant));
    }
    co_return ok();
}

Task<Result<MemoryBudget::Grant>> BookiePort::reserve(PeerPtr peer, std::size_t bytes) {
    while (!peer->over && peer->reserved > 0 && peer->reserved + bytes > memory_.bytes_max() / kPeerPart)
        co_await peer->released.wait();
    if (peer->over) co_return ended();
    Grant grant = memory_.try_take(bytes);
    if (!grant) {
        MR_CO_TRY(grant, co_await memory_.take(bytes, peer->loop.runtime.clock, Deadline::never(), peer->memory_wait));
    }
    peer->reserved += grant.bytes();
    co_return std::move(grant);
}

// REQUIRES: the connection is not over, so its loop's gate is open.
void BookiePort::answer(const PeerPtr& peer, bookkeeper::Request request, Grant grant) {
    using Found = LedgerStore::Found;
    bookkeeper::Response response{request.operation, request.transaction, Status::kOk,
                                  request.ledger,    request.entry,       {}};
    auto respond = [pass = peer->loop.gate.enter().value(), peer = peer, response,
                    grant = std::move(grant)](std::optional<Found> found) mutable {
        if (!found) return peer->end();
        response.status = found->status;
        std::vector<Bytes> pieces{Bytes{encode_head(response, found->entry.size())}};
        if (!found->entry.empty()) pieces.push_back(std::move(found->entry));
        peer->respond(std::move(pieces), std::move(grant));
    };
    const bool adds = request.operation == Operation::kAddEntry;
    const bool asks_name = request.operation == Operation::kReadEntry && request.ledger == ledger::kNameLedger &&
                           request.master_key && !request.fence;
    if ((adds || request.fence || asks_name) && request.master_key != key_) {
        MR_LOG_WARN("bookie refused a request with the wrong ledger password", {"ledger", request.ledger.number()});
        respond(Found{Status::kUnauthorized});
    } else if (asks_name) {
        ByteBuffer name;
        const ledger::Entry entry{request.ledger, request.entry, ledger::kNoEntry, 0, {Bytes::copy_of(id_)}};
        for (const Bytes& piece : ledger::encode_entry(entry)) name.append(piece);
        respond(Found{Status::kOk, Bytes{std::move(name)}});
    } else if (adds) {
        if (const auto entry = bookkeeper::decode_entry(request.body); !entry) {
            MR_LOG_WARN("bookie refused a damaged entry", {"error", entry.error()});
            return respond(Found{Status::kBadRequest});
        }
        auto kind = request.high_priority ? LedgerStore::Add::kMakesRoom : LedgerStore::Add::kOrdinary;
        if (request.recovery) kind = LedgerStore::Add::kRecovery;
        peer->loop.store.add(request.ledger, request.entry, {std::move(request.body)}, kind, std::move(respond));
    } else if (request.operation == Operation::kReadEntry) {
        const auto fence = request.fence ? ledger::Fence::kYes : ledger::Fence::kNo;
        const auto read = [id = request.ledger, entry = request.entry, fence](LedgerStore& store) {
            return store.read(id, entry, fence);
        };
        peer->loop.store.call(read, std::move(respond));
    } else {
        respond(Found{Status::kBadRequest});
    }
}

Task<void> BookiePort::answer(PeerPtr peer, Query query, Grant grant) {
    if (query.kind == QueryKind::kLongPoll) {
        Clock& clock = peer->loop.runtime.clock;
        const MonotonicTime limit = clock.now() + std::chrono::milliseconds{std::clamp<std::int64_t>(
                                                      query.timeout_ms, 0, kPollMillisecondsMax)};
        const auto confirmed = [&query](const LedgerStore& store) { return store.last_confirmed(query.ledger); };
        while (!peer->over && store_->look(confirmed) <= query.confirmed && clock.now() < limit)
            co_await peer->released.wait_until(clock, clock.now() + kPollStep);
    }
    OneShot<std::optional<LedgerStore::Found>> done;
    peer->loop.store.call([this, &query](LedgerStore& store) { return look_up(store, std::move(query)); },
                          [&done](std::optional<LedgerStore::Found> found) { done.set(std::move(found)); });
    const std::optional<LedgerStore::Found> found = co_await done.wait();
    found ? peer->respond({found->entry}, std::move(grant)) : peer->end();
}

// Runs on the journal's loop, and returns a whole frame. The numbers are fields of the responses in
// BookkeeperProtocol.proto.
Task<LedgerStore::Found> BookiePort::look_up(LedgerStore& store, Query query) const {
    Status status = Status::kOk;
    ByteBuffer fields;
    bookkeeper::FieldWriter out{fields};
    switch (query.kind) {
        case QueryKind::kLongPoll:
            out.number(3, ledger::kNoEntry.number());
            out.number(5, store.last_confirmed(query.ledger).number());
            break;
        case QueryKind::kWriteLac:
            status = std::ranges::equal(query.master_key, key_)
                         ? store.announce(query.ledger, query.confirmed, Bytes{std::move(query.body)})
                         : Status::kUnauthorized;
            break;
        case QueryKind::kReadLac: {
            const LedgerStore::Found last = co_await store.read(query.ledger, ledger::kNoEntry, ledger::Fence::kNo);
            status = last.status;
            if (const Bytes announced = store.announcement(query.ledger); !announced.empty()) out.bytes(3, announced);
            if (status == Status::kOk) out.bytes(4, last.entry);
            break;
        }
        case QueryKind::kBookieInfo: {
            const BookieStatus now = store.status();
            out.number(2, static_cast<std::int64_t>(now.used_bytes + now.free_bytes));
            out.number(3, static_cast<std::int64_t>(now.free_bytes));
            break;
        }
        case QueryKind::kForceLedger:
            status = co_await store.settle(query.ledger);
            break;
        case QueryKind::kListEntries: {
            std::vector<LedgerStore::Run> runs;
            status = store.list_entries(query.ledger, runs);
            if (status == Status::kOk) out.bytes(3, encode_runs(runs));
            break;
        }
    }
    co_return LedgerStore::Found{status, encode_answer(query, status, fields)};
}

// The responses to one batch of the journal become ready together, and leave in one write.
Task<void> BookiePort::send(PeerPtr peer) {
    while (!peer->over) {
        if (peer->out.empty()) {
            co_await peer->sendable.wait();
            continue;
        }
        const std::size_t responses = std::min(peer->out.size(), kResponsesPerWrite);
        std::vector<ByteView> pieces;
        for (std::size_t i = 0; i < responses; ++i) {
            for (const Bytes& piece : peer->out[i].pieces) pieces.push_back(piece);
        }
        std::span<ByteView> rest{pieces};
        for (std::size_t written = peer->stream->try_write(pieces); written > 0;) {
            const std::size_t part = std::min(written, rest.front().size());
            written -= part;
            rest.front() = rest.front().subspan(part);
            if (rest.front().empty()) rest = rest.subspan(1);
        }
        if (!rest.empty()) {
            const Clock::TimerId timer = end_if_stalled(peer, "it does not read its responses");
            const Result<void> written = co_await peer->stream->write(rest);
            peer->loop.runtime.clock.cancel(timer);
            if (!written) peer->end();
        }
        for (std::size_t i = 0; i < responses; ++i) {
            peer->reserved -= peer->out.front().grant.bytes();
            peer->out.pop_front();
        }
        peer->released.notify_all();
    }
    peer->out.clear();
}

Clock::TimerId BookiePort::end_if_stalled(const PeerPtr& peer, const char* reason) {
    const Runtime& runtime = peer->loop.runtime;
    return runtime.clock.schedule(runtime.clock.now() + kStallLimit, runtime.executor,
                                  [peer, reason] { peer->drop(reason); });
}

}  // namespace millrace::bookie
