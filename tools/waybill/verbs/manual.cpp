// `waybill manual`: the man page and the shell's completion, from the same options that --help shows.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <sstream>

#include "config/completion.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kManualExamples =
    R"(The man page is in the language of troff.

Examples:
  waybill manual > waybill.1 && man ./waybill.1
  source <(waybill manual --completion)
  waybill manual --completion zsh > "${fpath[1]}/_waybill"
  waybill manual --completion fish > ~/.config/fish/completions/waybill.fish)";

constexpr const char* kIntroduction =
    R"(Waybill keeps events in the same database as the data they tell of, written in the same transaction, and delivers
each of them at least once. All that flags say can also stand in the file of --config.
)";

/// Nothing in it is a request of troff's.
std::string troff(std::string_view text) {
  std::string out;
  if (text.starts_with('.') || text.starts_with('\'')) out = "\\&";
  for (const char character : text) {
    if (character == '\\')
      out += "\\e";
    else if (character == '-')
      out += "\\-";
    else
      out += character;
  }
  return out;
}

/// Paragraphs, and indented lines as they are.
void write_text(std::ostream& out, const std::string& text) {
  std::istringstream lines(text);
  bool as_is = false;
  for (std::string line; std::getline(lines, line);) {
    if (const bool indented = line.starts_with("  "); indented != as_is && !line.empty()) {
      out << (indented ? ".EX\n" : ".EE\n");
      as_is = indented;
    }
    out << (line.empty() && !as_is ? ".PP" : troff(line)) << "\n";
  }
  if (as_is) out << ".EE\n";
}

std::vector<const CLI::Option*> options_of(const CLI::App& app, bool common) {
  std::vector<const CLI::Option*> options = app.get_options();
  std::erase_if(options, [&](const CLI::Option* one) { return (one->get_group() == kCommonGroup) != common; });
  return options;
}

bool takes_value(const CLI::Option& option) { return option.get_items_expected_max() != 0; }

void write_options(std::ostream& out, const std::vector<const CLI::Option*>& options) {
  for (const CLI::Option* option : options) {
    const std::string names = option->get_positional() ? option->get_name(true) : option->get_name(false, true);
    out << ".TP\n.B " << troff(names);
    if (takes_value(*option) && !option->get_positional()) out << " " << troff(option->get_type_name());
    out << "\n" << troff(option->get_description());
    if (!option->get_default_str().empty()) out << " (default: " << troff(option->get_default_str()) << ")";
    out << "\n";
  }
}

void write_man_page(std::ostream& out, const std::vector<VerbApp>& verbs) {
  out << ".TH WAYBILL 1 \"\" \"waybill " WAYBILL_VERSION "\" \"User Commands\"\n"
      << ".SH NAME\nwaybill \\- transactional outbox and event delivery\n"
      << ".SH SYNOPSIS\n.B waybill\n.I VERB\n[\\fIOPTIONS\\fR]\n.SH DESCRIPTION\n";
  write_text(out, kIntroduction);
  out << ".PP\n";
  write_text(out, kConventions);
  out << ".SH COMMON OPTIONS\n";
  write_options(out, options_of(*verbs.front().app, true));
  out << ".SH VERBS\n";
  for (const VerbApp& one : verbs) {
    out << ".SS waybill " << one.verb->name << "\n" << troff(one.verb->summary) << ".\n";
    write_options(out, options_of(*one.app, false));
    out << ".PP\n";
    write_text(out, one.app->get_footer());
  }
}

/// Of `LEVEL:{info,off}`: "info off".
std::string values_of(const CLI::Option& option) {
  const std::string type = option.get_type_name();
  const std::size_t begin = type.find(":{");
  if (begin == std::string::npos || !type.ends_with('}')) return {};
  std::string values = type.substr(begin + 2, type.size() - begin - 3);
  std::replace(values.begin(), values.end(), ',', ' ');
  return values;
}

std::vector<CompletedFlag> flags_of(const CLI::App& app, bool common) {
  std::vector<CompletedFlag> flags;
  for (const CLI::Option* option : options_of(app, common)) {
    if (option->get_positional()) continue;
    const std::string type = takes_value(*option) ? option->get_type_name() : "";
    flags.push_back(
        {option->get_lnames().front(), option->get_description(), type.substr(0, type.find(':')), values_of(*option),
         option->get_items_expected_max() > 1 || option->get_multi_option_policy() == CLI::MultiOptionPolicy::TakeAll});
  }
  return flags;
}

void write_completion(std::ostream& out, const std::string& shell, const std::vector<VerbApp>& verbs) {
  Completions all{{}, flags_of(*verbs.front().app, true)};
  for (const VerbApp& one : verbs)
    all.verbs.push_back({std::string{one.verb->name}, std::string{one.verb->summary}, flags_of(*one.app, false),
                         one.app->get_option_no_throw("FILE") != nullptr});
  if (shell == "zsh")
    write_zsh_completion(out, all);
  else if (shell == "fish")
    write_fish_completion(out, all);
  else
    write_bash_completion(out, all);
}

}  // namespace

Action define_manual(CLI::App& app, Session&) {
  const auto shell = std::make_shared<std::string>();
  const CLI::Option* completion =
      app.add_option("--completion", *shell, "what that shell completes verbs, flags and values with")
          ->type_name("SHELL")
          ->expected(0, 1)
          ->default_str("bash")
          ->check(CLI::IsMember({"bash", "zsh", "fish"}));
  app.footer(kManualExamples);
  return [shell, completion] {
    std::ostringstream out;
    if (completion->count() > 0)
      write_completion(out, *shell, all_verbs());
    else
      write_man_page(out, all_verbs());
    print(out.str());
    return kDone;
  };
}

}  // namespace waybill::cli
