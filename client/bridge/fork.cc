// SPDX-License-Identifier: Apache-2.0
#include "client/bridge/fork.h"

#include <pthread.h>

namespace millrace::client {

ForkWatch::ForkWatch() {
    static const int failure = ::pthread_atfork(nullptr, nullptr, [] { is_child_ = watches_ > 0; });
    MR_CHECK(failure == 0);
    ++watches_;
}

Error forked_error() {
    return {ErrorCode::kFailedPrecondition,
            "this process was made by fork() while a Millrace client existed, so it cannot use Millrace. Create the "
            "first client after fork(), or call exec()"};
}

}  // namespace millrace::client
