// SPDX-License-Identifier: Apache-2.0
#include "segmentstore/log/ledger/bookie_errors.h"

#include <string>

namespace millrace::ledger {

Error refusal(const BookieId& bookie, const bookkeeper::Response& response) {
    using bookkeeper::Status;
    const bool adds = response.operation == bookkeeper::Operation::kAddEntry;
    const std::string which = "entry " + to_string(response.entry) + " of ledger " + to_string(response.ledger);
    const auto error = [&](ErrorCode code, const std::string& what, Fate fate = Fate::kNotApplied) {
        return Error{code, "bookie " + bookie + " " + what + ": " + to_string(response.status), fate};
    };
    switch (response.status) {
        case Status::kNoLedger:
        case Status::kNoEntry:
            if (!adds) return error(ErrorCode::kNotFound, "does not have " + which);
            break;
        case Status::kFenced:
            return error(ErrorCode::kFenced, "refuses " + which + " because another program has fenced the ledger");
        case Status::kReadOnly:
            return error(ErrorCode::kNoSpace, "takes no new entries");
        case Status::kUnauthorized:
            return error(ErrorCode::kPermissionDenied, "refuses the password of ledger " + to_string(response.ledger));
        default:
            break;
    }
    // No other status proves whether the bookie has the entry.
    return error(ErrorCode::kIo, (adds ? "did not store " : "could not read ") + which,
                 adds ? Fate::kUnknown : Fate::kNotApplied);
}

}  // namespace millrace::ledger
