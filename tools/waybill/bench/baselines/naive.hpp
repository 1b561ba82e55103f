#pragma once
// The baseline: a competent hand-written outbox loop with SQLite's C API, prepared statements, WAL, and waybill's
// table, page cache and sync setting. It has a unique event number, a partial index of pending events and an index of
// aggregates. Insert, claim (UPDATE … RETURNING) and settle are one transaction each, with default checkpoints.

#include <cstdint>
#include <filesystem>
#include <string>
#include <vector>

#include "baselines/sqlite_handle.hpp"
#include "loop.hpp"

namespace waybill::bench {

/// The columns that a delivery needs.
struct NaiveEvent {
  std::int64_t id{0};
  std::int64_t version{0};
  std::int64_t event_version{0};
  std::int64_t retry_count{0};
  std::int64_t max_retry_count{0};
  std::int64_t create_time{0};
  std::string event_no;
  std::string aggregate_type;
  std::string aggregate_id;
  std::string event_type;
  std::string event_source;
  std::string publish_channel;
  std::string topic;
  std::string routing_key;
  std::string event_payload;
  std::string event_headers;
  std::string trace_id;
};

class NaiveLoop final : public OutboxLoop {
 public:
  NaiveLoop(const std::filesystem::path& file, bool full_sync);
  static void create(const std::filesystem::path& file);

  void append(std::span<const NewEvent> events) override;
  std::size_t relay_batch(std::size_t limit) override;
  void finish() override {}

  /// Returns the claimed events in id order.
  [[nodiscard]] std::vector<NaiveEvent> claim(std::size_t limit);
  void settle(const std::vector<NaiveEvent>& events);

 private:
  void run(const Statement& statement);
  void insert(const NewEvent& event, std::int64_t now);

  Database database_;
  Statement begin_;
  Statement commit_;
  Statement insert_;
  Statement claim_;
  Statement settle_;
};

}  // namespace waybill::bench
