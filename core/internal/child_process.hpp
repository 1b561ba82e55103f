#pragma once
// Runs a child process with a time limit: writes its standard input, and collects its output and exit status.

#include <cstddef>
#include <string>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::detail {

struct RunResult {
  int start_error{0};     ///< The errno if the program could not be started. The rest is then empty.
  bool timed_out{false};  ///< The program and its process group were killed at the time limit.
  bool ended{false};      ///< The relay's stop or end_programs() ended or prevented the run. Ignore the status.
  int exit_status{-1};    ///< It is -1 if a signal ended the program, or if the status is unknown.
  int signal{0};
  std::string output_end;  ///< The last bytes that the program wrote.
};

/// What is kept of a program's output.
struct KeptOutput {
  std::size_t bytes{600};  ///< The default fits into a failure reason, which holds 1000 characters.
  bool errors{true};       ///< If true, standard error is kept too. Otherwise it is discarded.
};

/// Splits a command into its program and arguments at blanks. There is no quoting.
[[nodiscard]] std::vector<std::string> words_of(const std::string& text);

/// Builds a child's environment from `variables` (NAME=VALUE), and from those other variables of this process whose
/// names match a glob of `inherited`. Unless `with_secrets` is set, the glob `*` leaves out Waybill's own secrets:
/// those in its settings WAYBILL_* and OTEL_*, and the variables of withhold_from_programs().
[[nodiscard]] std::vector<std::string> environment_with(const std::vector<std::string>& variables,
                                                        const std::vector<std::string>& inherited, bool with_secrets);

/// Records that Waybill takes a secret from this variable. Thread-safe.
void withhold_from_programs(const std::string& variable);

/// Returns whether run_program() would find the program now, and has permission to run it.
[[nodiscard]] bool is_program(const std::string& name);

/// Runs the command and waits for its end. `command[0]` is looked up on this process's PATH. Thread-safe.
[[nodiscard]] RunResult run_program(const std::vector<std::string>& command, std::vector<std::string> environment,
                                    const std::string& input, Duration limit, KeptOutput kept = {});

/// Does the work of waybill::end_programs().
bool end_running_programs();

}  // namespace waybill::detail
