// SPDX-License-Identifier: Apache-2.0
#include "cli/render/kafka_group_description.h"

#include <algorithm>
#include <vector>

#include "cli/input/table_text.h"
#include "cli/render/text_table.h"
#include "common/base/text.h"
#include "server/frontend/group_notes.h"
#include "server/frontend/kafka_groups.h"

namespace millrace::cli {
namespace {

std::string failure_as_text(const records::KafkaQueue& queue) {
    const records::KafkaQueue::Failing& record = queue.failing_record();
    return "offset " + std::to_string(record.offset()) +
           (record.has_key() ? " of key " + kafka_text(record.key()) : "") + " is failing: delivery " +
           kafka_number(record.deliveries()) +
           (queue.delivery_limit() > 0 ? " of " + kafka_number(queue.delivery_limit()) : ", without a limit") +
           (record.next_try_ms() < 0 ? "; a worker has it"
            : record.next_try_ms() == 0
                ? "; the next try waits for a worker"
                : "; the next try is in " + kafka_number((record.next_try_ms() + 999) / 1000) + " s");
}

std::string queues_as_tables(const records::KafkaGroup& group) {
    std::vector<std::vector<std::string>> rows{
        {"TOPIC", "PARTITION", "OFFSET", "WAITING", "LOCKED", "DEAD", "WORKABLE", "OLDEST"}};
    std::string notes;
    for (const auto& topic : group.topics()) {
        for (const auto& one : topic.partitions()) {
            const records::KafkaQueue& queue = one.queue();
            auto& row = rows.emplace_back(std::vector{topic.name(), std::to_string(one.index())});
            for (const std::int64_t number :
                 {one.offset(), queue.waiting(), queue.locked(), queue.dead(), queue.workable()})
                row.push_back(kafka_number(one.has_queue() ? number : -1));
            row.push_back(queue.oldest_age_ms() > 0 ? kafka_number(queue.oldest_age_ms() / 1000) + " s" : "-");
            const std::string place = "\n" + topic.name() + "-" + std::to_string(one.index()) + ": ";
            if (const std::string holder = server::blocking_holder(one); queue.blocked() > 0) {
                notes += place + "offset " + std::to_string(queue.blocking_offset()) + " holds up " +
                         counted(static_cast<std::uint64_t>(queue.blocked()), "record") + " of its key; " +
                         (holder.empty() ? "no worker" : "worker " + kafka_text(holder)) + " has it";
            }
            if (queue.has_failing_record()) notes += place + failure_as_text(queue);
            if (queue.dropped() > 0)
                notes += place + counted(static_cast<std::uint64_t>(queue.dropped()), "record") +
                         " dropped without an acknowledgement";
            if (queue.dying() > 0)
                notes += place + counted(static_cast<std::uint64_t>(queue.dying()), "dead letter") + " not written yet";
            if (!queue.trouble().empty()) notes += place + kafka_text(queue.trouble());
        }
    }
    return format_table({{"share group", kafka_name(group)},
                         {"unfinished records", kafka_lag(group)},
                         {"workers that could be busy", kafka_number(group.queue().workable())}}) +
           "\n\n" + format_table(rows) + (notes.empty() ? "" : "\n" + notes);
}

std::string offsets_as_tables(const records::KafkaGroup& group) {
    std::string text =
        format_table({{"Kafka group", kafka_name(group)},
                      {"state", group.state()},
                      {"protocol", kafka_text(group.protocol_type()) +
                                       (group.protocol().empty() ? "" : ", " + kafka_text(group.protocol()))},
                      {"lag in records", kafka_lag(group)}});
    std::vector<std::vector<std::string>> rows{{"TOPIC", "PARTITION", "OFFSET", "END", "LAG", "MEMBER"}};
    for (const auto& topic : group.topics()) {
        for (const auto& one : topic.partitions()) {
            rows.push_back({topic.name(), std::to_string(one.index()), kafka_number(one.offset()),
                            kafka_number(one.end()), kafka_number(one.lag()), kafka_text(one.member())});
        }
    }
    return rows.size() > 1 ? text + "\n\n" + format_table(rows) : text;
}

}  // namespace

std::string kafka_text(const std::string& text) { return text.empty() ? "-" : TableText{}.field(text); }
std::string kafka_number(std::int64_t number) {
    return number < 0 ? "-" : with_commas(static_cast<std::uint64_t>(number));
}
std::string kafka_name(const records::KafkaGroup& group) { return TableText{}.field(group.scope() + "/" + group.id()); }
std::string kafka_lag(const records::KafkaGroup& group) {
    return group.lag_unknown() ? "unknown" : kafka_number(group.lag());
}

std::string kafka_group_as_tables(const records::KafkaGroup& group) {
    std::string text = group.type() == "share" ? queues_as_tables(group) : offsets_as_tables(group);
    std::vector<std::vector<std::string>> rows{{"SETTING", "VALUE"}};
    const TopicSettings notes = server::group_setting_notes(group);
    for (const auto& [name, value] : group.settings())
        rows.push_back(
            {kafka_text(name), kafka_text(value) + (notes.contains(name) ? " (" + notes.at(name) + ")" : "")});
    std::sort(rows.begin() + 1, rows.end());
    if (rows.size() > 1) text += "\n\n" + format_table(rows);
    rows = {{"MEMBER", "INSTANCE", "CLIENT", "HOST"}};
    for (const auto& one : group.members())
        rows.push_back(
            {kafka_text(one.id()), kafka_text(one.instance()), kafka_text(one.client_id()), kafka_text(one.host())});
    return rows.size() > 1 ? text + "\n\n" + format_table(rows) : text;
}

std::string kafka_groups_as_table(const records::KafkaGroups& list) {
    std::vector<std::vector<std::string>> rows{{"KAFKA GROUP", "STATE", "MEMBERS", "UNREAD RECORDS", "TOPICS"}};
    for (const records::KafkaGroup& group : list.groups()) {
        std::vector<std::string> topics;
        for (const auto& topic : group.topics()) topics.push_back(topic.name());
        // Workers that are no members leave a share group in the state Empty.
        const std::string state =
            group.type() == "share" ? "Share, " + kafka_number(group.queue().locked()) + " locked" : group.state();
        rows.push_back({kafka_name(group), state, kafka_number(group.member_count()), kafka_lag(group),
                        kafka_text(join(topics, ","))});
    }
    return format_table(rows);
}

}  // namespace millrace::cli
