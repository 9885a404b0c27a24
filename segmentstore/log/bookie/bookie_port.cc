// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/bookie/bookie_port.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <utility>

#include "common/base/binary.h"
#include "common/telemetry/log.h"
#include "common/telemetry/stray_clients.h"
#include "segmentstore/log/bookie_protocol/fields.h"
#include "segmentstore/log/ledger/bookie_connection.h"

namespace millrace::bookie {

namespace {

using bookkeeper::kFrameLengthBytes;
using bookkeeper::Operation;

// A larger frame is read into memory of its own.
constexpr std::size_t kReceiveBytes = 16 * 1024;
// The memory of a request besides its entry: coroutines, the journal's record, a short response.
constexpr std::size_t kRequestBytes = 4 * 1024;
// One connection may take this part of the budget.
constexpr std::size_t kPeerPart = 4;
constexpr std::size_t kResponsesPerWrite = 32;
constexpr std::chrono::milliseconds kAcceptPause{100};
// Millrace's own readers never poll, so a poll may be this coarse.
constexpr std::chrono::milliseconds kPollStep{100};
constexpr std::int64_t kPollMillisecondsMax = 30'000;

Error ended() { return {ErrorCode::kClosed, "the connection has ended"}; }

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

    std::unique_ptr<ByteStream> stream;
    std::string address;
    bool over = false;
    std::size_t reserved = 0;  // by the requests whose responses have not left yet
    MemoryBudget::Wait memory_wait;
    std::deque<Outgoing> out;
    Signal sendable;
    Signal released;  // `reserved` has fallen, or the connection is over

    void end() {
        if (std::exchange(over, true)) return;
        stream->close();
        memory_wait.cancel();
        sendable.notify_all();
        released.notify_all();
    }
    void drop(const std::string& reason) {
        if (!over) MR_LOG_WARN("ledger connection closed", {"peer", address}, {"reason", reason});
        end();
    }
};

BookiePort::BookiePort(Runtime runtime, LedgerStore& store, BookieId id, bookkeeper::MasterKey key,
                       std::size_t memory_bytes)
    : runtime_{runtime},
      store_{store},
      id_{std::move(id)},
      key_{key},
      memory_{std::max(memory_bytes, bookkeeper::kFrameBytesMax + kRequestBytes)} {}

Task<Result<Endpoint>> BookiePort::listen(Endpoint endpoint) {
    MR_CHECK(!listener_);
    MR_CO_TRY(const Gate::Pass pass, gate_.enter());
    MR_CO_TRY(std::unique_ptr<Listener> listener, co_await runtime_.network.listen(std::move(endpoint)));
    if (gate_.closed()) co_return Error{ErrorCode::kClosed, "the bookie has stopped"};
    listener_ = std::move(listener);
    gate_.spawn(runtime_.executor, [this] { return accept(); });
    co_return listener_->local();
}

void BookiePort::shut() {
    gate_.shut();
    if (listener_) listener_->close();
    for (const PeerPtr& peer : peers_) peer->end();
}

Task<void> BookiePort::close() {
    shut();
    co_await gate_.close();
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
        const auto peer = std::make_shared<Peer>();
        peer->stream = std::move(*stream);
        peer->address = peer->stream->peer();
        if (peers_.size() >= kConnectionsMax) {
            peer->drop("the bookie has " + std::to_string(kConnectionsMax) + " connections, its limit");
            continue;
        }
        peers_.push_back(peer);
        metrics_.connections.add(1);
        gate_.spawn(runtime_.executor, [this, peer] { return serve(peer); });
        gate_.spawn(runtime_.executor, [this, peer] { return send(peer); });
    }
}

Task<void> BookiePort::serve(PeerPtr peer) {
    const Result<void> received = co_await receive(peer);
    if (!received && received.error().is(ErrorCode::kBadRequest)) peer->drop(received.error().detail());
    // A peer that has only finished sending still gets its responses.
    while (received && peer->reserved > 0 && !peer->over) co_await peer->released.wait();
    peer->end();
    std::erase(peers_, peer);
    metrics_.connections.add(-1);
}

// Succeeds at the orderly end of the stream.
Task<Result<void>> BookiePort::receive(PeerPtr peer) {
    ByteBuffer in(kReceiveBytes);
    std::size_t filled = 0;
    for (bool is_first = true;; is_first = false) {
        MR_CO_TRY(const std::size_t count, co_await peer->stream->read_some(in.mutable_view().subspan(filled)));
        if (count == 0) co_return ok();
        ByteView rest = in.view().first(filled + count);
        if (is_first) telemetry::report_if_kafka(rest, peer->stream->peer());
        while (rest.size() >= kFrameLengthBytes) {
            const std::size_t size = BigEndianReader{rest}.u32();
            const ByteView begun = rest.subspan(kFrameLengthBytes);
            if (size > kReceiveBytes - kFrameLengthBytes) {
                MR_CO_TRY_VOID(co_await receive_large(peer, size, begun));
                rest = {};
            } else if (begun.size() >= size) {
                MR_CO_TRY_VOID(co_await dispatch(peer, Bytes::copy_of(begun.first(size)), {}));
                rest = begun.subspan(size);
            } else {
                break;
            }
        }
        if (!rest.empty()) std::memmove(in.data(), rest.data(), rest.size());
        filled = rest.size();
    }
}

Task<Result<void>> BookiePort::receive_large(PeerPtr peer, std::size_t size, ByteView begun) {
    if (size > bookkeeper::kFrameBytesMax - kFrameLengthBytes) {
        co_return Error{ErrorCode::kBadRequest, "it announced a request of " + std::to_string(size) +
                                                    " bytes. This port speaks BookKeeper's protocol, without TLS"};
    }
    MR_CO_TRY(Grant grant, co_await reserve(peer, size + kRequestBytes));
    ByteBuffer frame(size);
    std::ranges::copy(begun, frame.begin());
    const Clock::TimerId timer = end_if_stalled(peer, "it did not send the rest of a request");
    MutableByteView missing = frame.mutable_view().subspan(begun.size());
    while (!missing.empty()) {
        const Result<std::size_t> count = co_await peer->stream->read_some(missing);
        if (!count || *count == 0) break;
        missing = missing.subspan(*count);
    }
    runtime_.clock.cancel(timer);
    if (!missing.empty()) co_return ended();
    co_return co_await dispatch(peer, Bytes{std::move(frame)}, std::move(grant));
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
            response_bytes = store_.bytes_at_most(request->ledger, request->entry);
        }
        MR_CO_TRY(grant, co_await reserve(peer, frame.size() + response_bytes + kRequestBytes));
    }
    gate_.spawn(runtime_.executor,
                [this, peer, request = std::move(*request), query = std::move(query),
                 grant = std::move(grant)]() mutable -> Task<void> {
                    if (peer->over) co_return;
                    Peer::Outgoing response{{}, std::move(grant)};
                    if (query) {
                        response.pieces.push_back(co_await answer(peer, std::move(*query)));
                    } else {
                        response.pieces = co_await answer(std::move(request));
                    }
                    if (peer->over) co_return;
                    peer->out.push_back(std::move(response));
                    peer->sendable.notify_all();
                });
    co_return ok();
}

Task<Result<MemoryBudget::Grant>> BookiePort::reserve(PeerPtr peer, std::size_t bytes) {
    while (!peer->over && peer->reserved > 0 && peer->reserved + bytes > memory_.bytes_max() / kPeerPart)
        co_await peer->released.wait();
    if (peer->over) co_return ended();
    Grant grant = memory_.try_take(bytes);
    if (!grant) {
        MR_CO_TRY(grant, co_await memory_.take(bytes, runtime_.clock, Deadline::never(), peer->memory_wait));
    }
    peer->reserved += grant.bytes();
    co_return std::move(grant);
}

Task<std::vector<Bytes>> BookiePort::answer(bookkeeper::Request request) {
    bookkeeper::Response response{request.operation, request.transaction, Status::kBadRequest,
                                  request.ledger,    request.entry,       {}};
    const bool adds = request.operation == Operation::kAddEntry;
    const bool asks_name = request.operation == Operation::kReadEntry && request.ledger == ledger::kNameLedger &&
                           request.master_key && !request.fence;
    if ((adds || request.fence || asks_name) && request.master_key != key_) {
        MR_LOG_WARN("bookie refused a request with the wrong ledger password", {"ledger", request.ledger.number()});
        response.status = Status::kUnauthorized;
    } else if (asks_name) {
        ByteBuffer name;
        const ledger::Entry entry{request.ledger, request.entry, ledger::kNoEntry, 0, {Bytes::copy_of(id_)}};
        for (const Bytes& piece : ledger::encode_entry(entry)) name.append(piece);
        response.status = Status::kOk;
        response.body = Bytes{std::move(name)};
    } else if (adds) {
        if (const auto entry = bookkeeper::decode_entry(request.body); !entry) {
            MR_LOG_WARN("bookie refused a damaged entry", {"error", entry.error()});
        } else {
            std::vector<Bytes> encoded{std::move(request.body)};
            response.status =
                co_await store_.add(request.ledger, request.entry, std::move(encoded),
                                    request.recovery ? LedgerStore::Add::kRecovery : LedgerStore::Add::kOrdinary);
        }
    } else if (request.operation == Operation::kReadEntry) {
        LedgerStore::Found found = co_await store_.read(request.ledger, request.entry,
                                                        request.fence ? ledger::Fence::kYes : ledger::Fence::kNo);
        response.status = found.status;
        response.body = std::move(found.entry);
    }
    std::vector<Bytes> pieces{Bytes{encode_head(response, response.body.size())}};
    if (!response.body.empty()) pieces.push_back(std::move(response.body));
    co_return pieces;
}

// The numbers are fields of the responses in BookkeeperProtocol.proto.
Task<Bytes> BookiePort::answer(PeerPtr peer, Query query) {
    Status status = Status::kOk;
    ByteBuffer fields;
    bookkeeper::FieldWriter out{fields};
    switch (query.kind) {
        case QueryKind::kLongPoll: {
            const MonotonicTime limit = runtime_.clock.now() + std::chrono::milliseconds{std::clamp<std::int64_t>(
                                                                   query.timeout_ms, 0, kPollMillisecondsMax)};
            while (!peer->over && store_.last_confirmed(query.ledger) <= query.confirmed &&
                   runtime_.clock.now() < limit)
                co_await peer->released.wait_until(runtime_.clock, runtime_.clock.now() + kPollStep);
            out.number(3, ledger::kNoEntry.number());
            out.number(5, store_.last_confirmed(query.ledger).number());
            break;
        }
        case QueryKind::kWriteLac:
            status = std::ranges::equal(query.master_key, key_)
                         ? store_.announce(query.ledger, query.confirmed, Bytes{std::move(query.body)})
                         : Status::kUnauthorized;
            break;
        case QueryKind::kReadLac: {
            const LedgerStore::Found last = co_await store_.read(query.ledger, ledger::kNoEntry, ledger::Fence::kNo);
            status = last.status;
            if (const Bytes announced = store_.announcement(query.ledger); !announced.empty()) out.bytes(3, announced);
            if (status == Status::kOk) out.bytes(4, last.entry);
            break;
        }
        case QueryKind::kBookieInfo: {
            const BookieStatus now = store_.status();
            out.number(2, static_cast<std::int64_t>(now.used_bytes + now.free_bytes));
            out.number(3, static_cast<std::int64_t>(now.free_bytes));
            break;
        }
        case QueryKind::kForceLedger:
            status = co_await store_.settle(query.ledger);
            break;
        case QueryKind::kListEntries: {
            std::vector<LedgerStore::Run> runs;
            status = store_.list_entries(query.ledger, runs);
            if (status == Status::kOk) out.bytes(3, encode_runs(runs));
            break;
        }
    }
    co_return encode_answer(query, status, fields);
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
            runtime_.clock.cancel(timer);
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
    return runtime_.clock.schedule(runtime_.clock.now() + kStallLimit, runtime_.executor,
                                   [peer, reason] { peer->drop(reason); });
}

}  // namespace millrace::bookie
