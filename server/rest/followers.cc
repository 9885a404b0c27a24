// SPDX-License-Identifier: Apache-2.0
#include "server/rest/followers.h"

#include <algorithm>

#include "common/base/text.h"

namespace millrace::server::rest {
namespace {

// A follower may block memory that others wait for this long. It loses nothing, because it resumes.
constexpr std::chrono::seconds kBlocksMemoryMax{1};
// Slow followers of one scope would otherwise end each other in turns, and none would ever get the event.
constexpr std::chrono::seconds kBlocksOwnScopeMax{15};

std::size_t weight_of(const std::map<std::string, std::size_t>& weights, const std::string& name) {
    const auto found = weights.find(name);
    return found == weights.end() ? 0 : found->second;
}

}  // namespace

Followers::Place::~Place() { set_weight(0); }

void Followers::Place::set_weight(std::size_t weight) {
    const auto update = [&](Weights& weights, const std::string& name) {
        if ((weights[name] += weight - weight_) == 0) weights.erase(name);
    };
    update(all_.scopes_, owner_.scope);
    update(all_.users_, owner_.user);
    all_.weight_ += weight - weight_;
    weight_ = weight;
}

Result<void> Followers::Place::weigh(std::size_t weight) {
    if (displaced_) return Error{ErrorCode::kClosed, "a follower of another scope has taken this place"};
    if (weight == weight_) return ok();
    const auto refusal = [weight](std::size_t limit, const std::string& whose) {
        return Error{ErrorCode::kNoSpace,
                     "limit exceeded: the server takes " + counted(limit, "follower") + whose +
                         (weight > 1 ? ", and one of this wide stream counts as " + std::to_string(weight) : "") +
                         "; use another node, or raise http-followers-max"};
    };
    if (weight > weight_) {
        const std::size_t more = weight - weight_;
        const std::size_t share = (2 * all_.limit_ + 2) / 3;
        if (!owner_.user.empty() && weight_of(all_.users_, owner_.user) + more > share)
            return refusal(share, " of one user");
        while (all_.weight_ + more > all_.limit_) {
            if (!all_.displace_above(weight_of(all_.scopes_, owner_.scope) + more)) return refusal(all_.limit_, "");
        }
    }
    set_weight(weight);
    return ok();
}

bool Followers::displace_above(std::size_t weight) {
    const auto largest = std::ranges::max_element(scopes_, {}, [](const auto& entry) { return entry.second; });
    if (largest == scopes_.end() || largest->second <= weight) return false;
    const auto found = std::ranges::find_if(attached_, [&](const Place* one) {
        return one->owner_.scope == largest->first && !one->displaced_ && largest->second - one->weight_ >= weight;
    });
    if (found == attached_.end()) return false;
    // Its client connects again, and then learns of the limit.
    (*found)->displaced_ = true;
    (*found)->set_weight(0);
    (*found)->outlet_->close();
    return true;
}

void Followers::Place::attach(telemetry::HttpOutlet* outlet) {
    outlet_ = outlet;
    if (outlet == nullptr) {
        all_.attached_.erase(this);
    } else if (all_.closed_) {
        outlet->close();
    } else {
        all_.attached_.insert(this);
    }
}

Task<bool> Followers::Place::reserve(std::size_t bytes) {
    Clock& clock = all_.clock_;
    bytes = std::min(bytes, all_.memory_.limit());
    while (!outlet_->ended()) {
        if (co_await grant_.resize(bytes, clock, clock.now() + kBlocksMemoryMax)) co_return true;
        // A scope that only lacks a share of the free memory waits at its own cost.
        const bool is_full = all_.memory_.free() < bytes;
        for (const auto& [place, since] : all_.sending_) {
            const bool is_own = place->owner_.scope == owner_.scope;
            if ((is_full || is_own) && clock.now() - since >= (is_own ? kBlocksOwnScopeMax : kBlocksMemoryMax))
                place->outlet_->close();
        }
    }
    co_return false;
}

Task<bool> Followers::Place::send(std::string& text) {
    grant_.shrink(text.size());  // the reservation was for the worst case
    if (has_reserved()) all_.sending_[this] = all_.clock_.now();
    const bool sent = co_await outlet_->send(text);
    std::string{}.swap(text);
    all_.sending_.erase(this);
    grant_.shrink(0);
    co_return sent;
}

void Followers::close() {
    closed_ = true;
    for (Place* const place : attached_) place->outlet_->close();
    memory_.close();
}

}  // namespace millrace::server::rest
