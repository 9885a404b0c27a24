// SPDX-License-Identifier: Apache-2.0
#include "server/rest/followers.h"

#include <algorithm>

#include "common/base/text.h"

namespace millrace::server::rest {
namespace {

// A follower may block memory that others wait for this long. It loses nothing, because it resumes.
constexpr std::chrono::seconds kBlocksMemoryMax{1};

}  // namespace

Followers::Place::~Place() { (void)weigh(0); }

Result<void> Followers::Place::weigh(std::size_t weight) {
    if (weight == weight_) return ok();
    const auto known = all_.weights_.find(user_);
    const std::size_t of_user = (known == all_.weights_.end() ? 0 : known->second) - weight_ + weight;
    const std::size_t total = all_.weight_ - weight_ + weight;
    const std::size_t share = user_.empty() ? all_.limit_ : (2 * all_.limit_ + 2) / 3;
    if (weight > weight_ && (total > all_.limit_ || of_user > share)) {
        const bool is_full = total > all_.limit_;
        return Error{ErrorCode::kNoSpace,
                     "limit exceeded: the server takes " + counted(is_full ? all_.limit_ : share, "follower") +
                         (is_full ? "" : " of one user") +
                         (weight > 1 ? ", and one of this wide stream counts as " + std::to_string(weight) : "") +
                         "; use another node, or raise http-followers-max"};
    }
    weight_ = weight;
    all_.weight_ = total;
    all_.weights_[user_] = of_user;
    if (of_user == 0) all_.weights_.erase(user_);
    return ok();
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
    while (!outlet_->ended()) {
        auto grant = co_await all_.memory_.take(std::min(bytes, all_.memory_.bytes_max()), clock,
                                                Deadline::after(clock, kBlocksMemoryMax), wait_);
        if (grant) {
            grant_ = std::move(*grant);
            co_return true;
        }
        for (const auto& [place, since] : all_.sending_) {
            if (clock.now() - since >= kBlocksMemoryMax) place->outlet_->close();
        }
    }
    co_return false;
}

Task<bool> Followers::Place::send(std::string& text) {
    if (grant_) all_.sending_[this] = all_.clock_.now();
    const bool sent = co_await outlet_->send(text);
    std::string{}.swap(text);
    if (grant_) all_.sending_.erase(this);
    grant_.release();
    co_return sent;
}

void Followers::close() {
    closed_ = true;
    for (Place* const place : attached_) {
        place->outlet_->close();
        place->wait_.cancel();
    }
}

}  // namespace millrace::server::rest
