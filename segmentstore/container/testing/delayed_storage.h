// SPDX-License-Identifier: Apache-2.0
//
// For tests: gives the writes and removals of another storage the round trips of S3Storage, on the simulator's clock.
#pragma once

#include <algorithm>
#include <chrono>
#include <memory>
#include <utility>

#include "common/runtime/clock.h"
#include "segmentstore/storage/object_storage.h"

namespace millrace::storage {

class DelayedStorage final : public ObjectStorage {
public:
    static constexpr std::chrono::milliseconds kRequest{40};
    static constexpr std::chrono::nanoseconds kByte{10};
    static constexpr std::uint64_t kPartBytes = 8 * 1024 * 1024;

    DelayedStorage(ObjectStorage& behind, Clock& clock) : behind_{behind}, clock_{clock} {}

    Task<Result<std::unique_ptr<ObjectWriter>>> create(ObjectName name, Claim claim) override {
        co_await sleep_for(clock_, kRequest);
        MR_CO_TRY(auto writer, co_await behind_.create(name, claim));
        co_return std::unique_ptr<ObjectWriter>{std::make_unique<Writer>(clock_, std::move(writer))};
    }
    // Two requests check the history, one the mark, and one looks for uploads.
    Task<Result<void>> remove(ObjectName name) override {
        co_await sleep_for(clock_, 5 * kRequest);
        co_return co_await behind_.remove(name);
    }
    Task<Result<Bytes>> read(ObjectName name, std::uint64_t offset, std::size_t length) override {
        return behind_.read(name, offset, length);
    }
    Task<Result<std::uint64_t>> size(ObjectName name) override { return behind_.size(name); }
    Task<Result<std::vector<ObjectName>>> list(ContainerId container) override { return behind_.list(container); }

private:
    class Writer final : public ObjectWriter {
    public:
        Writer(Clock& clock, std::unique_ptr<ObjectWriter> behind) : clock_{clock}, behind_{std::move(behind)} {}

        Task<Result<void>> append(std::vector<Bytes> pieces) override { return behind_->append(std::move(pieces)); }
        // The parts of an upload go side by side.
        Task<Result<void>> finish() override {
            const auto longest = static_cast<std::int64_t>(std::min(size(), kPartBytes));
            co_await sleep_for(clock_, (size() > kPartBytes ? 3 : 2) * kRequest + longest * kByte);
            co_return co_await behind_->finish();
        }
        std::uint64_t size() const override { return behind_->size(); }

    private:
        Clock& clock_;
        const std::unique_ptr<ObjectWriter> behind_;
    };

    ObjectStorage& behind_;
    Clock& clock_;
};

}  // namespace millrace::storage
