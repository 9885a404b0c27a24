// SPDX-License-Identifier: Apache-2.0
//
// An estimate of how a stream's load spreads over its keys. Routing keys are not on the wire, so the only evidence is
// the rates of segments. The profile keeps that evidence when the segments merge again. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "common/model/key_range.h"

namespace millrace::controller::scaling {

class KeyProfile {
public:
    // Sets the range's total load, and keeps the known distribution within the range.
    void learn(KeyRange range, double load);
    // Divides the range into `parts` with about the same load. Adjacent parts share a bit-identical bound.
    std::vector<KeyRange> divide(KeyRange range, std::size_t parts) const;
    // The busiest part's share of the load of these adjacent parts.
    double largest_share(const std::vector<KeyRange>& parts) const;
    // Forgets detail until at most this many pieces are left. REQUIRES: at least 1.
    void shrink_to(std::size_t pieces);

private:
    struct Piece {
        KeyRange keys;
        double share = 0;
    };
    // The known pieces of the range. Their shares add up to 1.
    std::vector<Piece> pieces_of(KeyRange range) const;

    // The load per key from each bound to the next; always above 0.
    std::map<double, double> density_{{0.0, 1.0}};
};

}  // namespace millrace::controller::scaling
