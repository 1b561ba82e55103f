#pragma once
// One run of a program: input in, output and status out, within a time.

#include <cstddef>
#include <string>
#include <vector>

#include "waybill/time.hpp"

namespace waybill::detail {

struct RunResult {
  int start_error{0};     ///< errno when it could not be started; the rest is then empty
  bool timed_out{false};  ///< it was killed, its process group with it
  bool ended{false};      ///< by the relay's stop or end_programs(), or not started; its status says nothing then
  int exit_status{-1};    ///< -1: ended by a signal, or with a status that nobody could learn
  int signal{0};
  std::string output_end;  ///< the end of what it wrote
};

/// What is kept of a program's output.
struct KeptOutput {
  std::size_t bytes{600};  ///< a reason has room for 1000 characters
  bool errors{true};       ///< standard error too; else that is discarded
};

/// A command's program and arguments: blanks divide them, and nothing quotes.
[[nodiscard]] std::vector<std::string> words_of(const std::string& text);

/// `variables` (NAME=VALUE), and those others of this process whose names match a glob of `inherited`.
[[nodiscard]] std::vector<std::string> environment_with(const std::vector<std::string>& variables,
                                                        const std::vector<std::string>& inherited);

/// Whether run_program() would find it now, and may run it.
[[nodiscard]] bool is_program(const std::string& name);

/// `command[0]` is looked up on this process's PATH. Thread-safe.
[[nodiscard]] RunResult run_program(const std::vector<std::string>& command, std::vector<std::string> environment,
                                    const std::string& input, Duration limit, KeptOutput kept = {});

/// Does the work of waybill::end_programs().
bool end_running_programs();

}  // namespace waybill::detail
