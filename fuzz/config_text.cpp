#include "config_text.hpp"

#include <sys/mman.h>
#include <unistd.h>

#include <CLI/CLI.hpp>
#include <stdexcept>

#include "config/arguments.hpp"
#include "config/config_file.hpp"
#include "config/guesses.hpp"
#include "core/internal/text_file.hpp"
#include "daemon/reload.hpp"

// Nothing is reloaded here, so no text is kept for a way back.
std::string waybill::cli::read_settings(const std::string& path, std::string_view what) {
  return read_text_file(path, what);
}

// The real guess needs all verbs of the command, and only adds to a message.
std::string waybill::cli::guess_for_key(std::string_view /*key*/) { return {}; }

namespace waybill::fuzz {
namespace {

/// A file that no disk has.
class TextFile {
 public:
  explicit TextFile(std::string_view text) : fd_(::memfd_create("config", MFD_CLOEXEC)) {
    if (fd_ < 0 || ::write(fd_, text.data(), text.size()) != static_cast<ssize_t>(text.size()))
      throw std::runtime_error("can't make a file in memory");
  }
  ~TextFile() { ::close(fd_); }
  TextFile(const TextFile&) = delete;
  TextFile& operator=(const TextFile&) = delete;
  [[nodiscard]] std::string path() const { return "/proc/self/fd/" + std::to_string(fd_); }

 private:
  int fd_;
};

}  // namespace

Config read_config(std::string_view text) {
  Config config;
  CLI::App app;  // one option of each kind that the verbs have
  app.add_option("--store", config.common.store);
  app.add_flag("--drain", config.drain);
  app.add_option("--order", config.order)->check(CLI::IsMember({"none", "aggregate"}));
  cli::add_list(app, "--to", config.to, "");
  cli::add_time(app, "--since", config.since, "");
  cli::add_count(app, "--batch", config.batch, "", {1, kMostBatch});
  cli::add_duration(app, "--lease", config.lease, "", {kShortestLease});
  const std::vector<cli::VerbNames> known{{"relay", cli::option_names(app)}, {"stats", {"daily"}}};
  const TextFile file(text);
  cli::apply_config(file.path(), {"", "relay", "", nullptr}, known, app, config.common);
  return config;
}

}  // namespace waybill::fuzz
