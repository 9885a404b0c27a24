// SPDX-License-Identifier: Apache-2.0
#include "server/settings/memory_shares.h"

#include <algorithm>
#include <vector>

#include "common/telemetry/log.h"
#include "server/settings/server_settings.h"

namespace millrace::server {
namespace {

constexpr std::uint64_t kShareUnit = 1 << 20;
constexpr std::uint64_t mebibytes(std::uint64_t count) { return count * kShareUnit; }

// Code, threads, the buffers of the disks, and the heatmaps.
constexpr std::uint64_t kProcessBytes = mebibytes(64);
// An event of 8 MiB takes up to 56 MiB together with its JSON. HTTP lets one page and one follower exceed their pools
// for it, whose smallest sizes are 16 and 32 MiB.
constexpr std::uint64_t kLargeTextBytes = mebibytes(64);
// The allocator's free pages and the kernel's tables grow with the pools, and take this part of them.
constexpr std::uint64_t kOverheadPart = 12;

struct Pool {
    const char* name;
    std::uint64_t MemoryShares::* share;
    bool is_used;
    const ServerSettings::Bytes* setting = nullptr;  // gives `usual`, and fixes the share if it is given
    std::uint64_t usual = setting != nullptr ? (*setting)->bytes : 0;
    std::uint64_t least = 0;   // still fits the largest request
    std::uint64_t weight = 1;  // its part of what the smallest sizes leave
    bool is_fixed = setting != nullptr && setting->given();
};

std::vector<Pool> pools_of(const ServerSettings& s) {
    using Store = ServerSettings::Store;
    using Shares = MemoryShares;
    const auto has = [&s](const config::SettingBase& setting) { return s.find(setting.name()) != nullptr; };
    const bool has_store = has(s.cache);
    const bool has_api = s.http_api->word == "on";
    // Without the port, only queues use its pool.
    const bool has_kafka = s.kafka.listening_port().has_value();
    // clang-format off
    std::vector<Pool> pools{
        {.name = "cache", .share = &Shares::cache, .is_used = has_store, .setting = &s.cache,
         .least = mebibytes(16), .weight = 12},
        {.name = "admitted", .share = &Shares::admitted, .is_used = has_store, .setting = &s.admitted,
         .least = std::max(*Store::kAdmittedBytesMax.min, s.journal_batch->bytes)},
        {.name = "receive", .share = &Shares::received, .is_used = has_store, .setting = &s.received,
         .least = *Store::kReceivedBytesMax.min, .weight = 3},
        {.name = "unsent", .share = &Shares::unsent, .is_used = has_store, .setting = &s.unsent,
         .least = *Store::kUnsentBytesMax.min, .weight = 2},
        {.name = "tables", .share = &Shares::tables, .is_used = has_store, .setting = &s.table_memory,
         .least = mebibytes(8), .weight = 2},
        {.name = "keyvalue-cache", .share = &Shares::keyvalue_cache, .is_used = has(s.keyvalue_cache),
         .setting = &s.keyvalue_cache, .least = mebibytes(2)},
        {.name = "keyvalue-write-buffers", .share = &Shares::keyvalue_buffers, .is_used = has(s.keyvalue_buffers),
         .setting = &s.keyvalue_buffers, .least = mebibytes(4)},
        {.name = "http", .share = &Shares::http, .is_used = has_api, .setting = &s.http_memory,
         .least = mebibytes(96), .weight = 3},
        {.name = "followers", .share = &Shares::followers, .is_used = has_api,
         .usual = *s.http_followers * Shares::kFollowerBytes, .least = 160 * Shares::kFollowerBytes, .weight = 2,
         .is_fixed = s.http_followers.given()},
        {.name = "bookie", .share = &Shares::bookie, .is_used = has_store && s.needs_storage,
         .usual = mebibytes(64), .least = mebibytes(16)},
        {.name = "uploads", .share = &Shares::uploads, .is_used = has_store && s.storage_root().starts_with("s3://"),
         .usual = mebibytes(128), .least = mebibytes(24)},
        {.name = "kafka", .share = &Shares::kafka, .is_used = has_store, .setting = &s.kafka.memory,
         .usual = s.kafka.memory->bytes / (has_kafka || s.kafka.memory.given() ? 1 : 4),
         .least = mebibytes(has_kafka ? 32 : 8), .weight = has_kafka ? 3u : 1u},
    };
    // clang-format on
    std::erase_if(pools, [](const Pool& pool) { return !pool.is_used; });
    return pools;
}

std::uint64_t fixed_reserve(const ServerSettings& settings) {
    return kProcessBytes + (settings.http_api->word == "on" ? kLargeTextBytes : 0);
}

std::uint64_t total_for(const ServerSettings& settings, std::uint64_t pools) {
    return pools + pools / kOverheadPart + fixed_reserve(settings);
}

std::uint64_t sum_of(const std::vector<Pool>& pools, const MemoryShares& shares) {
    std::uint64_t sum = 0;
    for (const Pool& pool : pools) sum += shares.*pool.share;
    return sum;
}

// Gives each pool its smallest size, and then raises all by their weights, each up to its default. The cache gets what
// is left after that, because it is the only pool that a normal load fills.
void fit(const std::vector<Pool>& pools, std::uint64_t room, MemoryShares& shares) {
    for (const Pool& pool : pools) shares.*pool.share = pool.is_fixed ? pool.usual : pool.least;
    std::uint64_t left = room - std::min(room, sum_of(pools, shares));
    for (;;) {
        std::uint64_t weights = 0;
        for (const Pool& pool : pools) weights += shares.*pool.share < pool.usual ? pool.weight : 0;
        if (weights == 0) break;
        const std::uint64_t step = left / weights;
        if (step == 0) return;
        for (const Pool& pool : pools) {
            const std::uint64_t more = std::min(step * pool.weight, pool.usual - shares.*pool.share);
            shares.*pool.share += more;
            left -= more;
        }
    }
    for (const Pool& pool : pools) {
        if (pool.share == &MemoryShares::cache && !pool.is_fixed)
            shares.cache = std::min(shares.cache + left, *ServerSettings::Store::kCacheBytes.max);
    }
}

}  // namespace

MemoryShares divide_memory(const ServerSettings& settings, const std::optional<MemoryLimit>& limit) {
    const std::vector<Pool> pools = pools_of(settings);
    MemoryShares shares;
    for (const Pool& pool : pools) shares.*pool.share = pool.usual;
    if (const std::uint64_t given = settings.memory_bytes->bytes; given != 0) {
        shares.budget = limit && limit->bytes < given ? *limit : MemoryLimit{given, settings.memory_bytes.name()};
    } else if (limit && limit->set_by != kMachineMemory && limit->bytes < total_for(settings, sum_of(pools, shares))) {
        shares.budget = limit;
    }
    if (shares.budget) {
        const std::uint64_t usable = shares.budget->bytes - std::min(shares.budget->bytes, fixed_reserve(settings));
        fit(pools, usable / (kOverheadPart + 1) * kOverheadPart, shares);
    }
    shares.total = total_for(settings, sum_of(pools, shares));
    shares.reserve = shares.total - sum_of(pools, shares);
    return shares;
}

std::uint64_t least_memory(const ServerSettings& settings) {
    std::uint64_t sum = 0;
    for (const Pool& pool : pools_of(settings)) sum += std::min(pool.least, pool.usual);
    return (total_for(settings, sum) / kShareUnit + 1) * kShareUnit;
}

void report_memory(const ServerSettings& settings, const std::optional<MemoryLimit>& limit) {
    const MemoryShares shares = divide_memory(settings, limit);
    std::string list;
    for (const Pool& pool : pools_of(settings)) {
        list += std::string{pool.name} + " " + std::to_string(shares.*pool.share / kShareUnit) +
                (pool.is_fixed ? " (set), " : ", ");
    }
    list += "process " + std::to_string(shares.reserve / kShareUnit);
    const std::optional<MemoryLimit>& bound = shares.budget ? shares.budget : limit;
    if (bound && shares.total > bound->bytes) {
        MR_LOG_WARN("the settings allow more memory than is available; under load the kernel may kill the server",
                    {"allowed_mib", shares.total / kShareUnit}, {"there_is_mib", bound->bytes / kShareUnit},
                    {"says", bound->set_by}, {"shares_mib", list});
    } else if (shares.budget) {
        MR_LOG_INFO("the pools follow a memory budget", {"budget_mib", bound->bytes / kShareUnit},
                    {"says", bound->set_by}, {"shares_mib", list});
    }
}

}  // namespace millrace::server
