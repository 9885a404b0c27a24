// SPDX-License-Identifier: Apache-2.0
#include "common/telemetry/stray_clients.h"

#include <cstdint>
#include <utility>

#include "common/base/binary.h"
#include "common/base/mutex.h"
#include "common/telemetry/log.h"

namespace millrace::telemetry {
namespace {

struct KafkaAdvice {
    Mutex mutex;
    std::string text MR_GUARDED_BY(mutex) = "this server has no Kafka port open; --kafka-port opens one";
};

KafkaAdvice& kafka_advice() {
    static KafkaAdvice advice;
    return advice;
}

}  // namespace

bool is_kafka_greeting(ByteView first) {
    constexpr std::uint32_t kLeastRequestBytes = 10;
    constexpr std::uint32_t kMetadata = 3;
    constexpr std::uint32_t kSaslHandshake = 17;
    constexpr std::uint32_t kApiVersions = 18;
    if (first.size() < sizeof(std::uint32_t) + kLeastRequestBytes) return false;
    BigEndianReader in{first};
    const std::uint32_t size = in.u32();
    const std::uint32_t call = in.u16();
    const std::uint32_t version = in.u16();
    return size >= kLeastRequestBytes && size < 65'536 && version < 32 &&
           (call == kApiVersions || call == kMetadata || call == kSaslHandshake);
}

void set_kafka_addresses(std::string addresses) {
    KafkaAdvice& advice = kafka_advice();
    const MutexLock lock{advice.mutex};
    advice.text = "connect it to " + std::move(addresses);
}

void report_if_kafka(ByteView first, const std::string& peer) {
    if (!is_kafka_greeting(first)) return;
    KafkaAdvice& advice = kafka_advice();
    const MutexLock lock{advice.mutex};
    MR_LOG_WARN("a Kafka client uses the wrong port or protocol", {"peer", peer}, {"remedy", advice.text});
}

}  // namespace millrace::telemetry
