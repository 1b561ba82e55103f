// `waybill manual`: the man page and the shell's completion, from the same options that --help shows.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <sstream>

#include "session.hpp"
#include "text.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kManualExamples =
    R"(The man page is in the language of troff; the completion is for bash, and for zsh after `bashcompinit`.

Examples:
  waybill manual > waybill.1 && man ./waybill.1
  source <(waybill manual --completion))";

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

constexpr const char* kCompletionBegins = R"(# Completion for waybill, as `waybill manual --completion` prints it.
_waybill() {
  local verb=${COMP_WORDS[1]} word=${COMP_WORDS[COMP_CWORD]} flag=${COMP_WORDS[COMP_CWORD - 1]} words=
  if [ "$word" = = ]; then word=; elif [ "$flag" = = ]; then flag=${COMP_WORDS[COMP_CWORD - 2]}; fi
  if [ "$COMP_CWORD" -eq 1 ]; then verb= flag=; fi
  case "$verb $flag" in
)";
constexpr const char* kCompletionEnds = R"(  esac
  COMPREPLY=($(compgen -W "$words" -- "$word"))
}
complete -o default -F _waybill waybill
)";

/// After a flag that takes a value only its values, if it has a list of them: else names of files. `verb` is the
/// beginning of the shell's pattern, with its quote.
void complete_values(std::ostream& out, const std::string& verb, const std::vector<const CLI::Option*>& options) {
  for (const CLI::Option* option : options)
    if (!option->get_positional() && takes_value(*option))
      out << "    " << verb << " --" << option->get_lnames().front() << "') words='" << values_of(*option) << "' ;;\n";
}

std::string flags_of(const std::vector<const CLI::Option*>& options) {
  std::string flags;
  for (const CLI::Option* option : options)
    if (!option->get_positional()) flags += "--" + option->get_lnames().front() + " ";
  return flags;
}

void write_completion(std::ostream& out, const std::vector<VerbApp>& verbs) {
  const auto common = options_of(*verbs.front().app, true);
  std::string names = "help";
  out << kCompletionBegins;
  complete_values(out, "*'", common);
  for (const VerbApp& one : verbs) {
    const std::string name{one.verb->name};
    const auto own = options_of(*one.app, false);
    names += " " + name;
    complete_values(out, "'" + name, own);
    out << "    '" << name << " '*) words='" << flags_of(own) << flags_of(common) << "' ;;\n";
  }
  out << "    ' ' | 'help '*) words='" << names << "' ;;\n" << kCompletionEnds;
}

}  // namespace

Action define_manual(CLI::App& app, Session&) {
  const auto completion = std::make_shared<bool>(false);
  app.add_flag("--completion", *completion, "what the shell completes flags and their values with");
  app.footer(kManualExamples);
  return [completion] {
    std::ostringstream out;
    (*completion ? write_completion : write_man_page)(out, all_verbs());
    print(out.str());
    return kDone;
  };
}

}  // namespace waybill::cli
