// SPDX-License-Identifier: Apache-2.0
//
// Sends random changes as users with random rights, first as a dry run and then for real.
// tests/system/security/dry_run_test.py does the same with commands, and covers Kafka's groups.
#include <google/protobuf/text_format.h>

#include <random>
#include <set>

#include "controller/access/testing/guard_fixture.h"

namespace millrace::controller::access {
namespace {

// Each call that has a dry run needs a request here. <a|b> stands for a or b, and # for a letter that changes now and
// then, because a stream with a used name has other segments.
const std::multimap<std::string_view, std::string> kSamples = [] {
    const std::string scope = "scope: '<s|s|s|s|t>' ";
    const std::string name = "'<a#|a#|a#|b#|b#|_x>' ";
    const std::string stream = "streamInfo {" + scope + "stream: " + name + "} ";
    const std::string config = stream + "scalingPolicy {minNumSegments: <0|1|1|1|2>} <|tags {tag: 'new'}>";
    const std::string id = "'00000000-0000-0000-0000-00000000000<1|1|1|2>' ";
    const std::string group = scope + "readerGroupName: '<g|h>' readerGroupId: " + id + "generation: <0|0|1> " +
                              "maxOutstandingCheckpointRequest: 3 startingStreamCuts {" + stream + "}";
    const std::string topic = scope + "topic: '<p|p|p|q>' ";
    const std::string setting = "settings {name: '<retention.ms|retention.ms|no.such>' value: '<5000|7000|x>'} ";
    const std::string bookmark = scope + "name: '<g|m>'";
    const std::string subject = scope + "subject: '<a|b>#-value' ";
    const std::string whole = "{id: 0 low: 0 high: <1|1|1|0.5>} ";
    return std::multimap<std::string_view, std::string>{
        {"createScope", "scope: '<s|s|s|t|no good>'"},
        {"deleteScope", scope},
        {"deleteScopeRecursive", "scope: '<s|t|t|t|t|t|t|t|t|t|u>'"},
        {"createStream", config},
        {"updateStream", config},
        {"truncateStream", stream + "cut {key: <0|0|1> value: <0|1000|2000>}"},
        {"sealStream", scope + "stream: " + name},
        {"deleteStream", scope + "stream: " + name},
        {"scale", stream + "sealedSegments: <0|0|1> newKeyRanges {end: 0.5} newKeyRanges {start: 0.5 end: <1|1|0.7>}"},
        {"createKeyValueTable", scope + "kvtName: " + name + "partitionCount: <0|1|1> primaryKeyLength: 4"},
        {"deleteKeyValueTable", scope + "kvtName: " + name},
        {"createReaderGroup", group},
        {"updateReaderGroup", group},
        {"deleteReaderGroup", scope + "readerGroup: '<g|h>' readerGroupId: " + id},
        {"resetWorkers", scope + "group: '<g|h>' action: <CLOSE|REMOVE>"},
        {"openBookmark", bookmark},
        {"deleteBookmark", bookmark},
        {"changeSchemas", subject + R"(action: REGISTER schema {version: 1 text: '"<int|long|string|what>"'})"},
        {"changeSchemas", subject + "action: DELETE number: <0|1|2> permanent: <true|false>"},
        {"changeSchemas", subject + "action: SET_COMPATIBILITY compatibility: <1|2|99>"},
        {"createTopic", topic + "partitions: <0|1|2> <|kafka_hash: true>"},
        {"changeTopic", topic + setting},
        {"partitionTopic", topic + "partitions: <1|2|3>"},
        {"truncateTopic", topic + "cut {is_tail: true}"},
        {"deleteTopic", topic},
        {"createCopy", scope + "stream: " + name + "source: 'far/s/a' config: '\\x12\\x02\\x20\\x01' origin " + whole +
                           "segments " + whole + "head " + whole},
        {"changeCopy", scope + "stream: " + name + "change: <SEAL|FINISH|NOTE> id: <COPY|COPY|1>"},
        {"change", "version: 1 kind: <1|2|7> node: 2"},
        {"resumeRetention", ""},
        {"resumeBookmarks", ""},
        {"changeUsers", "users {action: <PUT|PUT|REMOVE> line: '<bob|admin>::<|prn::/,READ|x>'}"},
    };
}();

class DryRuns : public GuardFixture, public testing::WithParamInterface<int> {
protected:
    std::string choose(std::string text) {
        for (std::size_t begin = 0; (begin = text.find('<')) != std::string::npos;) {
            const std::size_t length = text.find('>', begin) - begin + 1;
            std::vector<std::string> choices{""};
            for (const char letter : text.substr(begin + 1, length - 2)) {
                if (letter == '|')
                    choices.emplace_back();
                else
                    choices.back() += letter;
            }
            text.replace(begin, length, choices[random_() % choices.size()]);
        }
        std::ranges::replace(text, '#', letter_);
        return text;
    }

    static std::unique_ptr<Message> message_of(const proto::ControllerMethod& row, std::string_view type) {
        if (!row.is_own()) return new_message(type);
        const auto* const found = google::protobuf::DescriptorPool::generated_pool()->FindMessageTypeByName(
            "millrace.records." + std::string{type});
        MR_CHECK(found != nullptr);
        return std::unique_ptr<Message>{
            google::protobuf::MessageFactory::generated_factory()->GetPrototype(found)->New()};
    }

    // The error, or the field of the reply that says whether the call has worked.
    std::string outcome(const proto::ControllerMethod& row, const std::string& path, const Message& request,
                        const std::string& user) {
        const Result<std::string> bytes =
            send({path, request.SerializeAsString(), {{"authorization", basic(user)}}, "", ""});
        if (!bytes) return std::string{to_string(bytes.error().code())};
        const std::unique_ptr<Message> reply = message_of(row, row.reply);
        MR_CHECK(reply->ParseFromString(*bytes));
        if (path == proto::kCreateCopyMethod)
            copy_id_ = std::to_string(
                reply->GetReflection()->GetUInt64(*reply, reply->GetDescriptor()->FindFieldByName("id")));
        for (const char* name : {"status", "refusal"}) {
            const auto* const field = reply->GetDescriptor()->FindFieldByName(name);
            if (field == nullptr) continue;
            std::string text;
            google::protobuf::TextFormat::PrintFieldValueToString(*reply, field, -1, &text);
            return text;
        }
        return "ok";
    }

    std::map<std::string, std::string> stored() const {
        std::map<std::string, std::string> all;
        for (const std::string& path : metadata_.paths()) all[path] = to_hex(as_bytes(metadata_.peek(path)->value));
        all.erase("/controller/retention");  // the age clock
        for (const auto& [name, ignored] : store_.segments) all["segment " + name];
        for (const auto& [name, is_sealed] : store_.sealed) {
            if (is_sealed) all["sealed " + name];
        }
        for (const auto& [name, start] : store_.starts) {
            if (start != 0) all["start " + name] = std::to_string(start);
        }
        return all;
    }

    std::string changed_since(const std::map<std::string, std::string>& before) const {
        std::vector<std::pair<std::string, std::string>> differing;
        std::ranges::set_symmetric_difference(before, stored(), std::back_inserter(differing));
        std::string names;
        for (const auto& [name, value] : differing) names += name + " ";
        return names;
    }

    char letter_ = 'a';
    std::string copy_id_ = "1";  // of the latest copy
    std::mt19937 random_{static_cast<std::uint32_t>(GetParam())};
};

TEST(Samples, CoverEveryCallWithADryRun) {
    for (const proto::ControllerMethod& row : proto::kAllMethods) {
        if (row.resource == proto::Resource::kByHandler) continue;
        EXPECT_EQ(kSamples.contains(row.name), row.has_dry_run()) << row.name;
    }
}

TEST_P(DryRuns, ChangeNothingAndAgreeWithTheChange) {
    // The scripted store cannot change a partition, nor finish a copy.
    const std::set<std::string_view> needs_partitions{"changeTopic", "partitionTopic", "truncateTopic"};
    std::set<std::string_view> have_changed = needs_partitions;
    for (int step = 0; step < 2500; ++step) {
        letter_ = static_cast<char>('a' + step / 125);
        const auto& [name, sample] =
            *std::next(kSamples.begin(), static_cast<std::ptrdiff_t>(random_() % kSamples.size()));
        const proto::ControllerMethod& row =
            *std::ranges::find(proto::kAllMethods, name, &proto::ControllerMethod::name);
        const std::string rules = choose(
            "prn::/scope:s,<READ|READ_UPDATE>;prn::/scope:s/<*|stream:a#|reader-group:*>,<READ|READ_UPDATE>;"
            "prn::/scope:<s/stream:b#|t>,<READ|READ_UPDATE>");
        set_user("ann", rules);
        const std::string user = choose("<admin|admin|ann>");
        std::string text = choose(sample);
        if (const std::size_t at = text.find("COPY"); at != std::string::npos) text.replace(at, 4, copy_id_);
        SCOPED_TRACE(testing::Message{} << step << ": " << user << " " << rules << " " << name << " " << text);
        const std::unique_ptr<Message> request = message_of(row, row.request);
        ASSERT_TRUE(google::protobuf::TextFormat::ParseFromString(text, request.get()));

        const auto before = stored();
        const std::string tried = outcome(row, row.dry_run_path(), *request, user);
        world_.run_for(std::chrono::milliseconds{10});
        EXPECT_EQ(changed_since(before), "");
        if (needs_partitions.contains(name) || text.contains("FINISH")) continue;
        EXPECT_EQ(tried, outcome(row, row.path(), *request, user));
        world_.run_for(std::chrono::milliseconds{100});
        if (!changed_since(before).empty()) have_changed.insert(name);
    }
    std::string never;
    for (const auto& [name, sample] : kSamples) {
        if (!have_changed.contains(name)) never += std::string{name} + " ";
    }
    // Three calls need a cluster, workers or a restore, and a seed may miss a few others.
    RecordProperty("never", never);
    EXPECT_LE(std::ranges::count(never, ' '), 6) << never;
}

INSTANTIATE_TEST_SUITE_P(Seeds, DryRuns, testing::Values(1, 2));

using DryRunField = GuardFixture;

TEST_F(DryRunField, IsRefusedOnTheRealPath) {
    pb::ScopeInfo request;
    request.set_scope("s");
    request.set_dry_run(true);
    EXPECT_TRUE(call("admin", "createScope", request).error().is(ErrorCode::kInvalidArgument));
    request.clear_dry_run();
    EXPECT_FALSE(call<pb::ExistsResponse>("admin", "checkScopeExists", request).value().exists());
}

}  // namespace
}  // namespace millrace::controller::access
