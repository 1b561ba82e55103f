#pragma once
// The flags that select events, which `list`, `retry`, `cancel` and `replay` share.

#include <map>

#include "core/internal/wording.hpp"
#include "waybill/admin.hpp"

namespace CLI {
class App;
}

namespace waybill::cli {

class Session;

struct FilterOptions {
  std::map<std::string, std::string>
      values_by_parameter{};  ///< The keys are parameters of search_terms(). Empty means not given.
  std::vector<std::string> statuses{};
  Duration older_than{0};
  std::size_t min_retries{0};

  /// Returns whether any flag was given but --subscription and --deliveries, which say whose events are meant.
  [[nodiscard]] bool has_event_filter() const;
  /// Throws ConfigError as make_search() does.
  [[nodiscard]] Search to_search(IEventRepository& store) const;
  /// Call it when no event was found. It suggests a pattern in place of an exact value.
  void suggest_like_flag(const Session& session, const std::string& verb) const;
};

void add_filter_options(CLI::App& app, FilterOptions& options);

/// Serves as SearchSyntax::read_time.
[[nodiscard]] Timestamp read_search_time(const std::string& text, Timestamp now);

}  // namespace waybill::cli
