// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/store/stored_meter.h"

#include "common/limits/tenants.h"
#include "segmentstore/tables/tables.h"
#include "segmentstore/topics/stored_frames.h"

namespace millrace::segmentstore {

namespace {

constexpr std::int64_t kSegmentsPerTurn = 5000;

// Returns the number of segments that it has looked at.
std::int64_t add_segments(const container::Container& container, const tables::Tables* tables,
                          const limits::LimitsFile& file, limits::Usage& usage) {
    const auto segments = container.segments();
    const auto is_limited = [&file](std::string_view scope) {
        return file.others[limits::Limit::kStored] != limits::kUnlimited || file.scopes.contains(scope);
    };
    bool complete = true;
    for (const auto& segment : segments) {
        if (segment->admitted.deleted || segment->merged || container::is_internal_name(segment->name)) continue;
        const std::string_view scope = limits::scope_of(segment->name);
        if (!is_limited(scope)) continue;
        std::optional<std::int64_t> bytes = segment->admitted.length - segment->admitted.start_offset;
        if (segment->policy.is_table() && tables != nullptr) bytes = tables->bytes_of(*segment);
        if (const auto front = segment->topic ? topics::front_of(container, *segment) : nullptr)
            bytes = bytes.value_or(0) + front->live_bytes();
        complete = complete && bytes.has_value();
        if (bytes.value_or(0) <= 0) continue;
        usage.scopes[std::string{scope}].add(static_cast<std::uint64_t>(*bytes), limits::holds_state(segment->name));
    }
    for (const auto& [stream, shelved] : container.shelves().streams()) {
        const std::string_view scope = limits::scope_of(stream);
        if (shelved.bytes > 0 && is_limited(scope))
            usage.scopes[std::string{scope}].add(shelved.bytes, limits::holds_state(stream));
    }
    if (complete) usage.containers.insert(container.id().number());
    return static_cast<std::int64_t>(segments.size());
}

}  // namespace

Task<std::int64_t> measure_stored_bytes(Clock& clock, const ContainerDirectory& containers,
                                        const limits::LimitsFile& file, limits::Usage& usage) {
    std::int64_t segments = 0;
    std::int64_t yield_at = kSegmentsPerTurn;
    for (std::uint32_t number = 0; number < containers.size(); ++number) {
        const ContainerId id{number};
        if (const ContainerHandle& container = containers.find(id); container && !container->stopped())
            segments += add_segments(*container, containers.tables_of(id), file, usage);
        if (segments < yield_at) continue;
        yield_at = segments + kSegmentsPerTurn;
        co_await sleep_for(clock, std::chrono::milliseconds{1});
    }
    co_return segments;
}

}  // namespace millrace::segmentstore
