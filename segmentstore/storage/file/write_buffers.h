// SPDX-License-Identifier: Apache-2.0
//
// The few buffers that all large writes of a storage directory share. Their number limits the bytes in flight, which
// delay the journal if it shares the disk. Thread rule: the storage's executor. Lifetime: outlives its leases.
#pragma once

#include <array>
#include <utility>
#include <vector>

#include "common/runtime/permits.h"
#include "common/runtime/transfer_buffer.h"

namespace millrace::storage {

class WriteBuffers {
public:
    // One for each of the storage's threads. With fewer, the disk waits for the event loop to refill them.
    static constexpr std::size_t kCount = 4;

    WriteBuffers() {
        for (TransferBuffer& buffer : buffers_) idle_.push_back(&buffer);
    }

    class Lease {
    public:
        Lease(WriteBuffers& lender, Permits::Permit permit)
            : lender_{lender}, permit_{std::move(permit)}, buffer_{lender.idle_.back()} {
            lender_.idle_.pop_back();
        }
        Lease(const Lease&) = delete;
        Lease& operator=(const Lease&) = delete;
        ~Lease() { lender_.idle_.push_back(buffer_); }

        TransferBuffer& buffer() { return *buffer_; }

    private:
        WriteBuffers& lender_;
        Permits::Permit permit_;
        TransferBuffer* buffer_;
    };
    // Waits until a buffer is idle. Construct a Lease from the result.
    Task<Permits::Permit> wait() { return permits_.take(); }

private:
    std::array<TransferBuffer, kCount> buffers_;
    std::vector<TransferBuffer*> idle_;
    Permits permits_{kCount};
};

}  // namespace millrace::storage
