# SPDX-License-Identifier: Apache-2.0
#
# Writes the header OUTPUT with the names and contents of FILES, which may be an empty list.
list(LENGTH FILES count)
set(text "#pragma once\n#include <array>\n#include <string_view>\nnamespace millrace::server {\n")
string(APPEND text "struct EmbeddedFile { std::string_view name, bytes; };\n")
string(APPEND text "inline constexpr std::array<EmbeddedFile, ${count}> kEmbeddedFiles{{\n")
foreach(file IN LISTS FILES)
  get_filename_component(name "${file}" NAME)
  file(SIZE "${file}" size)
  file(READ "${file}" bytes HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" bytes "${bytes}")
  string(APPEND text "{\"${name}\", {\"${bytes}\", ${size}}},\n")
endforeach()
file(WRITE "${OUTPUT}" "${text}}};\n}\n")
