// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/bookie_connection.h"

#include <algorithm>
#include <cstring>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/binary.h"
#include "common/runtime/backoff.h"
#include "common/runtime/clock.h"
#include "common/runtime/rare.h"
#include "common/runtime/signal.h"
#include "segmentstore/log/bookie_protocol/messages.h"
#include "segmentstore/log/ledger/bookie_errors.h"

namespace millrace::ledger {
namespace {

using bookkeeper::kFrameBytesMax;
using bookkeeper::kFrameLengthBytes;
using bookkeeper::Operation;
using bookkeeper::Request;
using bookkeeper::Response;
using bookkeeper::Status;

// Responses to adds are about 40 bytes each. A larger frame gets memory of its own.
constexpr std::size_t kReceiveBytes = 16 * 1024;
// Limit per gathered write.
constexpr std::size_t kPiecesPerWrite = 64;
// Back-off before retrying a request to an overloaded bookie.
constexpr Backoff kBusyBackoff{std::chrono::milliseconds{5}, std::chrono::milliseconds{200}};
// If a timer fires this late, the process or its machine was paused.
constexpr std::chrono::milliseconds kStandstill{500};

class StreamConnection final : public BookieConnection, public std::enable_shared_from_this<StreamConnection> {
public:
    StreamConnection(Runtime runtime, Gate& gate, BookieId bookie, std::unique_ptr<ByteStream> stream,
                     bookkeeper::MasterKey key)
        : runtime_{runtime},
          gate_{gate},
          bookie_{std::move(bookie)},
          stream_{std::move(stream)},
          peer_{stream_->peer()},
          key_{key} {}

    void start() {
        gate_.spawn(runtime_.executor, [self = shared_from_this()] { return self->receive(); });
    }

    const BookieId& bookie() const override { return bookie_; }
    bool is_open() const override { return !over_; }

    void begin_add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded, Purpose purpose, Added done) override;
    Task<Result<Entry>> read(LedgerId ledger, EntryId entry, Fence fence) override;
    void close() override { end("it was closed"); }

private:
    using Answered = UniqueFunction<void(Result<Response>)>;
    struct Call {
        Request request;
        std::vector<Bytes> body;
        Answered done;
        Gate::Pass pass{};
        MonotonicTime first_sent{};
        MonotonicTime sent{};
        Backoff backoff = kBusyBackoff;
    };

    void begin(Call call);
    void send(Call call);
    void send_again(Call call);
    void fail(Call call);
    void end(std::string reason);
    Error over() const;

    void flush_soon();
    void flush();
    std::vector<ByteView> first_pieces() const;
    void wrote(std::size_t bytes);
    Task<void> write();

    Task<void> receive();
    Task<bool> fill(MutableByteView into);
    bool take_frames();
    bool take(const Bytes& frame);

    void watch();

    Runtime runtime_;
    Gate& gate_;  // may dangle once the connection has ended
    const BookieId bookie_;
    const std::unique_ptr<ByteStream> stream_;
    const std::string peer_;
    const bookkeeper::MasterKey key_;
    std::optional<std::string> over_;  // why the connection ended

    std::uint64_t last_transaction_ = 0;
    std::map<std::uint64_t, Call> calls_;  // oldest first
    std::optional<Clock::TimerId> watch_;
    bool stood_still_ = false;  // the process was paused since the last response

    std::deque<Bytes> out_;
    std::size_t written_of_first_ = 0;
    bool flush_posted_ = false;
    bool writing_ = false;

    ByteBuffer in_ = ByteBuffer(kReceiveBytes);
    std::size_t begin_ = 0;  // [begin_, end_) is received but not yet parsed
    std::size_t end_ = 0;
};

void StreamConnection::begin_add(LedgerId ledger, EntryId entry, std::vector<Bytes> encoded, Purpose purpose,
                                 Added done) {
    Request request;
    request.operation = Operation::kAddEntry;
    request.ledger = ledger;
    request.entry = entry;
    request.master_key = key_;
    request.high_priority = purpose == Purpose::kMakesRoom;
    begin({std::move(request), std::move(encoded), [this, done = std::move(done)](Result<Response> response) mutable {
               if (!response) return done(std::move(response).error().with_unknown_fate());
               done(response->status == Status::kOk ? ok() : refusal(bookie_, *response));
           }});
}

Task<Result<Entry>> StreamConnection::read(LedgerId ledger, EntryId entry, Fence fence) {
    const auto self = shared_from_this();
    Request request;
    request.ledger = ledger;
    request.entry = entry;
    request.fence = fence == Fence::kYes;
    if (request.fence || ledger == kNameLedger) request.master_key = key_;
    OneShot<Result<Response>> answer;
    begin({std::move(request), {}, [&answer](Result<Response> response) { answer.set(std::move(response)); }});
    MR_CO_TRY(const Response response, co_await answer.wait());
    if (response.status != Status::kOk) co_return refusal(bookie_, response);
    auto found = bookkeeper::decode_entry(response.body);
    if (!found) co_return std::move(found).error().while_doing("bookie " + bookie_);
    if (found->ledger != ledger || (entry != kNoEntry && found->id != entry)) {
        co_return Error{ErrorCode::kCorrupt, "bookie " + bookie_ + " has entry " + to_string(found->id) +
                                                 " of ledger " + to_string(found->ledger) + " in the place of entry " +
                                                 to_string(entry) + " of ledger " + to_string(ledger)};
    }
    co_return found;
}

void StreamConnection::begin(Call call) {
    Result<Gate::Pass> pass = over_ ? over() : gate_.enter();
    if (!pass) return fail(std::move(call));
    call.pass = std::move(*pass);
    call.first_sent = call.sent = runtime_.clock.now();
    send(std::move(call));
}

void StreamConnection::send(Call call) {
    call.request.transaction = ++last_transaction_;
    std::size_t body_bytes = 0;
    for (const Bytes& piece : call.body) body_bytes += piece.size();
    out_.emplace_back(encode_head(call.request, body_bytes));
    for (const Bytes& piece : call.body) {
        if (!piece.empty()) out_.push_back(piece);
    }
    calls_.emplace_hint(calls_.end(), last_transaction_, std::move(call));
    if (!watch_) watch();
    flush_soon();
}

// Repeats a request for which the bookie was too busy.
void StreamConnection::send_again(Call call) {
    MR_PROBE("ledger.bookie_too_busy");
    const MonotonicTime now = runtime_.clock.now();
    if (now - call.first_sent >= kAnswerLimit) {
        end("the bookie has been too busy for " + std::to_string(kAnswerLimit.count()) + " s");
        return fail(std::move(call));
    }
    const MonotonicTime when = now + call.backoff.next();
    runtime_.clock.schedule(when, runtime_.executor, [self = shared_from_this(), call = std::move(call)]() mutable {
        call.sent = self->runtime_.clock.now();
        self->over_ ? self->fail(std::move(call)) : self->send(std::move(call));
    });
}

// The caller may be in the middle of a change, so it learns of the failure later.
void StreamConnection::fail(Call call) {
    post(runtime_.executor, [self = shared_from_this(), call = std::move(call)]() mutable { call.done(self->over()); });
}

void StreamConnection::end(std::string reason) {
    if (over_) return;
    over_ = std::move(reason);
    if (watch_) runtime_.clock.cancel(*watch_);
    stream_->close();
    for (auto& [transaction, call] : std::exchange(calls_, {})) fail(std::move(call));
    if (!writing_) out_.clear();
}

Error StreamConnection::over() const {
    return Error{ErrorCode::kUnavailable,
                 "the connection to bookie " + bookie_ + " at " + peer_ + " is over: " + over_.value_or("closing")};
}

// Everything that is sent in one turn of the executor goes out together.
void StreamConnection::flush_soon() {
    if (writing_ || flush_posted_) return;
    flush_posted_ = true;
    post(runtime_.executor, [self = shared_from_this()] {
        self->flush_posted_ = false;
        if (!self->over_) self->flush();
    });
}

void StreamConnection::flush() {
    while (!out_.empty()) {
        const std::size_t written = stream_->try_write(first_pieces());
        if (written == 0) break;
        wrote(written);
    }
    if (out_.empty()) return;
    writing_ = true;
    gate_.spawn(runtime_.executor, [self = shared_from_this()] { return self->write(); });
}

std::vector<ByteView> StreamConnection::first_pieces() const {
    std::vector<ByteView> pieces;
    pieces.reserve(std::min(out_.size(), kPiecesPerWrite));
    for (std::size_t i = 0; i < out_.size() && i < kPiecesPerWrite; ++i) pieces.push_back(out_[i]);
    pieces.front() = pieces.front().subspan(written_of_first_);
    return pieces;
}

void StreamConnection::wrote(std::size_t bytes) {
    bytes += written_of_first_;
    while (!out_.empty() && bytes >= out_.front().size()) {
        bytes -= out_.front().size();
        out_.pop_front();
    }
    written_of_first_ = bytes;
}

Task<void> StreamConnection::write() {
    while (!over_ && !out_.empty()) {
        const std::vector<ByteView> pieces = first_pieces();
        std::size_t bytes = 0;
        for (const ByteView piece : pieces) bytes += piece.size();
        const auto written = co_await stream_->write(pieces);
        if (written)
            wrote(bytes);
        else
            end(written.error().detail());
    }
    writing_ = false;
    if (over_) out_.clear();
}

Task<void> StreamConnection::receive() {
    while (!over_) {
        if (!take_frames()) co_return;
        const std::size_t here = end_ - begin_;
        if (here >= kFrameLengthBytes) {
            const std::size_t size = BigEndianReader{in_.view().subspan(begin_)}.u32();
            if (size > kReceiveBytes - kFrameLengthBytes) {
                // Move the large frame to its own buffer, which the decoded entry will share.
                ByteBuffer frame(size);
                const std::size_t come = here - kFrameLengthBytes;
                std::memcpy(frame.data(), in_.data() + begin_ + kFrameLengthBytes, come);
                begin_ = end_ = 0;
                if (!co_await fill(frame.mutable_view().subspan(come)) || !take(Bytes{std::move(frame)})) co_return;
                continue;
            }
        }
        std::memmove(in_.data(), in_.data() + begin_, here);
        begin_ = 0;
        end_ = here;
        const auto count = co_await stream_->read_some(in_.mutable_view().subspan(end_));
        if (over_) co_return;
        if (!count) co_return end(count.error().detail());
        if (*count == 0) co_return end("the bookie ended it");
        end_ += *count;
    }
}

// False: the connection is over.
Task<bool> StreamConnection::fill(MutableByteView into) {
    while (!into.empty()) {
        const auto count = co_await stream_->read_some(into);
        if (over_) co_return false;
        if (!count || *count == 0) {
            end(count ? "the bookie ended it inside a response" : count.error().detail());
            co_return false;
        }
        into = into.subspan(*count);
    }
    co_return true;
}

// Handles all complete frames in the buffer. Returns false if the connection has ended.
bool StreamConnection::take_frames() {
    while (end_ - begin_ >= kFrameLengthBytes) {
        const ByteView here = in_.view().subspan(begin_, end_ - begin_);
        const std::size_t size = BigEndianReader{here}.u32();
        if (size > kFrameBytesMax - kFrameLengthBytes) {
            end("the bookie announced a response of " + std::to_string(size) + " bytes");
            return false;
        }
        if (here.size() - kFrameLengthBytes < size) return true;
        begin_ += kFrameLengthBytes + size;
        // The slice borrows the buffer; take() copies any data that it keeps.
        if (!take(Bytes{nullptr, here.subspan(kFrameLengthBytes, size)})) return false;
    }
    return true;
}

bool StreamConnection::take(const Bytes& frame) {
    auto response = bookkeeper::decode_response(frame);
    if (!response) {
        end("the bookie sent " + response.error().detail());
        return false;
    }
    const auto found = calls_.find(response->transaction);
    if (found == calls_.end() || found->second.request.operation != response->operation) {
        end("the bookie answered request " + std::to_string(response->transaction) +
            ", which was not sent or has its answer");
        return false;
    }
    Call call = std::move(found->second);
    calls_.erase(found);
    stood_still_ = false;
    if (!response->body.empty() && frame.size() <= kReceiveBytes)
        response->body = Bytes::copy_of(response->body.view());
    response->status == Status::kTooManyRequests ? send_again(std::move(call)) : call.done(std::move(response));
    return !over_;
}

// One timer, for the oldest request.
void StreamConnection::watch() {
    watch_.reset();
    if (calls_.empty()) return;
    const MonotonicTime now = runtime_.clock.now();
    MonotonicTime limit = calls_.begin()->second.sent + kAnswerLimit;
    if (now >= limit + kStandstill && !std::exchange(stood_still_, true)) {
        // This process was paused. Allow time to read an answer that may already have arrived.
        limit = now + kStandstill;
    }
    if (now >= limit) {
        MR_PROBE("ledger.bookie_silent");
        end("the bookie has not answered for " + std::to_string(kAnswerLimit.count()) + " s");
        return;
    }
    watch_ = runtime_.clock.schedule(limit, runtime_.executor, [weak = weak_from_this()] {
        if (const auto self = weak.lock(); self && !self->over_) self->watch();
    });
}

}  // namespace

Task<Result<void>> check_bookie_name(std::shared_ptr<BookieConnection> connection, std::string address, EntryId entry) {
    const Result<Entry> answer = co_await connection->read(kNameLedger, entry, Fence::kNo);
    if (!answer && ends_connection(answer.error())) co_return answer.error();
    if (!answer && !answer.error().is(ErrorCode::kPermissionDenied)) co_return ok();
    std::string other = "a bookie of another cluster";
    if (answer) {
        const std::string_view name = answer->payload.empty() ? "" : as_text(answer->payload.front().view());
        if (name == connection->bookie()) co_return ok();
        other = "bookie " + std::string{name.substr(0, 64)};
    }
    co_return Error{ErrorCode::kWrongHost, other + " answers at " + address + ", not " + connection->bookie()};
}

std::shared_ptr<BookieConnection> make_bookie_connection(Runtime runtime, Gate& gate, BookieId bookie,
                                                         std::unique_ptr<ByteStream> stream,
                                                         bookkeeper::MasterKey key) {
    auto connection = std::make_shared<StreamConnection>(runtime, gate, std::move(bookie), std::move(stream), key);
    connection->start();
    return connection;
}

}  // namespace millrace::ledger
