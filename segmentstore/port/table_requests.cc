// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/port/table_requests.h"

// Hands table requests to the tables of their container, and keeps stream requests away from tables.
#include <algorithm>
#include <utility>

#include "common/runtime/mutant.h"
#include "segmentstore/tables/receipts.h"
#include "segmentstore/tables/tables.h"

namespace millrace::segmentstore {

namespace {

// A queued read weighs as much as its largest possible reply. A queued change holds real memory and has not taken its
// credits yet, so its bytes count several times.
std::size_t weight_of(const tables::Request& request) {
    constexpr std::size_t kEntryBytesMax = 1024 * 1024;
    if (tables::changes_keys(request)) return 16 * (1024 + tables::payload_bytes(request));
    const auto* read = std::get_if<wire::ReadTable>(&request);
    return kEntryBytesMax * (read != nullptr ? std::clamp<std::size_t>(read->keys.size(), 1, 16) : 3);
}

}  // namespace

void TableRequests::on(tables::Request request, const Permit& permit) {
    const std::string& segment = tables::segment_of(request);
    if (replies_.refuse_name(segment, tables::id_of(request))) return;
    const ContainerHandle& container = shared_.container_for(segment);
    // This also counts replaced values, until the store next measures the table.
    if (permit.tenant && tables::puts_keys(request))
        permit.tenant->add_stored(tables::data_bytes(request), permit.is_state);
    tables::Tables* const its_tables = shared_.containers.tables_of(container->id());
    if (its_tables == nullptr) {
        wire::OperationUnsupported refusal;
        refusal.request_id = tables::id_of(request);
        refusal.operation_name = "table segments";
        replies_.send(refusal);
    } else if (std::optional<tables::Answer> answer = its_tables->answer_now(request)) {
        send_answer(container, request, std::move(*answer), permit);
    } else {
        Gate::Pass pass = gate_.enter().value();
        const std::size_t weight = weight_of(request);
        replies_.add_table_weight(weight);
        auto done = [this, container, weight, permit, pass = std::move(pass)](const auto& asked, tables::Answer late) {
            replies_.remove_table_weight(weight);
            if (!replies_.finished()) send_answer(container, asked, std::move(late), permit);
        };
        its_tables->enqueue(std::move(request), std::move(done));
    }
}

void TableRequests::send_ticket(const wire::GetSegmentAttribute& request) {
    const ContainerHandle& container = shared_.container_for(request.segment);
    // Tests make this store act like Pravega's, which has no tickets. Only then can a client repeat an update blindly.
    const bool is_offered = !MR_MUTANT("tables.no_tickets") && !MR_MUTANT("tables.repeat_blindly");
    replies_.send(wire::SegmentAttribute{request.request_id,
                                         is_offered ? tables::ticket_of(*container) : container::kNoAttributeValue});
}

void TableRequests::send_answer(const ContainerHandle& container, const tables::Request& request, tables::Answer answer,
                                const Permit& permit) {
    Asked asked{tables::id_of(request), tables::segment_of(request)};
    if (answer.status == container::Status::kStopped) return replies_.refuse_stopped(asked);
    if (answer.status != container::Status::kOk) {
        if (const auto* put = std::get_if<wire::UpdateTableEntries>(&request)) asked.offset = put->table_segment_offset;
        if (const auto* keys = std::get_if<wire::RemoveTableKeys>(&request)) asked.offset = keys->table_segment_offset;
        answer.frame = error_frame(answer.status, asked);
    }
    if (permit.tenant && !tables::changes_keys(request))
        permit.budget().settle_read(0, answer.frame.size(), shared_.runtime.clock.now());
    replies_.reply_frame(container, answer.depends_on, std::move(answer.frame), asked);
}

}  // namespace millrace::segmentstore
