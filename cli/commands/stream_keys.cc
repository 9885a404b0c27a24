// SPDX-License-Identifier: Apache-2.0
//
// millrace stream locate|keys: the segment of a key, and a topic's busiest keys.
#include <algorithm>

#include <CLI/CLI.hpp>
#include <nlohmann/json.hpp>

#include "cli/commands.h"
#include "cli/input/arguments.h"
#include "cli/input/stream_place.h"
#include "cli/input/table_text.h"
#include "cli/render/text_table.h"
#include "cli/transfer/key_events.h"
#include "common/base/base64.h"
#include "common/base/text.h"
#include "common/base/utf8.h"
#include "common/model/routing_hash.h"
#include "common/model/segment_words.h"
#include "server/frontend/json_text.h"

namespace millrace::cli {
namespace {

struct KeyArguments {
    std::string stream;
    std::vector<std::string> keys;
    std::string since = "5m";
    std::optional<std::string> segment;
    std::size_t top = 10;
};

// One row for each key, as a table and as JSON.
struct KeyRows {
    std::vector<std::vector<std::string>> table;
    nlohmann::ordered_json json = nlohmann::ordered_json::array();

    void add(const std::optional<std::string>& key, SegmentId segment) {
        table.push_back({key ? TableText{}.field(*key) : "(no key)", spell_segment(segment)});
        json.push_back({{"key", nullptr}, {"segment", segment.value}});
        if (key && is_utf8(*key)) json.back()["key"] = *key;
        if (key && !is_utf8(*key)) json.back()["key_base64"] = to_base64(*key);
    }
    void extend(const char* name, std::uint64_t number) {
        table.back().push_back(std::to_string(number));
        json.back()[name] = number;
    }
};

int locate_keys(const CommandLine& line, const KeyArguments& arguments, const StreamName& name, Client& client) {
    const auto stream = client.streams().describe(name);
    const auto routing = stream ? fetch_topic_keys(client, name) : stream.error();
    if (!routing) return fail(line, routing.error());
    if (stream->segments.empty())
        return fail(line,
                    {ErrorCode::kSealed, "a sealed stream has no current segments; 'millrace read --key' still works"});
    KeyRows rows{{{"KEY", "SEGMENT"}}};
    if (stream->topic) rows.table[0].emplace_back("PARTITION");
    for (const std::string& key : arguments.keys) {
        const double position = *routing ? (*routing)->position_of(as_bytes(key)) : routing_position(key);
        const auto has_key = [position](const auto& one) { return one.range.contains(position); };
        rows.add(key, std::ranges::find_if(stream->segments, has_key)->id);
        if (!stream->topic) continue;
        const auto& partitions = stream->topic->partitions;
        rows.extend("partition",
                    static_cast<std::uint64_t>(std::ranges::find_if(partitions, has_key) - partitions.begin()));
    }
    return print_line(line, line.json() ? server::json_text({{"keys", rows.json}}) : format_table(rows.table))
               ? kDone
               : kFailed;
}

Result<KeyCounts> count_recent_keys(const CommandLine& line, Client& client, const StreamName& name,
                                    const StreamPlace& since, const EventChoice& choice, std::size_t top) {
    MR_TRY(const TopicKeys routing, fetch_topic_keys(client, name));
    if (!routing) {
        return Error{ErrorCode::kFailedPrecondition,
                     name.to_string() +
                         " is no topic, so it stores no keys. 'millrace stream describe --rates' marks its hot "
                         "segment, and 'millrace read --segment' prints that segment's events"};
    }
    ReaderOptions span;
    MR_TRY(span.position, locate(since, name, client.streams()));
    MR_TRY(span.until, client.streams().tail(name));
    MR_TRY(const auto reader,
           choice.segment ? create_chosen_reader(line, client, name, choice, span) : client.create_reader(name, span));
    return count_keys(*reader, top);
}

int show_busiest_keys(const CommandLine& line, const KeyArguments& arguments, const StreamName& name, Client& client) {
    const auto since = parse_place(line, "--since", arguments.since, name);
    if (!since) return fail_usage(line, since.error());
    const auto segment = parse_segment_id(arguments.segment.value_or("0"));
    if (!segment) return fail_usage(line, segment.error());
    const EventChoice choice{.segment = arguments.segment ? std::optional{*segment} : std::nullopt};
    const auto counts = count_recent_keys(line, client, name, *since, choice, arguments.top);
    if (!counts) return fail(line, counts.error());
    KeyRows rows{{{"KEY", "SEGMENT", "RECORDS", "BYTES", "SHARE"}}};
    for (const KeyCounts::Key& one : counts->busiest) {
        rows.add(one.key, one.segment);
        rows.extend("records", one.records);
        rows.extend("bytes", one.bytes);
        rows.table.back().push_back(std::to_string((100 * one.records + counts->records / 2) / counts->records) + "%");
    }
    if (counts->error > 0)
        remark(line,
               "there are too many keys to count exactly; each may lack up to " + counted(counts->error, "record"));
    if (counts->records == 0) remark(line, "no records since " + arguments.since + "; --since head counts all");
    const std::string text =
        line.json() ? server::json_text({{"records", counts->records}, {"keys", rows.json}}) : format_table(rows.table);
    return print_line(line, text) ? kDone : kFailed;
}

}  // namespace

void add_stream_key_commands(CLI::App& stream, CommandLine& line) {
    const auto arguments = std::make_shared<KeyArguments>();
    const auto add = [&](const char* name, const char* about, const char* footer, decltype(&locate_keys) act) {
        CLI::App* command = stream.add_subcommand(name, about)->footer(footer);
        command->add_option("SCOPE/STREAM", arguments->stream, "The stream")->required();
        add_client_options(*command, line);
        return command->callback([&line, arguments, act] {
            line.action = [&line, arguments, act] {
                const auto parsed = parse_stream_name(line, arguments->stream);
                const auto client = parsed ? connect(line) : parsed.error();
                return client ? act(line, *arguments, *parsed, **client) : fail_usage(line, client.error());
            };
        });
    };
    add("locate", "Show the segment that takes a key now",
        "A Kafka producer with another partitioner may choose another partition; 'millrace read --key' looks in all.\n"
        "Examples:\n  millrace stream locate logs/web host-7 host-12",
        locate_keys)
        ->add_option("KEY", arguments->keys, "Routing keys")
        ->required();
    CLI::App* keys = add(
        "keys", "Show the keys of a topic that have the most records",
        "The command reads the records. SEGMENT has a key's newest record, and BYTES counts values.\n"
        "Examples:\n  millrace stream keys kafka/orders\n  millrace stream keys kafka/orders --segment 0.1 --since 1h",
        show_busiest_keys);
    keys->add_option("--since", arguments->since, "Count from this age or time on")
        ->type_name("AGE|TIME|head")
        ->capture_default_str();
    add_text_option(*keys, "--segment", arguments->segment, "Count only in this segment")->type_name("ID");
    keys->add_option("--top", arguments->top, "Show this many keys")
        ->check(CLI::Range(1, 100'000))
        ->type_name("N")
        ->capture_default_str();
}

}  // namespace millrace::cli
