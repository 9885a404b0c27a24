// SPDX-License-Identifier: Apache-2.0
//
// Implements Sessions for a test that creates its own stores. Thread rule: one executor.
#pragma once

#include <memory>
#include <string>
#include <utility>

#include "common/metadata/sessions.h"

namespace millrace::metadata {

class OneSession final : public Sessions {
public:
    explicit OneSession(std::shared_ptr<MetadataStore> store) : store_{std::move(store)} {}

    std::shared_ptr<MetadataStore> current() const override { return store_; }
    Task<std::shared_ptr<MetadataStore>> after(std::shared_ptr<MetadataStore>, Deadline) override { co_return nullptr; }
    std::string trouble() const override { return {}; }
    void replace(std::shared_ptr<MetadataStore> store) { store_ = std::move(store); }

private:
    std::shared_ptr<MetadataStore> store_;
};

}  // namespace millrace::metadata
