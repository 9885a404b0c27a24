// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/storage/testing/shared_storage.h"

#include <algorithm>
#include <utility>

#include "common/base/check.h"
#include "common/runtime/rare.h"

namespace millrace::storage {

class SharedStorage::Writer final : public ObjectWriter {
public:
    Writer(Client& client, ObjectName name, Claim claim) : client_{client}, name_{name}, claim_{claim} {}
    ~Writer() override { client_.storage_.used_bytes_ -= bytes_.size(); }

    Task<Result<void>> append(std::vector<Bytes> pieces) override {
        MR_CO_TRY_VOID(co_await client_.call());
        SharedStorage& storage = client_.storage_;
        for (const Bytes& piece : pieces) {
            if (storage.used_bytes_ + piece.size() + reserve_left_by(claim_, storage.reserve_) > storage.capacity_) {
                MR_PROBE("storage.full");
                ++storage.counts_.lacked_space;
                client_.short_until_ = client_.clock_.now() + ObjectStorage::kShortAfterRefusal;
                co_return Error{ErrorCode::kNoSpace, "the storage is full"};
            }
            storage.used_bytes_ += piece.size();
            bytes_.append(piece.view());
        }
        co_return ok();
    }
    Task<Result<void>> finish() override {
        MR_CO_TRY_VOID(co_await client_.call());
        SharedStorage& storage = client_.storage_;
        if (storage.objects_.contains(name_)) co_return Error{ErrorCode::kAlreadyExists, name_.to_string()};
        storage.check_name(name_, client_.number_);
        const bool late = storage.draw(storage.faults_.late_in);
        const bool unknown = late || storage.draw(storage.faults_.finish_unknown_in);
        if (unknown) MR_PROBE("storage.finish_unknown");
        storage.counts_.bytes_written += bytes_.size();
        storage.used_bytes_ -= bytes_.size();
        const Bytes bytes{std::exchange(bytes_, {})};
        repeated_ = !unknown && storage.draw(storage.faults_.repeated_in);
        if (late || repeated_) storage.do_late(name_, bytes);
        if (!unknown || (!late && storage.random_.one_in(2))) storage.put(name_, bytes);
        co_await sleep_for(client_.clock_, storage.draw_delay());
        if (unknown) co_return Error{ErrorCode::kUnavailable, "nobody says whether it is there", Fate::kUnknown};
        co_return ok();
    }
    bool was_repeated() const override { return repeated_; }
    std::uint64_t size() const override { return bytes_.size(); }

private:
    Client& client_;
    const ObjectName name_;
    const Claim claim_;
    ByteBuffer bytes_;
    bool repeated_ = false;
};

void SharedStorage::allow_late_effects(Executor executor, Clock& clock) {
    late_executor_ = std::move(executor);
    late_clock_ = &clock;
}

void SharedStorage::set_capacity(std::uint64_t bytes, std::uint64_t reserve) {
    capacity_ = bytes;
    reserve_ = reserve;
}

void SharedStorage::put(ObjectName name, Bytes bytes) {
    if (objects_.try_emplace(name, bytes).second) used_bytes_ += bytes.size();
}

void SharedStorage::lose(ObjectName name) {
    if (const auto lost = objects_.extract(name)) used_bytes_ -= lost.mapped().size();
}

void SharedStorage::go_back_to(Objects copy) {
    cancel_late_effects();
    while (!objects_.empty()) lose(objects_.begin()->first);
    for (const auto& [name, bytes] : copy) put(name, bytes);
    removals_.clear();
}

void SharedStorage::do_late(ObjectName name, std::optional<Bytes> bytes) {
    MR_CHECK(late_clock_ != nullptr);
    if (bytes)
        MR_PROBE("storage.late_write");
    else
        MR_PROBE("storage.late_removal");
    ++(bytes ? counts_.late_writes : counts_.late_removals);
    const std::uint64_t number = counts_.late_writes + counts_.late_removals;
    // Short delays must be common too, because they land between the caller's next steps.
    const auto delay_max =
        static_cast<std::uint64_t>((faults_.late_max - faults_.late_min).count()) >> random_.between(0, 8);
    const MonotonicTime when =
        late_clock_->now() + faults_.late_min + std::chrono::nanoseconds{random_.between(0, delay_max + 1)};
    late_[number] = late_clock_->schedule(when, *late_executor_, [this, number, name, bytes] {
        if (late_.erase(number) == 0) return;
        if (bytes)
            put(name, *bytes);
        else
            lose(name);
    });
}

void SharedStorage::cancel_late_effects() {
    for (const auto& [number, timer] : std::exchange(late_, {})) late_clock_->cancel(timer);
}

// A replaced owner cannot know what its successor has removed, and nothing refers to the objects that it still writes.
void SharedStorage::check_name(ObjectName name, std::uint64_t client) {
    const auto removal = removals_.find(name);
    if (removal == removals_.end() || !violation_.empty()) return;
    if (client == removal->second.client || client > removal->second.newest_client)
        violation_ = "object " + name.to_string() + " is written after a removal was sent for it";
}

std::chrono::nanoseconds SharedStorage::draw_delay() {
    return std::chrono::nanoseconds{random_.between(0, static_cast<std::uint64_t>(faults_.delay_max.count()) + 1)};
}

std::unique_ptr<SharedStorage::Client> SharedStorage::open(Clock& clock) {
    return std::make_unique<Client>(*this, clock);
}

Task<Result<void>> SharedStorage::Client::call() {
    co_await sleep_for(clock_, storage_.draw_delay());
    if (dead_) co_return Error{ErrorCode::kClosed, "the process is dead"};
    if (!storage_.draw(storage_.faults_.unavailable_in)) co_return ok();
    MR_PROBE("storage.call_failed");
    co_return Error{ErrorCode::kUnavailable, "the storage is away"};
}

Task<Result<std::unique_ptr<ObjectWriter>>> SharedStorage::Client::create(ObjectName name, Claim claim) {
    MR_CO_TRY_VOID(co_await call());
    if (storage_.objects_.contains(name)) co_return Error{ErrorCode::kAlreadyExists, name.to_string()};
    storage_.check_name(name, number_);
    std::unique_ptr<ObjectWriter> writer = std::make_unique<Writer>(*this, name, claim);
    co_return writer;
}

Task<Result<Bytes>> SharedStorage::Client::read(ObjectName name, std::uint64_t offset, std::size_t length) {
    MR_CO_TRY_VOID(co_await call());
    const auto found = storage_.objects_.find(name);
    if (found == storage_.objects_.end()) co_return Error{ErrorCode::kNotFound, name.to_string()};
    const std::uint64_t begin = std::min<std::uint64_t>(offset, found->second.size());
    const std::uint64_t count = std::min<std::uint64_t>(length, found->second.size() - begin);
    ++storage_.counts_.reads;
    storage_.counts_.bytes_read += count;
    if (garbled_) co_return Bytes::copy_of(std::string(count, '\0'));
    co_return found->second.slice(begin, count);
}

Task<Result<std::uint64_t>> SharedStorage::Client::size(ObjectName name) {
    MR_CO_TRY_VOID(co_await call());
    const auto found = storage_.objects_.find(name);
    if (found == storage_.objects_.end()) co_return Error{ErrorCode::kNotFound, name.to_string()};
    co_return found->second.size();
}

Task<Result<void>> SharedStorage::Client::remove(ObjectName name) {
    if (!dead_) storage_.removals_.try_emplace(name, Removal{number_, storage_.clients_});
    MR_CO_TRY_VOID(co_await call());
    if (storage_.draw(storage_.faults_.late_in)) {
        storage_.do_late(name, std::nullopt);
        co_return Error{ErrorCode::kUnavailable, "nobody says whether it is gone", Fate::kUnknown};
    }
    storage_.lose(name);
    co_return ok();
}

Task<Result<std::vector<ObjectName>>> SharedStorage::Client::list(ContainerId container) {
    MR_CO_TRY_VOID(co_await call());
    std::vector<ObjectName> names;
    for (const auto& [name, bytes] : storage_.objects_) {
        if (name.container == container) names.push_back(name);
    }
    co_return names;
}

}  // namespace millrace::storage
