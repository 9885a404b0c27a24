// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/far_storage.h"

#include "common/runtime/crossing.h"

namespace millrace::segmentstore {

namespace {

// Collects small appends, because a window over many segments has one for almost every event.
class FarObjectWriter final : public storage::ObjectWriter {
public:
    FarObjectWriter(Executor home, std::unique_ptr<ObjectWriter> at_home)
        : home_{std::move(home)}, at_home_{std::move(at_home)} {}
    ~FarObjectWriter() override {
        post(home_, [at_home = std::move(at_home_)]() mutable { at_home.reset(); });
    }

    Task<Result<void>> append(std::vector<Bytes> pieces) override {
        for (Bytes& piece : pieces) {
            size_ += piece.size();
            pieces_.push_back(std::move(piece));
        }
        if (size_ - sent_ < kCollectedBytes) co_return ok();
        co_return co_await send(nullptr);
    }
    Task<Result<void>> hand_over() override { return send(&ObjectWriter::hand_over); }
    Task<Result<void>> finish() override { return send(&ObjectWriter::finish); }
    bool was_repeated() const override { return at_home_->was_repeated(); }
    std::uint64_t size() const override { return size_; }

private:
    static constexpr std::size_t kCollectedBytes = 1024 * 1024;

    // Appends the collected pieces, and then makes the call `then`, if any.
    Task<Result<void>> send(Task<Result<void>> (ObjectWriter::*then)()) {
        sent_ = size_;
        return on(home_,
                  [&writer = *at_home_, pieces = std::exchange(pieces_, {}), then]() mutable -> Task<Result<void>> {
                      if (!pieces.empty()) MR_CO_TRY_VOID(co_await writer.append(std::move(pieces)));
                      if (then == nullptr) co_return ok();
                      co_return co_await (writer.*then)();
                  });
    }

    const Executor home_;
    std::unique_ptr<ObjectWriter> at_home_;
    std::vector<Bytes> pieces_;
    std::uint64_t size_ = 0;
    std::uint64_t sent_ = 0;
};

}  // namespace

Task<Result<std::unique_ptr<storage::ObjectWriter>>> FarStorage::create(storage::ObjectName name,
                                                                        storage::Claim claim) {
    MR_CO_TRY(auto at_home, co_await on(home_, [&] { return storage_.create(name, claim); }));
    std::unique_ptr<storage::ObjectWriter> far = std::make_unique<FarObjectWriter>(home_, std::move(at_home));
    co_return far;
}

Task<Result<Bytes>> FarStorage::read(storage::ObjectName name, std::uint64_t offset, std::size_t length) {
    return on(home_, [this, name, offset, length] { return storage_.read(name, offset, length); });
}

Task<Result<std::uint64_t>> FarStorage::size(storage::ObjectName name) {
    return on(home_, [this, name] { return storage_.size(name); });
}

Task<Result<void>> FarStorage::remove(storage::ObjectName name) {
    return on(home_, [this, name] { return storage_.remove(name); });
}

Task<Result<std::vector<storage::ObjectName>>> FarStorage::list(ContainerId container) {
    return on(home_, [this, container] { return storage_.list(container); });
}

}  // namespace millrace::segmentstore
