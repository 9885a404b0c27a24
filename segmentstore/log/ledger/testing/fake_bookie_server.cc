// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/testing/fake_bookie_server.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/binary.h"

namespace millrace::ledger::testing {

Task<Result<void>> FakeBookieServer::listen(Endpoint endpoint) {
    MR_CO_TRY(listener_, co_await runtime_.network.listen(std::move(endpoint)));
    gate_.spawn(runtime_.executor, [this] { return accept(); });
    co_return ok();
}

Task<void> FakeBookieServer::close() {
    gate_.shut();
    if (listener_) listener_->close();
    for (const auto& one : peers_) {
        if (const auto peer = one.lock()) peer->stream->close();
    }
    co_await gate_.close();
}

Task<void> FakeBookieServer::accept() {
    for (;;) {
        auto stream = co_await listener_->accept();
        if (!stream && stream.error().is(ErrorCode::kClosed)) co_return;
        if (!stream || !bookie_->is_running()) continue;
        const auto peer = std::make_shared<Peer>();
        peer->stream = std::move(*stream);
        peer->life = bookie_->life();
        std::erase_if(peers_, [](const auto& one) { return one.expired(); });
        peers_.push_back(peer);
        bookie_->on_end([weak = std::weak_ptr{peer}] {
            if (const auto one = weak.lock()) one->stream->close();
        });
        gate_.spawn(runtime_.executor, [this, peer] { return serve(peer); });
    }
}

Task<void> FakeBookieServer::serve(std::shared_ptr<Peer> peer) {
    for (;;) {
        std::array<std::byte, bookkeeper::kFrameLengthBytes> length;
        if (!co_await read_whole(*peer->stream, length)) break;
        const std::size_t size = BigEndianReader{length}.u32();
        if (size > bookkeeper::kFrameBytesMax - length.size()) break;
        ByteBuffer frame(size);
        if (!co_await read_whole(*peer->stream, frame.mutable_view())) break;
        auto request = bookkeeper::decode_request(Bytes{std::move(frame)});
        if (!request) break;
        gate_.spawn(runtime_.executor, [this, peer, request = std::move(*request)] { return answer(peer, request); });
    }
    peer->stream->close();
}

Task<void> FakeBookieServer::answer(std::shared_ptr<Peer> peer, bookkeeper::Request request) {
    if (bookie_->life() != peer->life) co_return;
    const auto response = co_await bookie_->serve(std::move(request));
    if (!response) co_return;
    ByteBuffer frame = encode_head(*response, response->body.size());
    frame.append(response->body);
    if (damage_one_in_ > 0 && runtime_.random.one_in(damage_one_in_)) damage(frame);
    const auto permit = co_await peer->writing.take();
    const std::array<ByteView, 1> pieces{frame.view()};
    (void)co_await peer->stream->write(pieces);
}

void FakeBookieServer::damage(ByteBuffer& frame) {
    Random& random = runtime_.random;
    for (std::uint64_t n = random.between(1, 4); n > 0; --n) {
        // Mostly damage the header fields.
        const std::size_t at =
            random.between(0, random.one_in(4) ? frame.size() : std::min<std::size_t>(frame.size(), 50));
        if (random.one_in(10))
            frame.resize(at + 1);
        else if (random.one_in(10))
            frame.insert(frame.begin() + static_cast<std::ptrdiff_t>(at), frame[at]);
        else
            frame[at] ^= static_cast<std::byte>(1u << random.between(0, 8));
    }
}

Task<bool> FakeBookieServer::read_whole(ByteStream& stream, MutableByteView into) {
    while (!into.empty()) {
        const auto count = co_await stream.read_some(into);
        if (!count || *count == 0) co_return false;
        into = into.subspan(*count);
    }
    co_return true;
}

}  // namespace millrace::ledger::testing
