// SPDX-License-Identifier: Apache-2.0
//
// A short fuzz run of the entries for Kafka's protocol.
#include <algorithm>
#include <type_traits>

#include <gtest/gtest.h>

#include "common/base/testing/scale.h"
#include "common/kafka/batch_builder.h"
#include "common/kafka/messages/codec.h"
#include "common/kafka/messages/messages.h"
#include "tests/fuzz/corpus.h"
#include "tests/fuzz/entries.h"

namespace millrace::fuzz {
namespace {

struct KafkaFiller {
    Dice& dice;
    kafka::Version version;
    void fall_back_to_version_0() { version = 0; }

    template <class T>
    void field(const char* /*name*/, T& value, bool /*nullable*/ = true) {
        fill(value);
    }

    void fill(Bytes& bytes) { bytes = dice.bytes(dice.below(4)); }
    void fill(std::string& text) { text.assign(dice.below(4), 'a'); }
    void fill(kafka::TopicId& id) { id.fill(static_cast<std::byte>(dice.next())); }
    void fill(kafka::Records& records) { fill(records.bytes); }
    void fill(kafka::RecordSlices& records) { fill(records.parts); }
    template <class T>
    void fill(std::optional<T>& value) {
        if (dice.below(3) > 0) fill(value.emplace(T{}));
    }
    template <class T>
    void fill(std::vector<T>& list) {
        list = std::vector<T>(dice.below(3));
        for (T& element : list) fill(element);
    }
    template <class T>
    void fill(T& value) {
        if constexpr (std::is_enum_v<T> || std::is_integral_v<T>) {
            value = static_cast<T>(dice.below(40));
        } else {
            T::walk(value, *this);
        }
    }
};

void run_with_mutations(void (*entry)(ByteView), ByteView input, int mutations, Dice& dice) {
    entry(input);
    for (int i = 0; i < mutations; ++i) entry(mutated(ByteBuffer(input.begin(), input.end()), dice));
}

template <class Request, class Response>
void fuzz_call(kafka::Version version, Dice& dice) {
    Request request;
    Response response;
    KafkaFiller{dice, version}.fill(request);
    KafkaFiller{dice, version}.fill(response);
    const Bytes asked = kafka::encode_request(request, version, 1, "c").joined().slice(4);
    // The bound on lists must admit even the smallest elements.
    EXPECT_TRUE(kafka::decode<Request>(kafka::split_request(asked).value().body, version).ok()) << to_hex(asked);
    run_with_mutations(kafka_messages, asked, 20, dice);
    ByteBuffer answered;
    answered.append(asked.slice(0, 4));
    answered.append(kafka::encode_response(response, version, 1).joined().slice(4));
    run_with_mutations(kafka_messages, answered, 20, dice);
}

constexpr std::size_t kStretchedElements = 1000;

// Gives one list of a message many of its smallest elements, and each other list one element.
struct ListStretcher {
    kafka::Version version;
    int lists_before;  // negative once the list is found
    void fall_back_to_version_0() { version = 0; }

    template <class T>
    void field(const char* name, std::optional<T>& value, bool /*nullable*/ = true) {
        field(name, value.emplace(T{}));
    }
    template <class T>
    void field(const char* name, std::vector<T>& list, bool /*nullable*/ = true) {
        const bool is_chosen = lists_before-- == 0;
        list = std::vector<T>(is_chosen ? kStretchedElements : 1);
        if (!is_chosen) field(name, list.front());
    }
    template <class T>
    void field(const char* /*name*/, T& value, bool /*nullable*/ = true) {
        if constexpr (requires { T::walk(value, *this); }) T::walk(value, *this);
    }
};

// The elements have empty names. Bytes behind the message stand in for one letter in each.
template <class Message>
void expect_to_fit_with_names(const Bytes& body, kafka::Version version) {
    ByteBuffer longer(body.size() + kStretchedElements, std::byte{0});
    std::ranges::copy(body.view(), longer.begin());
    const Result<Message> message = kafka::decode<Message>(Bytes{std::move(longer)}, version);
    EXPECT_TRUE(message.ok()) << message.error().detail();
}

template <class Request, class Response>
void expect_long_lists_to_fit(kafka::Version version) {
    for (int list = 0;; ++list) {
        Request request;
        Response response;
        ListStretcher stretcher{version, list};
        stretcher.field("", request);
        stretcher.field("", response);
        if (stretcher.lists_before >= 0) return;
        const Bytes asked = kafka::encode_request(request, version, 1).joined().slice(4);
        expect_to_fit_with_names<Request>(kafka::split_request(asked)->body, version);
        const Bytes answered = kafka::encode_response(response, version, 1).joined().slice(4);
        expect_to_fit_with_names<Response>(kafka::split_response(answered, Response::kCall, version)->body, version);
    }
}

TEST(KafkaFuzz, TheBoundOnListsAdmitsNamesOfOneLetterInEach) {
#define MR_STRETCH_VERSIONS(name, key, first, last, flexible)            \
    for (kafka::Version version = (first); version <= (last); ++version) \
        expect_long_lists_to_fit<kafka::name##Request, kafka::name##Response>(version);
    MR_KAFKA_CALLS(MR_STRETCH_VERSIONS)
#undef MR_STRETCH_VERSIONS
}

TEST(KafkaFuzz, SurvivesEveryMessageAndItsMutations) {
    Dice dice{1};
    for (int round = 0; round < at_scale(5); ++round) {
#define MR_FUZZ_VERSIONS(name, key, first, last, flexible)               \
    for (kafka::Version version = (first); version <= (last); ++version) \
        fuzz_call<kafka::name##Request, kafka::name##Response>(version, dice);
        MR_KAFKA_CALLS(MR_FUZZ_VERSIONS)
#undef MR_FUZZ_VERSIONS
        for (kafka::Version version = 0; version <= kafka::kConsumerVersionMax; ++version) {
            kafka::Subscription subscription;
            kafka::ConsumerAssignment assignment;
            KafkaFiller{dice, version}.fill(subscription);
            KafkaFiller{dice, version}.fill(assignment);
            run_with_mutations(kafka_messages, kafka::encode_consumer_data(subscription, version), 20, dice);
            run_with_mutations(kafka_messages, kafka::encode_consumer_data(assignment, version), 20, dice);
        }
    }
}

TEST(KafkaFuzz, SurvivesBatchesAndTheirMutations) {
    Dice dice{2};
    for (int round = 0; round < 10 * at_scale(5); ++round) {
        ByteBuffer batch;
        kafka::BatchBuilder builder{batch, {.compression = static_cast<kafka::Compression>(round % 5)}};
        for (std::size_t left = 1 + dice.below(8); left > 0; --left) {
            ByteBuffer header;
            kafka::append_header(header, "h", dice.bytes(dice.below(3)).view());
            const std::string value(dice.below(300), 'v');
            builder.append(static_cast<std::int64_t>(dice.next()), dice.bytes(dice.below(5)).view(), as_bytes(value),
                           {1, header.view()});
        }
        builder.finish();
        run_with_mutations(kafka_batch, batch, 100, dice);
        run_with_mutations(kafka_compressions, batch.view().subspan(kafka::kBatchHeaderBytes), 100, dice);
    }
}

TEST(KafkaFuzz, SurvivesTheChangesOfGroups) {
    run_corpus({{"kafka_group_changes", kafka_group_changes}}, 1000 * at_scale(5));
}

TEST(KafkaFuzz, SurvivesTheCorpusAndRandomBytes) {
    const Entries entries{
        {"kafka_batch", kafka_batch}, {"kafka_compressions", kafka_compressions}, {"kafka_messages", kafka_messages}};
    run_corpus(entries, 40 * at_scale(5));
    run_random_bytes(entries, 200 * at_scale(5));
}

}  // namespace
}  // namespace millrace::fuzz
