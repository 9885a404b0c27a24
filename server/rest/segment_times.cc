// SPDX-License-Identifier: Apache-2.0
#include "server/rest/segment_times.h"

#include <algorithm>
#include <functional>
#include <map>

#include "client/streams/segment_questions.h"
#include "common/base/text.h"
#include "common/model/store_attributes.h"
#include "common/runtime/at_once.h"
#include "server/rest/routes.h"

namespace millrace::server::rest {

Task<Result<std::optional<std::int64_t>>> SegmentTimes::offset_at(std::int64_t second) {
    using Offset = std::optional<std::int64_t>;
    if (const Offset known = times_.position_at(second)) co_return known;
    client::SegmentQuestions questions{*client_};
    const auto offset = co_await questions.attribute(stream_, segment_, offset_at_attribute(second * 1000));
    if (!offset && !offset.error().is(ErrorCode::kNotFound)) co_return offset.error();
    if (!offset || *offset < 0) co_return Offset{};
    times_.learn({second, *offset});
    co_return Offset{*offset};
}

Task<Result<std::optional<std::int64_t>>> SegmentTimes::second_of(std::int64_t offset) {
    using Second = std::optional<std::int64_t>;
    while (const Second asked = times_.question(offset, offset + 1, false)) {
        MR_CO_TRY(const auto end, co_await offset_at(*asked));
        if (!end) co_return Second{};
    }
    // For truncated bytes, the search ends at its lower bound.
    const std::int64_t second = times_.before(offset).second;
    co_return second > 0 ? Second{second} : Second{};
}

Result<std::vector<EventPlace>> parse_event_places(std::string_view text, const std::string& parameter) {
    std::vector<EventPlace> places;
    for (std::string_view pair : split(text, ",")) {
        const auto segment = parse_number<std::int64_t>(take_until(pair, ':'));
        const auto offset = parse_number<std::int64_t>(pair);
        if (!segment || !offset || *segment < 0 || *offset < 0)
            return bad_input(parameter + " must list pairs of a segment's id and an offset, such as 0:120,1:4500");
        places.push_back({SegmentId{*segment}, *offset});
    }
    return places;
}

Answer get_event_times(Call& call) {
    MR_CO_TRY(const std::vector<EventPlace> places, parse_event_places(call.text("at"), "at"));
    if (places.size() > 100) co_return bad_input("at may name at most 100 events");
    const StreamName stream = call.stream();
    MR_CO_TRY_VOID(co_await call.client.controller.configuration(stream));
    std::map<SegmentId, std::map<std::int64_t, Json, std::greater<>>> found;
    std::vector<SegmentId> segments;
    for (const EventPlace& place : places) {
        if (!found.contains(place.segment)) segments.push_back(place.segment);
        found[place.segment][place.offset] = nullptr;
    }
    const Deadline deadline = Deadline::after(call.client.runtime.clock, kTimeSearchMax);
    client::SegmentQuestions questions{call.client};
    const auto search = [&](std::size_t i) -> Task<Result<void>> {
        const auto info = co_await questions.info(stream, segments[i]);
        if (!info) co_return info.error().is(ErrorCode::kNotFound) ? ok() : info.error();
        SegmentTimes times{call.client, stream, segments[i], info->last_modified_ms};
        MR_CO_TRY(const std::int64_t first, co_await questions.first_position(stream, segments[i], info->start_offset,
                                                                              found.at(segments[i]).rbegin()->first));
        for (auto& [offset, time_ms] : found.at(segments[i])) {
            if (offset < first || offset >= info->write_offset) continue;
            if (deadline.passed(call.client.runtime.clock)) break;
            MR_CO_TRY(const auto second, co_await times.second_of(offset));
            if (second) time_ms = *second * 1000;
        }
        co_return ok();
    };
    MR_CO_TRY_VOID(co_await for_each_at_once(call.client.runtime.executor, segments.size(), search));
    Json times_ms = Json::array();
    for (const EventPlace& place : places) times_ms.push_back(found.at(place.segment).at(place.offset));
    co_return json_reply({{"times_ms", std::move(times_ms)}});
}

}  // namespace millrace::server::rest
