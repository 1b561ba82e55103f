#pragma once
// What shells complete verbs, flags and their values with.

#include <ostream>
#include <string>
#include <vector>

namespace waybill::cli {

struct CompletedFlag {
  std::string name;  ///< without dashes
  std::string help;
  std::string type;    ///< `FILE`; empty: it takes no value
  std::string values;  ///< between blanks; empty: any
  bool repeats{false};
};

struct CompletedVerb {
  std::string name;
  std::string summary;
  std::vector<CompletedFlag> flags{};
  bool takes_files{false};
};

struct Completions {
  std::vector<CompletedVerb> verbs;
  std::vector<CompletedFlag> common;
};

void write_bash_completion(std::ostream& out, const Completions& all);
void write_zsh_completion(std::ostream& out, const Completions& all);
void write_fish_completion(std::ostream& out, const Completions& all);

}  // namespace waybill::cli
