// SPDX-License-Identifier: Apache-2.0
//
// The network through which one REST request reaches the segment stores.
// Thread rule: the controller's executor. Lifetime: outlives its connections.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/runtime/network.h"

namespace millrace::server::rest {

class JobNetwork final : public Network {
public:
    // Users can write a reader group's state, so only this limit bounds the memory that it takes to describe a group.
    static constexpr std::size_t kReceivedBytesMax = 20 * 1024 * 1024;

    // `inside` turns a store's address for clients into one that this process reaches. `exhausted` runs when the
    // connections have together received too much; they fail from then on. Without it there is no limit.
    JobNetwork(Network& inner, std::function<Endpoint(const Endpoint&)> inside, std::function<void()> exhausted)
        : inner_{inner}, inside_{std::move(inside)}, exhausted_{std::move(exhausted)} {}

    Task<Result<std::vector<std::string>>> resolve(std::string host, Deadline deadline) override {
        return inner_.resolve(std::move(host), deadline);
    }
    Task<Result<std::unique_ptr<ByteStream>>> connect(Endpoint endpoint, Deadline deadline) override {
        MR_CO_TRY(auto stream, co_await inner_.connect(inside_(endpoint), deadline));
        co_return std::unique_ptr<ByteStream>{std::make_unique<Counted>(*this, std::move(stream))};
    }
    Task<Result<std::unique_ptr<Listener>>> listen(Endpoint endpoint) override {
        return inner_.listen(std::move(endpoint));
    }

private:
    class Counted final : public ByteStream {
    public:
        Counted(JobNetwork& network, std::unique_ptr<ByteStream> inner) : network_{network}, inner_{std::move(inner)} {}

        Task<Result<std::size_t>> read_some(MutableByteView into) override {
            MR_CO_TRY(const std::size_t count, co_await inner_->read_some(into));
            network_.received_ += count;
            if (network_.received_ <= kReceivedBytesMax || !network_.exhausted_) co_return count;
            network_.exhausted_();
            co_return Error{ErrorCode::kClosed, "the request has read too much"};
        }
        Task<Result<void>> write(std::span<const ByteView> pieces) override { return inner_->write(pieces); }
        std::size_t try_write(std::span<const ByteView> pieces) override { return inner_->try_write(pieces); }
        void allow_stall(std::chrono::nanoseconds limit) override { inner_->allow_stall(limit); }
        void end_writing() override { inner_->end_writing(); }
        void close() override { inner_->close(); }
        std::string peer() const override { return inner_->peer(); }

    private:
        JobNetwork& network_;
        const std::unique_ptr<ByteStream> inner_;
    };

    Network& inner_;
    const std::function<Endpoint(const Endpoint&)> inside_;
    const std::function<void()> exhausted_;
    std::size_t received_ = 0;
};

}  // namespace millrace::server::rest
