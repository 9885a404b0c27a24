// SPDX-License-Identifier: Apache-2.0
#include "cli/commands/listing.h"

#include <algorithm>
#include <atomic>
#include <functional>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands/kafka_group.h"
#include "cli/render/kafka_group_description.h"
#include "cli/render/text_table.h"
#include "cli/terminal.h"
#include "common/base/text.h"
#include "common/runtime/asio/thread_pool.h"
#include "server/frontend/json_text.h"
#include "server/frontend/kafka_groups.h"
#include "server/os/files.h"

namespace millrace::cli {
namespace {

// The details of one item: its JSON fields, and its cells after the name.
struct ListedDetails {
    nlohmann::ordered_json fields = nlohmann::ordered_json::object();
    std::vector<std::string> cells{};
};

struct Listing {
    std::string noun;
    std::vector<std::string> header;
    std::function<Result<std::vector<std::string>>(Client&, const std::string& scope)> names;
    std::function<Result<ListedDetails>(Client&, const std::string& scope, const std::string& name)> details;
    std::vector<std::string> rare_header{};  // further columns, which appear only if an item has cells for them
    bool adds_kafka_groups = false;
};

struct ListedItem {
    std::string scope;
    std::string name;
    Result<ListedDetails> details = ListedDetails{};
};

Result<std::vector<ListedItem>> items_of(const Listing& listing, Client& client, const ListWords& words) {
    std::vector<std::string> scopes{words.scope.value_or("")};
    if (!words.scope) {
        MR_TRY(scopes, client.streams().list_scopes());
    }
    std::vector<ListedItem> items;
    for (const std::string& scope : scopes) {
        const auto names = listing.names(client, scope);
        if (names) {
            for (const std::string& name : *names) items.push_back({scope, name});
        } else if (words.scope ||
                   !(names.error().is(ErrorCode::kNotFound) || names.error().is(ErrorCode::kPermissionDenied))) {
            return names.error();
        }
    }
    return items;
}

void add_details(const Listing& listing, Client& client, std::vector<ListedItem>& items) {
    // Each item takes several round trips, and the client's calls block.
    constexpr std::size_t kThreads = 16;
    std::atomic<std::size_t> unanswered{0};
    ThreadPool threads{"list", kThreads};
    for (ListedItem& item : items) {
        threads.submit([&] {
            // Thousands of items must not each wait for a server that is down.
            if (unanswered >= kThreads) {
                item.details = Error{ErrorCode::kUnavailable, "not asked, because the server did not answer"};
                return;
            }
            item.details = listing.details(client, item.scope, item.name);
            if (!item.details && item.details.error().is(ErrorCode::kUnavailable)) ++unanswered;
        });
    }
    threads.close();
}

// Scripts that list reader groups must not fail because of Kafka's.
void add_kafka_groups(const CommandLine& line, const ListWords& words, nlohmann::ordered_json& json,
                      std::string& text) {
    const auto list = list_kafka_groups(line, words.scope.value_or(""));
    if (!list || !list->troubles().empty())
        remark(line, "Kafka's groups may be missing: " + (list ? list->troubles(0) : list.error().detail()));
    if (!list || list->groups().empty()) return;
    for (const records::KafkaGroup& group : list->groups())
        json["kafka_groups"].push_back(server::kafka_group_as_json(group, false));
    text += "\n\n" + kafka_groups_as_table(*list);
}

int print_listing(const CommandLine& line, const ListWords& words, const Listing& listing) {
    if (const auto legal = words.scope ? check_internal_name("scope", *words.scope) : ok(); !legal)
        return fail_usage(line, legal.error());
    const auto client = connect(line);
    if (!client) return fail_usage(line, client.error());
    auto items = items_of(listing, **client, words);
    if (!items) return fail(line, items.error());
    add_details(listing, **client, *items);

    auto json = nlohmann::ordered_json::array();
    std::vector<std::vector<std::string>> rows{listing.header};
    std::optional<Error> failed;
    for (const ListedItem& item : *items) {
        if (!item.details && item.details.error().is(ErrorCode::kNotFound)) continue;  // deleted meanwhile
        json.push_back({{"scope", item.scope}, {listing.noun, item.name}});
        rows.push_back({item.scope + "/" + item.name});
        if (item.details) {
            json.back().update(item.details->fields);
            rows.back().insert(rows.back().end(), item.details->cells.begin(), item.details->cells.end());
            continue;
        }
        json.back()["error"] = item.details.error().detail();
        if (!failed) failed = Error{item.details.error()}.while_doing(rows.back().front());
        rows.back().resize(listing.header.size(), "?");
    }
    if (std::ranges::any_of(rows, [&](const auto& row) { return row.size() > listing.header.size(); })) {
        rows.front().insert(rows.front().end(), listing.rare_header.begin(), listing.rare_header.end());
        for (auto& row : rows) row.resize(rows.front().size(), "-");
    }
    nlohmann::ordered_json reply{{listing.noun + "s", json}};
    std::string text = format_table(rows);
    if (listing.adds_kafka_groups) add_kafka_groups(line, words, reply, text);
    if (!print_line(line, line.json() ? server::json_text(reply) : text)) return kFailed;
    return failed ? fail(line, *failed) : kDone;
}

Result<std::int64_t> live_bytes_of(Client& client, const StreamName& name, const StreamDescription& stream) {
    // Only such streams keep bytes that their description lacks, and the question takes a dozen calls.
    if (stream.sealed || stream.topic || stream.epoch != StreamEpoch{0}) {
        MR_TRY(const StreamStorage storage, client.streams().storage(name));
        return storage.live_bytes;
    }
    std::int64_t bytes = 0;
    for (const SegmentDescription& segment : stream.segments) bytes += segment.length - segment.start_offset;
    return bytes;
}

Result<ListedDetails> stream_details(Client& client, const std::string& scope, const std::string& name) {
    MR_TRY(const StreamDescription stream, client.streams().describe({scope, name}));
    const Result<std::int64_t> bytes = live_bytes_of(client, {scope, name}, stream);
    if (!bytes && !bytes.error().is(ErrorCode::kUnsupported)) return bytes.error();
    const std::string state = stream.sealed ? "sealed" : "active";
    ListedDetails details{{{"state", state}, {"segments", stream.segments.size()}, {"stored_bytes", nullptr}},
                          {state, with_commas(stream.segments.size()), "?"}};
    if (bytes) {
        details.fields["stored_bytes"] = *bytes;
        details.cells.back() = rounded_size(static_cast<double>(*bytes));
    }
    if (!stream.topic) return details;
    std::uint64_t offsets = 0;
    bool is_known = true;
    for (const PartitionDescription& one : stream.topic->partitions) {
        is_known = is_known && one.start_offset && one.end_offset;
        if (is_known) offsets += static_cast<std::uint64_t>(*one.end_offset - *one.start_offset);
    }
    const std::size_t partitions = stream.topic->partitions.size();
    details.fields.update({{"topic", stream.topic->name}, {"partitions", partitions}, {"offsets", nullptr}});
    if (is_known) details.fields["offsets"] = offsets;
    details.cells.insert(details.cells.end(),
                         {stream.topic->name, with_commas(partitions), is_known ? with_commas(offsets) : "?"});
    return details;
}

Result<ListedDetails> group_details(Client& client, const std::string& scope, const std::string& name) {
    MR_TRY(const GroupDescription group, client.groups().describe({scope, name}));
    std::vector<std::string> streams;
    for (const GroupDescription::Stream& one : group.streams) streams.push_back(one.position.stream.to_string());
    const bool is_unknown = std::ranges::any_of(group.streams, &GroupDescription::Stream::deleted);
    return ListedDetails{
        {{"readers", group.readers.size()},
         {"unread_bytes", group.unread_bytes},
         {"lag_unknown", is_unknown},
         {"streams", streams}},
        {with_commas(group.readers.size()),
         is_unknown ? "unknown" : rounded_size(static_cast<double>(group.unread_bytes)), join(streams, ",")}};
}

Result<ListedDetails> table_details(Client& client, const std::string& scope, const std::string& name) {
    MR_TRY(const auto table, client.tables().open({scope, name}));
    MR_TRY(const std::uint64_t entries, table->size());
    const int partitions = table->config().partitions;
    return ListedDetails{{{"partitions", partitions}, {"entries", entries}},
                         {std::to_string(partitions), with_commas(entries)}};
}

}  // namespace

bool ListWords::wants_details(const CommandLine& line) const {
    return !scope || is_long || (!line.json() && is_terminal(kStandardOutput));
}

void add_long_flag(CLI::App& command, ListWords& words) {
    command.add_flag(
        "-l,--long", words.is_long,
        "Show the details of a scope's list also in a pipe, a file or JSON, which otherwise get only names");
}

int list_streams_in_detail(const CommandLine& line, const ListWords& words) {
    const auto names = [](Client& client, const std::string& scope) { return client.streams().list_streams(scope); };
    return print_listing(
        line, words,
        {"stream", {"STREAM", "STATE", "SEGMENTS", "SIZE"}, names, stream_details, {"TOPIC", "PARTITIONS", "OFFSETS"}});
}

int list_groups_in_detail(const CommandLine& line, const ListWords& words) {
    const auto names = [](Client& client, const std::string& scope) { return client.groups().list(scope); };
    return print_listing(line, words,
                         {"group", {"GROUP", "READERS", "LAG", "STREAMS"}, names, group_details, {}, true});
}

int list_tables_in_detail(const CommandLine& line, const ListWords& words) {
    const auto names = [](Client& client, const std::string& scope) { return client.tables().list(scope); };
    return print_listing(line, words, {"table", {"TABLE", "PARTITIONS", "ENTRIES"}, names, table_details});
}

}  // namespace millrace::cli
