#pragma once
// Writes the scripts with which shells complete verbs, flags and their values.

#include <ostream>
#include <string>
#include <vector>

#include "config/help.hpp"

namespace waybill::cli {

struct VerbCompletion {
  std::string name;
  std::string summary;
  std::vector<OptionHelp> flags{};
  bool takes_files{false};
};

struct Completions {
  std::vector<VerbCompletion> verbs;
  std::vector<OptionHelp> common_flags;
};

void write_bash_completion(std::ostream& out, const Completions& all);
void write_zsh_completion(std::ostream& out, const Completions& all);
void write_fish_completion(std::ostream& out, const Completions& all);

}  // namespace waybill::cli
