// SPDX-License-Identifier: Apache-2.0
#include "cli/bench/click_events.h"

#include <algorithm>
#include <array>
#include <bit>

#include "common/base/text.h"
#include "common/runtime/random.h"

namespace millrace::cli {
namespace {

// Events of 100 bytes or more make a pool of 13 to 32 MiB. The store compresses pieces of up to 1 MiB, so at most one
// event in 25 has a copy earlier in its piece, however the keys spread the events over segments.
constexpr std::size_t kClickPoolBytesMax = std::size_t{32} << 20;
constexpr std::uint64_t kClickPoolEventsMax = 1 << 17;
constexpr std::size_t kClickBytesMin = 45;  // an object that has only its id

constexpr std::array kClickTypes{"view", "view", "view", "click", "click", "scroll", "search", "add_to_cart"};
constexpr std::array kClickSections{"books", "garden", "kitchen", "music", "shoes", "sports", "tools", "toys"};
constexpr std::array kClickCountries{"US", "US", "US", "DE", "GB", "FR", "IN", "BR", "JP", "CA"};
constexpr std::array kClickReferrers{"https://search.example.com/", "https://shop.example.com/", "",
                                     "https://news.example.org/today"};
constexpr std::array kClickAgents{
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/126.0 Safari/537.36",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) AppleWebKit/605.1.15 (KHTML, like Gecko) Mobile/15E148",
    "Mozilla/5.0 (X11; Linux x86_64; rv:127.0) Gecko/20100101 Firefox/127.0"};

class ClickMaker {
public:
    // Takes each field that still fits, and fills the rest with blanks.
    std::string next(std::size_t size) {
        if (size < kClickBytesMin) return (hex(16) + hex(16) + hex(16)).substr(0, size);
        std::string event = "{\"id\":" + uuid();
        const auto add = [&](const std::string& name, const std::string& value) {
            const bool fits = event.size() + name.size() + value.size() + 5 <= size;
            if (fits) event.append(",\"").append(name).append("\":").append(value);
            return fits;
        };
        add("time", std::to_string(time_ms_ += random_.between(0, 4)));
        add("type", one_of(kClickTypes));
        add("user", number(100'000));
        add("session", uuid());
        const std::string section = kClickSections[random_.between(0, kClickSections.size())];
        add("url", "\"https://shop.example.com/" + section + "/products/" + number(1000) + "\"");
        add("ip", address());
        add("duration_ms", number(30'000));
        add("country", one_of(kClickCountries));
        add("referrer", one_of(kClickReferrers));
        add("agent", one_of(kClickAgents));
        for (int item = 1; add("item" + std::to_string(item), product());) ++item;
        event.resize(size - 1, ' ');
        return event + '}';
    }

private:
    std::string hex(std::size_t digits) { return hex_digits(random_.next(), digits); }
    std::string number(std::uint64_t end) { return std::to_string(random_.between(0, end)); }
    std::string uuid() {
        std::string text = "\"" + hex(8);
        for (const std::size_t digits : {4, 4, 4, 12}) text += "-" + hex(digits);
        return text + "\"";
    }
    std::string address() {
        std::string text = "\"" + number(256);
        for (int part = 1; part < 4; ++part) text += "." + number(256);
        return text + "\"";
    }
    template <std::size_t kCount>
    std::string one_of(const std::array<const char*, kCount>& words) {
        return std::string{"\""} + words[random_.between(0, kCount)] + "\"";
    }
    std::string product() {
        std::string text = "{\"sku\":" + number(100'000);
        text += ",\"section\":" + one_of(kClickSections);
        return text + ",\"price\":" + number(200) + ".99}";
    }

    SeededRandom random_{1};
    std::uint64_t time_ms_ = 1'750'000'000'000;
};

}  // namespace

ClickEvents::ClickEvents(std::size_t size, std::uint64_t count) : size_{size} {
    const std::uint64_t fitting = size == 0 ? 1 : std::max<std::size_t>(1, kClickPoolBytesMax / size);
    mask_ = std::min({std::bit_ceil(count), std::bit_floor(fitting), kClickPoolEventsMax}) - 1;
    pool_.reserve((mask_ + 1) * size);
    ClickMaker maker;
    for (std::uint64_t number = 0; number <= mask_; ++number) pool_ += maker.next(size);
}

}  // namespace millrace::cli
