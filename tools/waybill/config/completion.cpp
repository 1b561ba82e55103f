// Generates the completion scripts for bash, zsh and fish from the verbs' options.

#include "config/completion.hpp"

#include <string_view>

#include "core/internal/quoting.hpp"

namespace waybill::cli {
namespace {

/// The script is one `case` on "VERB FLAG", where FLAG is the word before the cursor. write_bash_completion() puts the
/// branches between these two parts. Bash splits `--flag=value` into three words, hence the tests for `=`.
constexpr const char* kBashPrologue = R"(# Completion for waybill, as `waybill manual --completion` prints it.
_waybill() {
  local verb=${COMP_WORDS[1]} word=${COMP_WORDS[COMP_CWORD]} flag=${COMP_WORDS[COMP_CWORD - 1]} words=
  if [ "$word" = = ]; then word=; elif [ "$flag" = = ]; then flag=${COMP_WORDS[COMP_CWORD - 2]}; fi
  if [ "$COMP_CWORD" -eq 1 ]; then verb= flag=; fi
  case "$verb $flag" in
)";
constexpr const char* kBashEpilogue = R"(  esac
  COMPREPLY=($(compgen -W "$words" -- "$word"))
}
complete -o default -F _waybill waybill
)";

constexpr const char* kZshPrologue = R"(#compdef waybill
# Completion for waybill, as `waybill manual --completion=zsh` prints it.
_waybill() {
  local -a verbs flags
)";
// If zsh has autoloaded the file from $fpath, the file runs as the completion function and must complete at once. If it
// was sourced, it only registers the function.
constexpr const char* kZshEpilogue = R"(  esac
  if (( CURRENT == 2 )) || [[ $words[2] == help ]]; then
    _describe verb verbs
    return
  fi
  shift words
  (( CURRENT-- ))
  _arguments -S : $flags
}
if [[ $funcstack[1] == _waybill && $zsh_eval_context[-1] != file ]]; then
  _waybill "$@"
else
  compdef _waybill waybill
fi
)";

constexpr const char* kFishPrologue = R"(# Completion for waybill, as `waybill manual --completion=fish` prints it.
function __waybill_verb
    set -l words (commandline -opc)
    contains -- "$words[2]" $argv
end
complete -c waybill -f
complete -c waybill -n '__waybill_verb ""' -a help -d 'describes a command'
)";

std::string backslash_escaped(std::string_view text, std::string_view special) {
  std::string escaped;
  for (const char character : text) {
    if (character == '\\' || special.find(character) != std::string_view::npos) escaped += '\\';
    escaped += character;
  }
  return escaped;
}

std::string choice_words(const OptionHelp& flag) { return CLI::detail::find_and_replace(flag.choices, "|", " "); }

bool takes_file_path(const OptionHelp& flag) {
  return flag.value_placeholder == "FILE" || flag.value_placeholder == "PATH" || flag.value_placeholder == "PROGRAM" ||
         flag.value_placeholder.starts_with("DIR");
}

/// Writes a `case` branch for each flag that takes a value. Bash then offers the flag's choices, or else file names.
/// `verb` is the start of the branch's pattern with its opening quote: `'relay` for one verb, or `*'` for any.
void write_bash_values(std::ostream& out, const std::string& verb, const std::vector<OptionHelp>& flags) {
  for (const OptionHelp& flag : flags)
    if (!flag.value_placeholder.empty())
      out << "    " << verb << " --" << flag.name << "') words='" << choice_words(flag) << "' ;;\n";
}

std::string bash_flags(const std::vector<OptionHelp>& flags) {
  std::string words;
  for (const OptionHelp& flag : flags) words += "--" + flag.name + " ";
  return words;
}

/// Writes a specification for zsh's _arguments for each flag, such as `--order=[help]:ORDER:(none aggregate)`. A
/// leading `*` lets the flag be repeated.
void write_zsh_flags(std::ostream& out, const std::vector<OptionHelp>& flags) {
  for (const OptionHelp& flag : flags) {
    std::string spec = (flag.is_repeatable ? "*--" : "--") + flag.name + (flag.value_placeholder.empty() ? "[" : "=[") +
                       backslash_escaped(flag.description, "[]") + "]";
    const std::string others = takes_file_path(flag) ? "_files" : " ";
    if (!flag.value_placeholder.empty())
      spec += ":" + backslash_escaped(flag.value_placeholder, ":") + ":" +
              (flag.choices.empty() ? others : "(" + choice_words(flag) + ")");
    std::erase(spec, '`');  // shell_word() would spend a subshell on it
    out << "      " << shell_word(spec) << "\n";
  }
}

std::string fish_quoted(std::string_view text) { return "'" + backslash_escaped(text, "'") + "'"; }

void write_fish_flags(std::ostream& out, const std::string& condition, const std::vector<OptionHelp>& flags) {
  for (const OptionHelp& flag : flags) {
    out << "complete -c waybill -n " << fish_quoted(condition) << " -l " << flag.name << " -d "
        << fish_quoted(flag.description);
    if (!flag.value_placeholder.empty()) out << (takes_file_path(flag) ? " -rF" : " -x");
    if (!flag.choices.empty()) out << " -a " << fish_quoted(choice_words(flag));
    out << "\n";
  }
}

}  // namespace

void write_bash_completion(std::ostream& out, const Completions& all) {
  std::string names = "help";
  out << kBashPrologue;
  write_bash_values(out, "*'", all.common_flags);
  for (const VerbCompletion& verb : all.verbs) {
    names += " " + verb.name;
    write_bash_values(out, "'" + verb.name, verb.flags);
    out << "    '" << verb.name << " '*) words='" << bash_flags(verb.flags) << bash_flags(all.common_flags) << "' ;;\n";
  }
  out << "    ' ' | 'help '*) words='" << names << "' ;;\n" << kBashEpilogue;
}

void write_zsh_completion(std::ostream& out, const Completions& all) {
  out << kZshPrologue << "  verbs=(\n      'help:describes a command'\n";
  for (const VerbCompletion& verb : all.verbs) out << "      " << shell_word(verb.name + ":" + verb.summary) << "\n";
  out << "  )\n  flags=(\n";
  write_zsh_flags(out, all.common_flags);
  out << "  )\n  case $words[2] in\n";
  for (const VerbCompletion& verb : all.verbs) {
    out << "    " << verb.name << ") flags+=(\n";
    write_zsh_flags(out, verb.flags);
    // An empty list: beside a bare message zsh would show a flag, but not insert it.
    out << "      '*:argument:" << (verb.takes_files ? "_files" : "()") << "') ;;\n";
  }
  out << kZshEpilogue;
}

void write_fish_completion(std::ostream& out, const Completions& all) {
  const std::string wants_verb = R"(__waybill_verb "" help)";
  out << kFishPrologue;
  write_fish_flags(out, "not " + wants_verb, all.common_flags);
  for (const VerbCompletion& verb : all.verbs) {
    const std::string has_verb = "__waybill_verb " + verb.name;
    out << "complete -c waybill -n " << fish_quoted(wants_verb) << " -a " << verb.name << " -d "
        << fish_quoted(verb.summary) << "\n";
    if (verb.takes_files) out << "complete -c waybill -n " << fish_quoted(has_verb) << " -F\n";
    write_fish_flags(out, has_verb, verb.flags);
  }
}

}  // namespace waybill::cli
