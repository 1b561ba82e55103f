// `waybill manual`: the man page and the shell's completion, from the same options that --help shows.

#include <nlohmann/json.hpp>
#include <sstream>

#include "config/arguments.hpp"
#include "config/completion.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/version.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kManualExamples =
    R"(The man page is written in troff. With --json, each command and its options are one object a line.

Examples:
  waybill manual > waybill.1 && man ./waybill.1
  source <(waybill manual --completion)
  waybill manual --completion zsh > "${fpath[1]}/_waybill"
  waybill manual --completion fish > ~/.config/fish/completions/waybill.fish)";

constexpr const char* kIntroduction =
    R"(Waybill keeps events in the same database as the data they describe, written in the same transaction, and
delivers each of them at least once. Flags can also be set in the file of --config.
)";

/// Escapes what troff would take for a request.
std::string troff_escaped(std::string_view text) {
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

/// Writes paragraphs, and keeps indented lines as they are.
void write_text(std::ostream& out, const std::string& text) {
  std::istringstream lines(text);
  bool as_is = false;
  for (std::string line; std::getline(lines, line);) {
    if (const bool indented = line.starts_with("  "); indented != as_is && !line.empty()) {
      out << (indented ? ".EX\n" : ".EE\n");
      as_is = indented;
    }
    out << (line.empty() && !as_is ? ".PP" : troff_escaped(line)) << "\n";
  }
  if (as_is) out << ".EE\n";
}

void write_options(std::ostream& out, const std::vector<OptionHelp>& options) {
  for (const OptionHelp& option : options)
    out << ".TP\n.B " << troff_escaped(option.usage) << "\n" << troff_escaped(option.description) << "\n";
}

void write_man_page(std::ostream& out, const std::vector<VerbApp>& verbs) {
  out << ".TH WAYBILL 1 \"\" \"waybill " WAYBILL_VERSION "\" \"User Commands\"\n"
      << ".SH NAME\nwaybill \\- transactional outbox and event delivery\n"
      << ".SH SYNOPSIS\n.B waybill\n.I COMMAND\n[\\fIOPTIONS\\fR]\n.SH DESCRIPTION\n";
  write_text(out, kIntroduction);
  out << ".PP\n";
  write_text(out, kConventions);
  out << ".SH COMMON OPTIONS\n";
  write_options(out, describe_options(*verbs.front().app, true));
  std::string_view group;
  for (const VerbApp& one : verbs) {
    if (std::exchange(group, one.verb->group) != one.verb->group) out << ".SH COMMANDS: " << group << "\n";
    out << ".SS waybill " << one.verb->name << "\n" << troff_escaped(one.verb->summary) << ".\n";
    write_options(out, describe_options(*one.app, false));
    out << ".PP\n";
    write_text(out, one.app->get_footer());
  }
}

/// Writes one object a line for each verb, with all its options.
void write_json_manual(std::ostream& out, const std::vector<VerbApp>& verbs) {
  for (const VerbApp& one : verbs) {
    nlohmann::ordered_json verb =
        json_object({{"verb", one.verb->name}, {"group", one.verb->group}, {"help", one.verb->summary}});
    for (const bool common : {false, true})
      for (const OptionHelp& option : describe_options(*one.app, common))
        verb["options"][option.usage] = option.description;
    out << json_text(verb) << "\n";
  }
}

std::vector<OptionHelp> flags_of(const CLI::App& app, bool common) {
  std::vector<OptionHelp> flags = describe_options(app, common);
  std::erase_if(flags, [](const OptionHelp& option) { return option.name.empty(); });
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

Action define_manual(CLI::App& app, Session& session) {
  const auto shell = std::make_shared<std::string>();
  const CLI::Option* completion =
      add_choice(app, "--completion", *shell, "SHELL", "bash|zsh|fish",
                 "print this shell's completion script instead of the man page; SHELL may be left out")
          ->expected(0, 1)
          ->default_str("bash");
  app.footer(kManualExamples);
  return [shell, completion, &session] {
    std::ostringstream out;
    if (completion->count() > 0)
      write_completion(out, *shell, all_verbs());
    else
      (session.common.json ? write_json_manual : write_man_page)(out, all_verbs());
    print(out.str());
    return kDone;
  };
}

}  // namespace waybill::cli
