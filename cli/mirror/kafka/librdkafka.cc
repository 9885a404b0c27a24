// SPDX-License-Identifier: Apache-2.0
#include "cli/mirror/kafka/librdkafka.h"

#include <dlfcn.h>

#include <algorithm>
#include <array>

namespace millrace::mirror {
namespace {

// Older versions repeat their nonce in SCRAM's last message, which Kafka 4 refuses.
constexpr int kFirstWithRightScram = 0x02060100;
constexpr const char* kGetNewerLibrary = "Install a recent librdkafka, or name its file with --kafka-library";

// The library's own reason may quote the value, which may be a secret.
Error refused_setting(const Librdkafka& rd, const std::string& name, bool is_unknown, std::string_view why) {
    const std::string library = "librdkafka " + std::string{rd.version_str()};
    if (why.find("not supported in this build") != why.npos || why.starts_with("Unsupported value")) {
        return {ErrorCode::kInvalidArgument, "this build of " + library + " cannot use the setting " + name +
                                                 std::string{why.substr(std::min(why.rfind(": "), why.size()))} + ". " +
                                                 kGetNewerLibrary};
    }
    if (!is_unknown) return {ErrorCode::kInvalidArgument, library + " refuses the value of the setting " + name};
    return {ErrorCode::kInvalidArgument,
            library + " has no setting " + name +
                ". --kafka-config takes the settings of librdkafka and kcat, such as sasl.username and "
                "ssl.ca.location. A newer setting needs a newer library, which --kafka-library can name"};
}

}  // namespace

Result<Librdkafka> Librdkafka::load(const std::string& path) {
    const auto missing = [](const std::string& fact) {
        return Error{ErrorCode::kInvalidArgument,
                     "cannot read from Kafka: " + fact + ". Install librdkafka 2.0 or later, in Debian librdkafka1"};
    };
    // The loader would search the system's directories for a name without a slash.
    const std::string name = path.empty() ? "librdkafka.so.1" : path.starts_with('/') ? path : "./" + path;
    void* const file = dlopen(name.c_str(), RTLD_NOW | RTLD_LOCAL);
    // NOLINTNEXTLINE(concurrency-mt-unsafe): glibc keeps the text for each thread.
    if (file == nullptr) return missing(name + " does not load (" + dlerror() + ")");
    std::string lacks;
    const auto find = [&]<class Function>(Function& function, const char* symbol) {
        function = reinterpret_cast<Function>(dlsym(file, symbol));
        if (function == nullptr) lacks = symbol;
    };
    Librdkafka library;
#define MR_RDKAFKA_FIND(name) find(library.name, "rd_kafka_" #name);
    MR_RDKAFKA_FUNCTIONS(MR_RDKAFKA_FIND)
#undef MR_RDKAFKA_FIND
    find(library.create, "rd_kafka_new");
    if (!lacks.empty()) return missing(name + " lacks " + lacks);
    return library;
}

Result<std::unique_ptr<KafkaClient>> KafkaClient::open(const Librdkafka& library, const KafkaSettings& given,
                                                       const KafkaSettings& own) {
    RdOwned<rd_kafka_conf_t> conf{library.conf_new(), library.conf_destroy};
    std::array<char, 512> why{};
    // From version 2.2, a client with a full queue waits this long before it looks again.
    (void)library.conf_set(conf.get(), "fetch.queue.backoff.ms", "5", why.data(), why.size());
    for (const KafkaSettings* const settings : {&given, &own}) {
        for (const auto& [name, value] : *settings) {
            const auto outcome = library.conf_set(conf.get(), name.c_str(), value.c_str(), why.data(), why.size());
            if (outcome == RD_KAFKA_CONF_OK) continue;
            // The library knows some of Java's names only to refuse them.
            const bool is_unknown =
                outcome == RD_KAFKA_CONF_UNKNOWN || std::string_view{why.data()}.starts_with("Java");
            return refused_setting(library, name, is_unknown, why.data());
        }
    }
    auto client = std::make_unique<KafkaClient>(library);
    for (const auto& [name, value] : given) {
        if (name == "sasl.username") client->user_ = value;
        if (name == "sasl.password") client->password_ = value;
        if (name.starts_with("sasl.mechanism")) client->uses_scram_ = value.starts_with("SCRAM");
    }
    library.conf_set_opaque(conf.get(), client.get());
    library.conf_set_error_cb(conf.get(), &KafkaClient::note_error);
    // The library's log repeats each error many times. A user who sets `debug` wants it all the same.
    if (std::ranges::count(given, "debug", &KafkaSettings::value_type::first) == 0)
        library.conf_set_log_cb(conf.get(), nullptr);
    client->handle_ = library.create(RD_KAFKA_CONSUMER, conf.get(), why.data(), why.size());
    if (client->handle_ == nullptr)
        return Error{ErrorCode::kInvalidArgument, "librdkafka refuses --kafka-config: " + std::string{why.data()}};
    // The client owns the settings now.
    (void)conf.release();  // NOLINT(bugprone-unused-return-value)
    return Result<std::unique_ptr<KafkaClient>>{std::move(client)};
}

KafkaClient::~KafkaClient() {
    topics_.clear();
    if (handle_ != nullptr) rd.destroy_flags(handle_, RD_KAFKA_DESTROY_F_NO_CONSUMER_CLOSE);
}

void KafkaClient::find_leaders() {
    constexpr int kPatienceMs = 1000;
    const rd_kafka_metadata_t* found = nullptr;
    if (std::exchange(has_new_topic_, false) &&
        rd.metadata(handle_, 0, nullptr, &found, kPatienceMs) == RD_KAFKA_RESP_ERR_NO_ERROR)
        rd.metadata_destroy(found);
}

// Setting the login, even to the same one, is the only call that wakes all threads without a request.
void KafkaClient::wake() { (void)rd.sasl_set_credentials(handle_, user_.c_str(), password_.c_str()); }

Result<Bounds> KafkaClient::bounds(const PartitionName& partition) {
    constexpr int kPatienceMs = 3000;
    Bounds found;
    const auto code = rd.query_watermark_offsets(handle_, partition.topic.c_str(), partition.index, &found.start,
                                                 &found.end, kPatienceMs);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return error_of(code, "get the offsets of the source's partition");
    return found;
}

rd_kafka_topic_t* KafkaClient::topic(const std::string& name) {
    auto found = topics_.find(name);
    if (found == topics_.end()) {
        RdOwned<rd_kafka_topic_t> made{rd.topic_new(handle(), name.c_str(), nullptr), rd.topic_destroy};
        MR_CHECK(made != nullptr);
        has_new_topic_ = true;
        found = topics_.emplace(name, std::move(made)).first;
    }
    return found->second.get();
}

void KafkaClient::note_error(rd_kafka_t*, int code, const char* reason, void* client) {
    auto& self = *static_cast<KafkaClient*>(client);
    // This report follows the one with the cause.
    if (code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN) return;
    self.last_reason_ = reason;
    self.login_refused_ = code == RD_KAFKA_RESP_ERR__AUTHENTICATION;
}

void KafkaClient::forget_errors() {
    rd.poll(handle(), 0);
    last_reason_.clear();
    login_refused_ = false;
}

Error KafkaClient::error_of(rd_kafka_resp_err_t code, const std::string& doing) {
    rd.poll(handle(), 0);
    const std::string fact = "cannot " + doing + ": ";
    if (code == RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED || code == RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED ||
        code == RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED) {
        return {ErrorCode::kPermissionDenied,
                fact +
                    "the source denies it. The mirror's user needs Read and DescribeConfigs on the topics, and "
                    "Describe on the groups"};
    }
    if (code == RD_KAFKA_RESP_ERR_GROUP_ID_NOT_FOUND) return {ErrorCode::kNotFound, fact + rd.err2str(code)};
    if (login_refused_ && uses_scram_ && rd.version() < kFirstWithRightScram) {
        return {ErrorCode::kUnauthenticated,
                fact + last_reason_ + ". Check --kafka-config. If it is right, librdkafka " + rd.version_str() +
                    " is too old: SCRAM with Kafka 4 needs 2.6.1 or later. " + kGetNewerLibrary};
    }
    if (login_refused_) return {ErrorCode::kUnauthenticated, fact + last_reason_ + ". Check --kafka-config"};
    return {ErrorCode::kUnavailable, fact + (last_reason_.empty() ? rd.err2str(code) : last_reason_)};
}

}  // namespace millrace::mirror
