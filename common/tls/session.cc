// SPDX-License-Identifier: Apache-2.0
#include "common/tls/session.h"

#include <openssl/err.h>

#include <algorithm>
#include <array>

#include "common/tls/failure.h"
#include "common/tls/network.h"

namespace millrace::tls {

namespace {

constexpr std::size_t kRecordBytes = 16 * 1024;  // of plain text
constexpr std::size_t kRecordOverhead = 32;
// The plain text that one write to the inner stream carries.
constexpr std::size_t kBatchBytes = 4 * kRecordBytes;
constexpr std::size_t kSmallReadBytes = 1024;
// Only a peer that provokes replies from TLS itself, and does not read them, gets beyond one batch.
constexpr std::size_t kUnsentMax = 2 * kBatchBytes;
// A key update has 27 bytes and costs as much time as many kilobytes of data, and OpenSSL accepts any number of them.
constexpr std::uint64_t kFreeControlMessages = 32;
constexpr std::uint64_t kBytesPerControlMessage = 256 * 1024;

class Stream final : public ByteStream {
public:
    Stream(std::shared_ptr<Session> session, std::string name) : session_{std::move(session)}, name_{std::move(name)} {}
    ~Stream() override { session_->close(); }

    Task<Result<std::size_t>> read_some(MutableByteView into) override { return session_->read_some(into); }
    Task<Result<void>> write(std::span<const ByteView> pieces) override { return session_->write(pieces); }
    std::size_t try_write(std::span<const ByteView> pieces) override { return session_->try_write(pieces); }
    void end_writing() override { session_->end_writing(); }
    void close() override { session_->close(); }
    void allow_stall(std::chrono::nanoseconds limit) override { session_->inner().allow_stall(limit); }
    bool has_peer_ended() const override { return session_->inner().has_peer_ended(); }
    std::string peer() const override { return session_->inner().peer(); }

    const std::string& name() const { return name_; }
    Session& session() const { return *session_; }

private:
    const std::shared_ptr<Session> session_;
    const std::string name_;
};

}  // namespace

// Cuts the pieces of a write into the contents of full records.
class Session::Pieces {
public:
    explicit Pieces(std::span<const ByteView> pieces) : rest_{pieces} {
        for (const ByteView piece : pieces) left_ += piece.size();
    }

    std::size_t left() const { return left_; }

    // Copies into `spare` only if the record spans several pieces. REQUIRES: left() > 0.
    ByteView next_record(std::span<std::byte, kRecordBytes> spare) {
        const std::size_t size = std::min(left_, kRecordBytes);
        left_ -= size;
        ByteView part = take(size);
        if (part.size() == size) return part;
        for (std::size_t filled = 0;; part = take(size - filled)) {
            std::memcpy(spare.data() + filled, part.data(), part.size());
            filled += part.size();
            if (filled == size) return spare.first(size);
        }
    }

private:
    ByteView take(std::size_t at_most) {
        while (current_.empty()) {
            current_ = rest_.front();
            rest_ = rest_.subspan(1);
        }
        const ByteView part = current_.first(std::min(at_most, current_.size()));
        current_ = current_.subspan(part.size());
        return part;
    }

    std::span<const ByteView> rest_;
    ByteView current_;
    std::size_t left_ = 0;
};

// Unlike OpenSSL's own memory BIO, this one reads from where the bytes already are, and keeps no idle buffer.
const BIO_METHOD* Session::bio_method() {
    static const BIO_METHOD* const method = [] {
        BIO_METHOD* const made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "millrace");
        MR_CHECK(made != nullptr);
        BIO_meth_set_read_ex(made, [](BIO* bio, char* into, std::size_t size, std::size_t* count) {
            Session& session = *static_cast<Session*>(BIO_get_data(bio));
            BIO_clear_retry_flags(bio);
            *count = std::min({size, session.unread_.size(), session.readable_});
            // One SSL_read_ex() consumes all control messages in a row, so the limit must stop it here.
            if (session.flooded()) *count = 0;
            if (*count == 0) {
                BIO_set_retry_read(bio);
                return 0;
            }
            std::memcpy(into, session.unread_.data(), *count);
            session.unread_ = session.unread_.subspan(*count);
            session.readable_ -= *count;
            return 1;
        });
        BIO_meth_set_write_ex(made, [](BIO* bio, const char* bytes, std::size_t size, std::size_t* count) {
            Session& session = *static_cast<Session*>(BIO_get_data(bio));
            if (!session.ending_) session.out_.append(as_bytes({bytes, size}));
            *count = size;
            return 1;
        });
        BIO_meth_set_ctrl(made, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
        return made;
    }();
    return method;
}

Session::Session(Executor executor, std::unique_ptr<ByteStream> inner, std::string peer)
    : executor_{std::move(executor)}, inner_{std::move(inner)}, peer_{std::move(peer)} {}

void Session::attach(SslPtr ssl) {
    BIO* const bio = BIO_new(bio_method());
    MR_CHECK(bio != nullptr);
    BIO_set_data(bio, this);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl.get(), bio, bio);
    ssl_ = std::move(ssl);
}

Task<Result<ByteView>> Session::peek(std::size_t count) {
    if (unread_.size() >= count) co_return unread_;
    std::size_t have = unread_.size();
    ByteBuffer larger(std::max(count, kSmallReadBytes));
    std::ranges::copy(unread_, larger.begin());
    in_ = std::move(larger);
    unread_ = in_.view().first(have);
    while (have < count) {
        MR_CO_TRY(const std::size_t more, co_await inner_->read_some(in_.mutable_view().subspan(have)));
        if (more == 0) co_return Error{ErrorCode::kUnavailable, "it closed the connection"};
        have += more;
        unread_ = in_.view().first(have);
    }
    co_return unread_;
}

int Session::shake(std::size_t count) {
    readable_ = count;
    ERR_clear_error();
    const int verdict = SSL_get_error(ssl(), SSL_do_handshake(ssl()));
    readable_ = std::numeric_limits<std::size_t>::max();
    // Until its first answer, OpenSSL would keep an unused write buffer. It holds no part of a record here.
    if (verdict == SSL_ERROR_WANT_READ) SSL_free_buffers(ssl());
    return verdict;
}

void Session::limit_control_messages() {
    SSL_set_msg_callback_arg(ssl(), this);
    SSL_set_msg_callback(ssl(), [](int sent, int, int type, const void* bytes, std::size_t size, SSL*, void* self) {
        // TLS 1.2 shows a record's type in its header. TLS 1.3 hides it, and OpenSSL reports the message instead.
        const bool other_record =
            type == SSL3_RT_HEADER && size > 0 && *static_cast<const unsigned char*>(bytes) != SSL3_RT_APPLICATION_DATA;
        if (sent == 0 && (other_record || type == SSL3_RT_HANDSHAKE || type == SSL3_RT_ALERT)) {
            ++static_cast<Session*>(self)->control_messages_;
        }
    });
}

bool Session::flooded() const {
    return control_messages_ > kFreeControlMessages + plain_bytes_ / kBytesPerControlMessage;
}

// Decrypts until `into` is full or `unread_` is used up.
std::size_t Session::decrypt(MutableByteView into) {
    std::size_t filled = 0;
    while (filled < into.size() && !peer_ended_ && !failure_ && (!unread_.empty() || SSL_pending(ssl()) > 0)) {
        std::size_t count = 0;
        ERR_clear_error();
        const int result = SSL_read_ex(ssl(), into.data() + filled, into.size() - filled, &count);
        filled += count;
        plain_bytes_ += count;
        if (result == 1) continue;
        const int verdict = SSL_get_error(ssl(), result);
        if (verdict == SSL_ERROR_ZERO_RETURN) {
            peer_ended_ = true;
        } else if (verdict != SSL_ERROR_WANT_READ) {
            failure_ = take_failure(peer_).error;
        } else if (flooded()) {
            failure_ = Error{ErrorCode::kUnavailable, peer_ + " sends too many TLS messages without data"};
        }
    }
    if (out_.size() > kUnsentMax && !failure_) {
        failure_ = Error{ErrorCode::kUnavailable, peer_ + " sends TLS messages and does not read the replies"};
    }
    if (peer_ended_ || failure_ || unread_.empty()) {
        unread_ = {};
        in_ = ByteBuffer{};
    }
    if (!out_.empty()) send_soon();
    return filled;
}

Task<Result<std::size_t>> Session::read_some(MutableByteView into) {
    MR_CHECK(!into.empty());
    for (;;) {
        if (closed_) co_return closed_here();
        if (const std::size_t count = decrypt(into); count > 0) co_return count;
        if (failure_) co_return *failure_;
        if (peer_ended_) co_return std::size_t{0};

        // A large `into` receives the ciphertext itself, one record's length from its start. OpenSSL holds less than a
        // record from earlier reads, so the plain text never overtakes the unread ciphertext, and all of it fits.
        MutableByteView landing;
        if (into.size() >= 3 * kRecordBytes) {
            landing = into.subspan(kRecordBytes);
        } else {
            in_.resize(std::max(into.size(), more_expected_ ? kRecordBytes : kSmallReadBytes) + 2 * kRecordOverhead);
            landing = in_.mutable_view();
        }
        const Result<std::size_t> received = co_await inner_->read_some(landing);
        if (closed_) co_return closed_here();
        if (!received) co_return received.error();
        more_expected_ = *received == landing.size();
        unread_ = landing.first(*received);
        if (*received > 0) continue;
        // A killed process sends no close_notify. Our protocols frame their messages, so they notice a cut themselves.
        peer_ended_ = true;
        if (SSL_has_pending(ssl()) == 1 || std::string_view{SSL_rstate_string(ssl())} == "RB") {
            failure_ = Error{ErrorCode::kUnavailable, peer_ + " ended the connection inside a TLS record"};
        }
    }
}

// Encrypts one batch into `out_`, and returns the length of its plain text.
std::size_t Session::encrypt(Pieces& pieces) {
    const std::size_t size = std::min(pieces.left(), kBatchBytes);
    out_.reserve(out_.size() + size + (size / kRecordBytes + 1) * kRecordOverhead);
    std::array<std::byte, kRecordBytes> spare;
    ERR_clear_error();
    for (std::size_t done = 0; done < size;) {
        const ByteView record = pieces.next_record(spare);
        std::size_t count = 0;
        if (SSL_write_ex(ssl(), record.data(), record.size(), &count) != 1) {
            failure_ = take_failure(peer_).error;
            return 0;
        }
        done += record.size();
        plain_bytes_ += record.size();
    }
    return size;
}

Task<Result<void>> Session::write(std::span<const ByteView> pieces) {
    for (Pieces rest{pieces};; encrypt(rest)) {
        if (closed_) co_return closed_here();
        if (failure_) co_return *failure_;
        if (flushing_ || !out_.empty() || write_failure_) {
            const Result<void> flushed = co_await flush();
            if (closed_) co_return closed_here();
            if (failure_) co_return *failure_;
            if (!flushed) co_return flushed;
        }
        if (rest.left() == 0) co_return ok();
    }
}

std::size_t Session::try_write(std::span<const ByteView> pieces) {
    if (!inner_tries_) return 0;
    std::size_t written = 0;
    Pieces rest{pieces};
    while (rest.left() > 0 && out_.empty() && !flushing_ && !closed_ && !failure_ && !write_failure_) {
        written += encrypt(rest);
        send_soon();
    }
    return written;
}

void Session::send_now() {
    if (flushing_ || write_failure_ || out_.empty()) return;
    const ByteView all = out_.view();
    const std::size_t sent = inner_->try_write({&all, 1});
    if (sent == 0) return;
    inner_tries_ = true;
    if (sent == out_.size()) {
        out_ = ByteBuffer{};
    } else {
        out_.erase(out_.begin(), out_.begin() + static_cast<std::ptrdiff_t>(sent));
    }
}

// Sends `out_` although no write() waits for it, and then ends the inner stream if end_writing() asked for that.
void Session::send_soon() {
    send_now();
    if (flush_spawned_) return;
    if (out_.empty() && !flushing_) {
        if (ending_) inner_->end_writing();
        return;
    }
    flush_spawned_ = true;
    spawn(executor_, [self = shared_from_this()]() -> Task<void> {
        const Result<void> flushed = co_await self->flush();  // the next write() reports a failure
        self->flush_spawned_ = false;
        if (flushed && self->ending_) self->inner_->end_writing();
    });
}

Task<Result<void>> Session::flush() {
    while (flushing_) co_await flushed_.wait();
    send_now();
    flushing_ = true;
    while (!out_.empty() && !write_failure_) {
        // A concurrent read may add to `out_`, so the write gets the memory to itself.
        const ByteBuffer taken = std::exchange(out_, ByteBuffer{});
        const ByteView all = taken.view();
        Result<void> written = co_await inner_->write({&all, 1});
        if (!written) write_failure_ = std::move(written).error();
    }
    flushing_ = false;
    flushed_.notify_all();
    if (!write_failure_) co_return ok();
    out_ = ByteBuffer{};
    co_return *write_failure_;
}

void Session::say_goodbye() {
    if (failure_ || ending_) return;
    SSL_shutdown(ssl());
    ERR_clear_error();
}

void Session::end_writing() {
    if (closed_ || ending_) return;
    say_goodbye();
    ending_ = true;
    send_soon();
}

void Session::close() {
    if (closed_) return;
    closed_ = true;
    say_goodbye();
    send_now();
    inner_->close();
}

bool Session::move_to(const Executor& loop, MoveStream move_inner) {
    if (flushing_ || flush_spawned_ || !move_inner(*inner_, loop)) return false;
    executor_ = loop;
    return true;
}

Error Session::closed_here() const { return Error{ErrorCode::kClosed, "the connection with " + peer_ + " is closed"}; }

std::unique_ptr<ByteStream> make_stream(std::shared_ptr<Session> session, std::string peer_name) {
    session->limit_control_messages();
    return std::make_unique<Stream>(std::move(session), std::move(peer_name));
}

bool move_stream(ByteStream& stream, const Executor& loop, MoveStream move_plain) {
    auto* const ours = dynamic_cast<Stream*>(&stream);
    return ours != nullptr ? ours->session().move_to(loop, move_plain) : move_plain(stream, loop);
}

bool peer_is_own(const ByteStream& stream) {
    const auto* const ours = dynamic_cast<const Stream*>(&stream);
    return ours != nullptr && ours->session().peer_is_own();
}

std::string peer_name(const ByteStream& stream) {
    const auto* const ours = dynamic_cast<const Stream*>(&stream);
    return ours != nullptr ? ours->name() : std::string{};
}

}  // namespace millrace::tls
