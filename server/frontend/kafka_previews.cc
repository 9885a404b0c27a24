// SPDX-License-Identifier: Apache-2.0
//
// The part of previews.h that concerns Kafka's groups and queues.
#include <algorithm>

#include <google/protobuf/text_format.h>

#include "common/base/text.h"
#include "server/frontend/kafka_groups.h"
#include "server/frontend/previews.h"

namespace millrace::server {

namespace {

using GroupChange = records::KafkaGroupsRequest;

const records::KafkaGroup::Topic* find_topic(const auto& message, const std::string& name) {
    const auto found = std::ranges::find(message.topics(), name, &records::KafkaGroup::Topic::name);
    return found != message.topics().end() ? &*found : nullptr;
}

std::uint64_t lag_in(const records::KafkaGroup::Topic* topic) {
    std::uint64_t lag = 0;
    if (topic == nullptr) return lag;
    for (const auto& one : topic->partitions()) lag += static_cast<std::uint64_t>(std::max<std::int64_t>(one.lag(), 0));
    return lag;
}

void describe_kafka_reset(Review& review, const records::KafkaGroup& group, const GroupChange& change) {
    const auto is_read = [&](const auto& topic) { return find_topic(group, topic.name()) != nullptr; };
    if (group.type() == "share" && !change.topics().empty() && std::ranges::none_of(change.topics(), is_read)) {
        for (const auto& topic : change.topics()) review.add("adds topic " + topic.name(), false);
        return;
    }
    const bool skips = change.to() != GroupChange::HEAD;
    std::uint64_t lag = 0;
    for (const auto& topic : group.topics()) {
        if (skips && (change.topics().empty() || find_topic(change, topic.name()) != nullptr)) lag += lag_in(&topic);
    }
    review.add("resets " + kafka_group_with_lag(group), group.queue().dead() > 0);
    review.add((change.to() == GroupChange::TIME ? "  skips up to " : "  skips ") + counted_with_commas(lag, "record"),
               lag > 0 || (skips && group.lag_unknown()));
}

void describe_settings(Review& review, const records::KafkaGroup& group, const GroupChange& change) {
    const auto value_in = [](const auto& message, const std::string& name) {
        return message.settings().contains(name) ? lower_case(message.settings().at(name)) : "";
    };
    const std::string subscriber = "millrace.share.subscriber";
    const bool unsubscribes = value_in(group, subscriber) == "true" && change.settings().contains(subscriber) &&
                              value_in(change, subscriber) != "true";
    review.add((unsubscribes ? "ends the wait of retention for " : "updates ") + kafka_group_with_lag(group),
               unsubscribes);
    const std::string letters = "errors.deadletterqueue.topic.name";
    if (group.settings().contains(letters) && change.settings().contains(letters) && value_in(change, letters).empty())
        review.add("stops the dead letters of queue " + printable_field(group.scope() + "/" + group.id()));
}

void describe_kafka_change(Review& review, const Result<records::KafkaGroups>& found, const GroupChange& change) {
    const std::string name = printable_field(change.scope() + "/" + change.group());
    if (change.action() == GroupChange::CREATE_SHARE) return review.add("creates queue " + name, false);
    if (!found && found.error().is(ErrorCode::kNotFound)) return review.add("creates Kafka group " + name, false);
    if (!found)
        return review.add("changes Kafka group " + name + ", whose state is unknown: " + found.error().detail());
    const records::KafkaGroup& group = found->groups(0);
    switch (change.action()) {
        case GroupChange::RESET:
            return describe_kafka_reset(review, group, change);
        case GroupChange::CONFIGURE:
            return describe_settings(review, group, change);
        case GroupChange::RETRY:
            return review.add("repeats the dead records of " + kafka_group_with_lag(group), group.queue().dead() > 0);
        case GroupChange::REMOVE_TOPICS:
            for (const auto& topic : change.topics()) {
                review.add("removes topic " + topic.name() + " from queue " + name + ", with " +
                           (group.lag_unknown() ? "at least " : "") +
                           counted_with_commas(lag_in(find_topic(group, topic.name())), "unread record"));
            }
            return;
        default:
            return review.add("deletes " + kafka_group_with_lag(group));
    }
}

// Only a share group has a nonce. Another group that a change would move or delete must still have its offsets.
std::string identity_of(const records::KafkaGroup& group, const GroupChange& change) {
    std::string identity = std::to_string(group.nonce());
    if (group.nonce() != 0 || (change.action() != GroupChange::RESET && change.action() != GroupChange::DELETE))
        return identity;
    for (const auto& topic : group.topics()) {
        for (const auto& one : topic.partitions()) {
            if (one.offset() >= 0)
                identity += " " + std::to_string(topic.id()) + ":" + std::to_string(one.index()) + ":" +
                            std::to_string(one.offset());
        }
    }
    return identity;
}

// Writers go on while a question is open, so a reset must stop at the ends that it has shown.
Result<void> pin_ends(Review& review, const records::KafkaGroup& group, GroupChange& change) {
    GroupChange shown;
    for (const auto& asked : change.topics().empty() ? group.topics() : change.topics()) {
        records::KafkaGroup::Topic& topic = *shown.add_topics();
        topic.set_name(asked.name());
        const records::KafkaGroup::Topic* const known = find_topic(group, asked.name());
        if (known == nullptr) continue;
        topic.set_id(known->id());
        for (const auto& one : known->partitions()) {
            records::KafkaGroup::Partition& partition = *topic.add_partitions();
            partition.set_index(one.index());
            partition.set_end(one.end());
        }
    }
    MR_TRY(const std::string bytes, review.pin(shown.SerializeAsString()));
    if (review.is_preview()) return ok();
    if (!shown.ParseFromString(bytes)) return Error{ErrorCode::kInvalidArgument, "the preview's token is damaged"};
    *change.mutable_topics() = shown.topics();
    return ok();
}

}  // namespace

Task<Result<records::KafkaGroups>> change_kafka_group(Review& review, GroupChange request) {
    client::ControllerClient& controller = review.client.controller;
    if (!review.is_preview() && !review.has_token())
        co_return co_await ask_kafka_groups(controller, std::move(request));
    // One change outdates all tickets of its group, so they cannot bind a series of changes.
    MR_CO_TRY_VOID(
        review.begin_without_ticket("change Kafka group " + printable_field(request.scope() + "/" + request.group())));
    MR_CO_TRY(const std::string time_ms, review.pin(std::to_string(request.time_ms())));
    request.set_time_ms(std::min(request.time_ms(), parse_number<std::int64_t>(time_ms).value_or(0)));
    GroupChange timeless = request;
    timeless.clear_time_ms();
    std::string wanted;  // the bytes of a map differ between processes
    (void)google::protobuf::TextFormat::PrintToString(timeless, &wanted);
    MR_CO_TRY_VOID(review.expect(wanted));

    GroupChange about;
    about.set_action(GroupChange::DESCRIBE);
    about.set_scope(request.scope());
    about.set_group(request.group());
    const Result<records::KafkaGroups> found = co_await ask_kafka_groups(controller, about);
    const records::KafkaGroup& group = found ? found->groups(0) : records::KafkaGroup::default_instance();
    MR_CO_TRY_VOID(review.expect(identity_of(group, request)));
    if (request.action() == GroupChange::RESET) MR_CO_TRY_VOID(pin_ends(review, group, request));
    if (review.is_preview()) describe_kafka_change(review, found, request);
    co_return co_await ask_kafka_groups(controller, std::move(request));
}

}  // namespace millrace::server
