# cmake -DOUT=… "-DFILES=…;…" -P embed_files.cmake: each file's text becomes a constant of namespace waybill::embedded,
# and a table that is named after OUT lists them all by their names without folders.
set(code "// Made by embed_files.cmake.\n#pragma once\n#include <string_view>\n#include <utility>\n\n")
# A compiler need not take more than 64 KiB in one literal, says -Wpedantic; ours do.
string(APPEND code "#pragma GCC diagnostic push\n#pragma GCC diagnostic ignored \"-Woverlength-strings\"\n\n")
string(APPEND code "namespace waybill::embedded {\n\n")
foreach(path IN LISTS FILES)
  file(READ "${path}" text)
  string(FIND "${text}" ")embedded\"" end)
  if(NOT end EQUAL -1)
    message(FATAL_ERROR "${path} has the characters that end its literal")
  endif()
  get_filename_component(file "${path}" NAME)
  string(MAKE_C_IDENTIFIER "${file}" name)
  string(APPEND rows "    {\"${file}\", ${name}},\n")
  # With its size: g++ would count no more than 262,144 characters.
  string(APPEND code "inline constexpr char ${name}_text[] = R\"embedded(${text})embedded\";\n")
  string(APPEND code "inline constexpr std::string_view ${name}{${name}_text, sizeof(${name}_text) - 1};\n\n")
endforeach()
get_filename_component(table "${OUT}" NAME_WE)
string(APPEND code "inline constexpr std::pair<std::string_view, std::string_view> ${table}_files[] = {\n${rows}};\n\n")
string(APPEND code "}  // namespace waybill::embedded\n\n#pragma GCC diagnostic pop\n")
file(WRITE "${OUT}" "${code}")
