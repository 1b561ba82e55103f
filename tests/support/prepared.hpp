#pragma once
// What the tests of one run prepare for each other, because it would take each of them longer than its own work.

#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <string>

#include "support/temp_dir.hpp"

namespace waybill::test {

/// Returns the folder that with_servers.sh keeps for the whole run. Without that script it lasts as long as the
/// process, so nothing that an older build has prepared is ever met.
[[nodiscard]] inline std::filesystem::path prepared_folder() {
  if (const char* given = std::getenv("WAYBILL_TEST_PREPARED")) return given;
  static const TempDir own{"waybill-prepared", quick_root()};
  return own.path();
}

/// Calls `prepare` unless a test of this run has done so under that name. The caller keeps others from doing the same
/// meanwhile.
template <class Prepare>
void once_per_run(const std::string& name, Prepare&& prepare) {
  const std::filesystem::path mark = prepared_folder() / name;
  if (std::filesystem::exists(mark)) return;
  prepare();
  const std::ofstream done(mark);
}

}  // namespace waybill::test
