#pragma once
// Temporary files without a name. They are gone once they are closed, and child processes do not inherit them.

#include <cstdio>
#include <string>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail {

/// Returns $TMPDIR, or /tmp if that is unset or empty.
[[nodiscard]] std::string temporary_folder();

/// Opens a new file there for reading and writing, which the caller closes. Returns -1 and sets errno if it can't.
[[nodiscard]] int open_temporary_file();
/// Does the same for a stream, and returns nullptr if it can't.
[[nodiscard]] std::FILE* open_temporary_stream();

}  // namespace waybill::detail
