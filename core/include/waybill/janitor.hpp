#pragma once
// Upkeep beside those who write and deliver: see docs/retention.md.

#include <cstddef>
#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/store_care.hpp"

namespace waybill {

/// How long finished events stay, counted from their last change. Not set: for ever.
struct Retention {
  std::optional<Duration> archive_after{};
  std::optional<Duration> purge_after{};
};

struct JanitorOptions {
  Retention retention{};
  std::string owner{};                       ///< differs among the janitors of a store: unique_owner()
  Duration every{std::chrono::minutes{10}};  ///< how often the caller means to call pass()
};

struct JanitorReport {
  std::size_t archived{0};
  std::size_t purged{0};
  std::size_t days{0};                 ///< whose counts have changed
  std::size_t pages{0};                ///< given back to the disk
  std::vector<StorageError> errors{};  ///< each has ended one kind of work; the next pass tries again
};

/// Purges, archives, keeps the daily counts and gives space back, in short steps. Thread-confined.
///
/// Janitors with the same retention leave the work to the one that did it last, until that has been silent for two
/// passes. That only saves effort: two at once do no harm. A pass that finds nothing to do writes nothing.
class Janitor {
 public:
  /// Waits so long, for other writers. False: end the pass.
  using Rest = std::function<bool(Duration)>;

  /// `store` is for the janitor alone.
  Janitor(IEventRepository& store, JanitorOptions options, Rest rest);

  [[nodiscard]] JanitorReport pass();
  /// Another one may take over at once. Throws StorageError.
  void resign();

 private:
  [[nodiscard]] bool is_anothers(const std::string& turn);
  [[nodiscard]] bool hold_turn();
  [[nodiscard]] bool go_on_after(Duration took);
  void in_steps(std::size_t& total, const std::function<std::size_t(std::size_t)>& step);
  void remove(Removal removal, std::optional<Duration> age, std::size_t& total);
  void count_days(std::size_t& total);

  IEventRepository& store_;
  IStoreCare* care_;
  JanitorOptions options_;
  Rest rest_;
  std::string note_;
  std::string turn_{};  ///< what this one last wrote there
  bool ended_{false};   ///< the running pass is
  bool has_days_{true};
};

// These are the names to use in new code.
using RetentionCleaner = Janitor;
using RetentionCleanerOptions = JanitorOptions;
using RetentionCleanerReport = JanitorReport;

}  // namespace waybill
