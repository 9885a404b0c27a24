// SPDX-License-Identifier: Apache-2.0
//
// Reads S3's replies with pugixml, which resolves no external entities. Pure.
#pragma once

#include <string>
#include <vector>

#include <pugixml.hpp>

#include "common/base/bytes.h"

namespace millrace::storage::s3 {

// Text that is not complete XML gives a document without a root.
class Xml {
public:
    explicit Xml(ByteView bytes) {
        if (!document_.load_buffer(bytes.data(), bytes.size())) document_.reset();
    }

    std::string root() const { return document_.document_element().name(); }
    // The text of the element at `path` below the root, such as "Error/Code"; empty if there is none.
    std::string text(const std::string& path) const {
        return document_.document_element().first_element_by_path(path.c_str()).child_value();
    }
    // The text of `field` in each of the root's children that is called `element`.
    std::vector<std::string> each(const char* element, const char* field) const {
        std::vector<std::string> texts;
        for (const pugi::xml_node child : document_.document_element().children(element)) {
            texts.emplace_back(child.child_value(field));
        }
        return texts;
    }

private:
    pugi::xml_document document_;
};

}  // namespace millrace::storage::s3
