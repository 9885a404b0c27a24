// SPDX-License-Identifier: Apache-2.0
//
// The part of Scrubber that looks for suspects.
#include "segmentstore/tiering/scrubber.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "common/base/crc32c.h"
#include "common/runtime/at_once.h"
#include "common/telemetry/log.h"
#include "segmentstore/storage/refusal.h"
#include "segmentstore/tiering/index_rebuilder.h"
#include "segmentstore/tiering/object_writer.h"
#include "segmentstore/tiering/source_reader.h"

namespace millrace::tiering {

namespace {

// A round of the scrub begins after this many times max_age, which is an hour by default.
constexpr int kScrubRoundAges = 12;
// The scrub counts as stalled after this many rounds without progress.
constexpr int kStalledRounds = 3;
// The requests for an object's lists count as this many bytes, so that the rate limits them too.
constexpr std::uint64_t kObjectCostBytes = 256 * 1024;
// All containers verify at the same time, and share the storage with readers. An error repeats one step.
constexpr std::size_t kObjectsAtOnce = 4;
constexpr std::size_t kObjectsPerStep = 32;

}  // namespace

Result<void> Scrubber::check_running() const {
    if (parts_.steps.container().stopped()) return Error{ErrorCode::kClosed, "the container stopped"};
    return ok();
}

Task<void> Scrubber::pause_until(MonotonicTime time) {
    while (check_running() && parts_.clock.now() < time) co_await wake_.wait_until(parts_.clock, time);
}

Task<void> Scrubber::scrub() {
    if (options_.scrub_every < std::chrono::milliseconds{1}) co_return;
    const auto round = std::min(kScrubRoundAges * options_.max_age, options_.scrub_every / 4);
    // The previous owner may not have finished its last round.
    std::int64_t done_ms = parts_.clock.wall_now().time_since_epoch().count() -
                           std::chrono::ceil<std::chrono::milliseconds>(round).count();
    for (auto pause = round / 16 * (1 + parts_.steps.id().number() % 16); check_running(); pause = round) {
        co_await pause_until(parts_.clock.now() + pause);
        if (!check_running()) break;
        // After an error, the next round goes on where this one has ended.
        const Result<void> scrubbed = co_await scrub_due(done_ms);
        failed_rounds_ = scrubbed ? 0 : failed_rounds_ + 1;
        if (failed_rounds_ < kStalledRounds) {
            stall_.clear();
            continue;
        }
        stall_ = "the scrub of container " + to_string(parts_.steps.id()) + " has not advanced for " +
                 std::to_string(failed_rounds_) + " rounds: " + scrubbed.error().detail();
        if (failed_rounds_ == kStalledRounds) MR_LOG_WARN("the scrub is stalled", {"reason", stall_});
    }
}

// An object's name decides at which moment of each period it is due. So a new owner goes on without stored progress.
Task<Result<void>> Scrubber::scrub_due(std::int64_t& done_ms) {
    const std::int64_t period_ms = std::chrono::floor<std::chrono::milliseconds>(options_.scrub_every).count();
    const std::int64_t now_ms = parts_.clock.wall_now().time_since_epoch().count();
    std::multimap<std::int64_t, container::ObjectTable::Object> due;
    {
        MR_CO_TRY(const Objects objects, co_await parts_.check.used_objects());
        for (const auto& [id, used] : objects) {
            const double share = crc32c(as_bytes(parts_.steps.name_of(id).to_string())) / 0x1p32;
            const auto moment_ms = static_cast<std::int64_t>(share * static_cast<double>(period_ms));
            const std::int64_t due_ms = done_ms + ((moment_ms - done_ms) % period_ms + period_ms) % period_ms;
            if (due_ms < now_ms) due.emplace(due_ms, used.object);
        }
    }
    // A stalled scrub also tries the next object. If that works, the fault concerns only the first.
    std::optional<std::pair<ObjectId, Error>> passed;
    for (const auto& [due_ms, object] : due) {
        if (!passed) done_ms = due_ms;
        const Result<void> read = note_read(object.id, co_await read_object(object, true));
        if (!read && (passed || failed_rounds_ < kStalledRounds)) co_return read;
        if (!read) {
            passed.emplace(object.id, read.error());
            continue;
        }
        if (passed) parts_.table.damage().add_refused(passed->first, passed->second.detail());
        passed.reset();
        done_ms = due_ms;
        failed_rounds_ = 0;
    }
    if (passed) co_return passed->second;
    done_ms = now_ms;
    co_return ok();
}

Result<void> Scrubber::note_read(ObjectId id, Result<void> read) {
    if (read) return read;
    if (storage::is_refusal(read.error()))
        parts_.table.damage().add_refused(id, read.error().detail());
    else if (is_loss(read.error()) || read.error().is(ErrorCode::kIo))
        parts_.table.damage().suspect(id);
    else
        return read;
    return ok();
}

Task<Result<void>> Scrubber::read_all(ObjectId& done, std::function<bool()> is_wanted) {
    MR_CO_TRY(const Objects objects, co_await parts_.check.used_objects());
    const Executor executor = co_await this_executor();
    for (auto next = objects.upper_bound(done); next != objects.end() && is_wanted();) {
        std::vector<container::ObjectTable::Object> step;
        for (; next != objects.end() && step.size() < kObjectsPerStep; ++next) step.push_back(next->second.object);
        const auto read_one = [&](std::size_t index) -> Task<Result<void>> {
            if (!is_wanted()) co_return Error{ErrorCode::kCancelled, "the verification has ended"};
            co_return note_read(step[index].id, co_await read_object(step[index], false));
        };
        MR_CO_TRY_VOID(co_await for_each_at_once(executor, step.size(), read_one, kObjectsAtOnce));
        done = step.back().id;
    }
    co_return ok();
}

Task<Result<void>> Scrubber::check_sizes() {
    constexpr std::size_t kSizesAtOnce = 8;
    MR_CO_TRY(const Objects objects, co_await parts_.check.used_objects());
    auto next = objects.begin();
    const auto check_next = [&](std::size_t) -> Task<Result<void>> {
        const container::ObjectTable::Object& object = (next++)->second.object;
        // The StorageCheck reads the indexes, and finds missing objects.
        if (object.role == container::ObjectTable::Role::kIndex) co_return ok();
        MR_CO_TRY_VOID(check_running());
        const Result<std::uint64_t> size = co_await parts_.storage->size(parts_.steps.name_of(object.id));
        if (!size && storage::is_refusal(size.error())) co_return note_read(object.id, size.error());
        if (!size && !is_loss(size.error())) co_return size.error();
        if (size && *size <= kObjectHeaderBytes + object.stored_bytes()) parts_.table.damage().suspect(object.id);
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    co_return co_await for_each_at_once(executor, objects.size(), check_next, kSizesAtOnce);
}

Task<Result<void>> Scrubber::pay(std::uint64_t bytes, bool is_paced) {
    const std::chrono::duration<double> time{static_cast<double>(bytes) /
                                             static_cast<double>(options_.scrub_bytes_per_second)};
    if (is_paced) co_await pause_until(parts_.clock.now() + std::chrono::ceil<std::chrono::nanoseconds>(time));
    co_return check_running();
}

Task<Result<void>> Scrubber::read_object(container::ObjectTable::Object object, bool is_paced) {
    using enum container::ObjectTable::Role;
    const storage::ObjectName name = parts_.steps.name_of(object.id);
    MR_CO_TRY_VOID(co_await pay(kObjectCostBytes + (object.role == kPast ? object.bytes : 0), is_paced));
    if (object.role != kData) co_return co_await read_body(*parts_.storage, name, nullptr);
    MR_CO_TRY(const ObjectFooter footer, co_await read_footer(*parts_.storage, name));
    std::vector<container::TieredExtent> extents;
    extents.reserve(footer.extents.size());
    for (const StoredExtent& one : footer.extents) extents.push_back(one.in(object.id));
    SourceReader reader{*parts_.storage, parts_.steps.id(), std::move(extents), parts_.expansion};
    std::uint64_t unpaid = 0;
    for (std::size_t i = 0; i < footer.extents.size(); ++i) {
        MR_CO_TRY(const Bytes bytes, co_await reader.read(i));
        parts_.metrics.scrubbed_bytes.add(bytes.size());
        unpaid += footer.extents[i].stored_length();
        if (unpaid >= kObjectCostBytes) MR_CO_TRY_VOID(co_await pay(std::exchange(unpaid, 0), is_paced));
    }
    co_return ok();
}

}  // namespace millrace::tiering
