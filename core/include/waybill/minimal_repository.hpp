#pragma once
// A base class for a custom store that supports delivery only. See docs/reference/extending.md.

#include <map>
#include <string>

#include "waybill/event_repository.hpp"

namespace waybill {

/// Leaves IDeliveryStore and find() to the derived class, which is enough for a Relay. Searches, counts and an
/// operator's commands throw StorageError `invalid`. Notes last as long as the object. Thread-compatible.
class MinimalRepository : public IEventRepository {
 public:
  std::vector<Event> query(const EventFilter& /*filter*/, const Page& /*page*/) override { refuse("query"); }
  Stats stats(const StatsRequest& /*request*/) override { refuse("stats"); }
  std::vector<DailyCount> daily_stats(const DailyStatsRequest& /*request*/) override { refuse("daily_stats"); }
  Backlog backlog() override { refuse("backlog"); }
  std::vector<ChannelBacklog> backlog_by_channel() override { refuse("backlog_by_channel"); }
  std::vector<Attempt> attempts(std::int64_t /*event_id*/) override { return {}; }
  PublishedPage published(const PublishedRequest& /*request*/) override { refuse("published"); }
  std::vector<Finding> diagnose() override { return {}; }
  std::optional<std::string> note(std::string_view name) override {
    const auto found = notes_.find(name);
    return found == notes_.end() ? std::nullopt : std::optional(found->second);
  }
  void set_note(std::string_view name, std::string_view value) override { notes_[std::string(name)] = value; }

  std::size_t requeue(const EventFilter& /*filter*/, std::size_t /*limit*/) override { refuse("requeue"); }
  std::size_t cancel(const EventFilter& /*filter*/, std::string_view /*reason*/, std::size_t /*limit*/) override {
    refuse("cancel");
  }
  std::size_t archive(Timestamp /*before*/, std::size_t /*limit*/) override { refuse("archive"); }
  std::size_t purge(Timestamp /*before*/, std::size_t /*limit*/) override { refuse("purge"); }
  RollupResult rollup(std::size_t /*limit*/) override { refuse("rollup"); }

 private:
  [[noreturn]] static void refuse(const std::string& what) {
    throw StorageError(ErrorCode::invalid, "this store only delivers, and has no " + what + "()");
  }

  std::map<std::string, std::string, std::less<>> notes_;
};

}  // namespace waybill
