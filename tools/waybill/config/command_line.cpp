// Keeps this process's arguments while hiding their secrets from `ps`, and spells commands for users to paste.

#include "config/command_line.hpp"

#include <algorithm>

#include "core/internal/quoting.hpp"
#include "core/internal/redaction.hpp"
#include "session.hpp"

namespace waybill::cli {
namespace {

std::vector<std::string>& saved_arguments() {
  static std::vector<std::string> arguments;
  return arguments;
}

/// With *** a command could never work; without a password it takes that of the environment.
std::string without_password(const Url& store) {
  std::string shown = store.redacted();
  const std::string_view stars = ":***@";
  if (const std::size_t at = shown.find(stars); at != std::string::npos) shown.replace(at, stars.size(), "@");
  return shown;
}

}  // namespace

void take_arguments(std::span<char*> arguments) {
  saved_arguments().assign(arguments.begin(), arguments.end());
  for (char* argument : arguments)
    for (const std::string_view secret : hidden_parts_of_url(from_first_url(argument)))
      std::fill_n(argument + (secret.data() - argument), secret.size(), '*');
  for (std::size_t at = 0; at < arguments.size(); ++at)
    for (const std::string flag : {"--header", "--bearer-token"}) {
      const std::string& word = saved_arguments()[at];
      const std::size_t begin = word.starts_with(flag + "=") ? flag.size() + 1 : 0;
      if (begin > 0 || (at > 0 && saved_arguments()[at - 1] == flag))
        std::fill_n(arguments[at] + begin, word.size() - begin, '*');
    }
}

const std::vector<std::string>& own_arguments() { return saved_arguments(); }

bool is_among_arguments(std::string_view value) {
  return std::any_of(own_arguments().begin(), own_arguments().end(),
                     [&](const std::string& argument) { return argument.ends_with(value); });
}

std::string command_for(const Session& session, std::string_view verb) {
  std::string command = "waybill " + std::string{verb};
  if (!session.common.config.empty()) command += " --config " + shell_word(session.common.config);
  if (session.common.store.empty()) return command;
  if (!session.common.listed_as.empty()) return command + " --store " + session.common.listed_as;
  const Url store = session.store_url();
  const bool is_redacted = store.password || store.option("password_command") != nullptr;
  if (is_redacted && !is_among_arguments(session.common.store)) return command;  // the file has it
  return command + " --store " + shell_word(without_password(store));
}

std::string with_store_in_commands(std::string message, const Session& session) {
  constexpr std::string_view kPlace = "--store 'URL?";
  if (message.find(kPlace) == std::string::npos || session.common.store.empty()) return message;
  const std::string url = without_password(session.store_url());
  if (url.find('\'') != std::string::npos) return message;
  const std::string config = session.common.config.empty() ? "" : "--config " + shell_word(session.common.config) + " ";
  const std::string words = config + "--store '" + url + (url.find('?') == std::string::npos ? "?" : "&");
  for (std::size_t at = 0; (at = message.find(kPlace, at)) != std::string::npos; at += words.size())
    message.replace(at, kPlace.size(), words);
  return message;
}

}  // namespace waybill::cli
