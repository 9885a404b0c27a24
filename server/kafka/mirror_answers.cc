// SPDX-License-Identifier: Apache-2.0
#include "server/kafka/mirror_answers.h"

#include <algorithm>

#include "common/kafka/mirror_names.h"
#include "common/runtime/at_once.h"
#include "proto/controller/controller.pb.h"
#include "proto/controller/methods.h"
#include "proto/records/bookmarks.pb.h"
#include "proto/records/copy_calls.pb.h"

namespace millrace::kafka::port {
namespace {

namespace controller_api = io::pravega::controller::stream::api::grpc::v1;

void add_fact(MirrorSettings& settings, std::string_view name, std::string value) {
    settings.push_back({.name = std::string{name},
                        .value = std::move(value),
                        .read_only = true,
                        .config_source = ConfigSource::kDefault,
                        .config_type = ConfigType::kString});
}

template <class Request, class Reply>
Task<Result<Reply>> call_as_mirror(Exchange& exchange, const proto::Call<Request, Reply>& method,
                                   const Request& request) {
    return exchange.shared().control.call(method, request, Deadline::after(exchange.clock(), Control::kReadLimit),
                                          exchange.caller().credentials);
}

Task<Result<void>> add_reader_groups(Exchange& exchange, std::string scope, MirrorSettings& settings) {
    using Page = controller_api::StreamsInScopeResponse;
    using Config = controller_api::ReaderGroupConfigResponse;
    constexpr std::string_view kStatePrefix = "_RG";
    const Error unread{ErrorCode::kUnavailable, "the controller cannot read the reader groups"};
    const auto add = [&](const std::string& name) -> Task<Result<void>> {
        controller_api::ReaderGroupInfo group;
        group.set_scope(scope);
        group.set_readergroup(name);
        const Result<Config> found = co_await call_as_mirror(exchange, proto::kGetReaderGroupConfigMethod, group);
        if (!found) co_return found.error().is(ErrorCode::kPermissionDenied) ? ok() : found.error();
        if (found->status() == Config::FAILURE) co_return unread;
        for (const controller_api::StreamCut& cut : found->config().startingstreamcuts()) {
            if (cut.streaminfo().scope() == scope)
                add_fact(settings, "reader group " + name, cut.streaminfo().stream());
        }
        co_return ok();
    };
    controller_api::StreamsInScopeRequest request;
    request.mutable_scope()->set_scope(scope);
    for (;;) {
        MR_CO_TRY(const Page page, co_await call_as_mirror(exchange, proto::kListStreamsInScopeMethod, request));
        if (page.streams().empty()) co_return page.status() == Page::FAILURE ? unread : ok();
        std::vector<std::string> names;
        for (const controller_api::StreamInfo& one : page.streams()) {
            if (one.stream().starts_with(kStatePrefix)) names.push_back(one.stream().substr(kStatePrefix.size()));
        }
        MR_CO_TRY_VOID(co_await for_each_at_once(std::move(names), add, 16));
        *request.mutable_continuationtoken() = page.continuationtoken();
    }
}

Task<Result<void>> add_bookmarks(Exchange& exchange, std::string scope, MirrorSettings& settings) {
    records::BookmarksRequest request;
    request.set_scope(scope);
    do {
        MR_CO_TRY(const auto page, co_await call_as_mirror(exchange, proto::kListBookmarksMethod, request));
        for (const records::Bookmark& one : page.bookmarks()) {
            for (const records::BookmarkPosition& position : one.positions()) {
                if (!one.has_reader() && position.scope() == scope)
                    add_fact(settings, "bookmark " + one.name(), position.stream());
            }
        }
        request.set_token(page.token());
    } while (!request.token().empty());
    co_return ok();
}

}  // namespace

bool is_mirror(Exchange& exchange) { return exchange.header().client_id.value_or("") == kMirrorClientId; }

void add_identity(const Topic& topic, MirrorSettings& settings) {
    add_fact(settings, kTopicIdSetting, std::to_string(topic.id));
    add_fact(settings, kTopicHashSetting, topic.applied.kafka_hash ? "kafka" : "millrace");
    // A mirror of version 0.7 would otherwise take retention.bytes for a share.
    add_fact(settings, kTopicSizeSetting, records::SizeRule_Name(records::SIZE_OF_PARTITION));
}

Task<Failure> add_readers(Exchange& exchange, MirrorSettings& settings) {
    Result<void> done = co_await add_reader_groups(exchange, exchange.caller().scope, settings);
    if (done) done = co_await add_bookmarks(exchange, exchange.caller().scope, settings);
    if (done) co_return Failure{};
    const bool is_denied =
        done.error().is(ErrorCode::kPermissionDenied) || done.error().is(ErrorCode::kUnauthenticated);
    co_return Failure{is_denied ? Code::kTopicAuthorizationFailed : Code::kRequestTimedOut, done.error().detail()};
}

bool asks_by_age(Exchange& exchange, const ListOffsetsRequest& request) {
    const auto by_age = [](const auto& topic) {
        return !topic.partitions.empty() &&
               std::ranges::all_of(topic.partitions, [](const auto& one) { return one.timestamp > kByAge; });
    };
    return is_mirror(exchange) && !request.topics.empty() && std::ranges::all_of(request.topics, by_age);
}

Task<ListOffsetsResponse> list_by_age(Exchange& exchange, ListOffsetsRequest request) {
    // An ordinary request checks the caller and its rates. It also searches a prelude, whose timestamps are its age.
    ListOffsetsRequest ordinary = request;
    std::vector<TopicHandle> topics;
    for (auto& topic : ordinary.topics) {
        const FoundTopic found = co_await exchange.find_topic(topic.name, Permission::kRead);
        topics.push_back(found.topic);
        const bool has_prelude =
            found.topic && std::ranges::any_of(found.topic->partitions, &Topic::Partition::prelude_bytes);
        for (auto& one : topic.partitions) one.timestamp = has_prelude ? one.timestamp - kByAge : kEarliestOffset;
    }
    ListOffsetsResponse response = co_await serve(exchange, std::move(ordinary));
    const Deadline deadline = Deadline::after(exchange.clock(), Control::kReadLimit);
    const auto answer = [&](std::size_t place) -> Task<Result<void>> {
        const TopicHandle& topic = topics[place];
        auto& answers = response.topics[place].partitions;
        records::CopyRequest question;
        bool is_valid = topic != nullptr;
        for (std::size_t i = 0; i < answers.size() && is_valid; ++i) {
            is_valid = answers[i].error_code == Code::kNone &&
                       std::cmp_less(answers[i].partition_index, topic->partitions.size());
            records::CopyLimit& limit = *question.add_limits();
            limit.set_partition(answers[i].partition_index);
            limit.set_before_ms(request.topics[place].partitions[i].timestamp - kByAge);
        }
        Result<records::Copy> found = Error{ErrorCode::kUnavailable, "another partition has failed"};
        if (is_valid) {
            question.set_scope(topic->stream.scope);
            question.set_stream(topic->stream.stream);
            found = co_await exchange.shared().control.call(proto::kDescribeCopyMethod, question, deadline);
        }
        for (int i = 0; auto& one : answers) {
            const std::int64_t young = std::exchange(one.offset, -1);
            one.timestamp = -1;
            if (!found && one.error_code == Code::kNone)
                one.error_code = exchange.note({Code::kRequestTimedOut, found.error().detail()});
            if (!found || i >= found->reaches_size()) continue;
            const Topic::Partition& partition = topic->partitions[static_cast<std::size_t>(one.partition_index)];
            one.offset = found->reaches(i++);
            if (partition.prelude_bytes > 0)
                one.offset =
                    std::max(one.offset, young < 0 ? partition.first_offset : std::min(young, partition.first_offset));
        }
        co_return ok();
    };
    const Executor executor = co_await this_executor();
    (void)co_await for_each_at_once(executor, topics.size(), answer);
    co_return response;
}

}  // namespace millrace::kafka::port
