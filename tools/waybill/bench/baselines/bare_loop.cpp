// A baseline for `waybill bench`. It inserts events into Waybill's own table, marks them as delivered and deletes them
// with plain SQL and no relay, to show the rate that the database itself allows.

#include "baselines/bare_loop.hpp"

#include <future>
#include <stdexcept>

#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {
namespace {

/// By default a relay marks this many rows as delivered at a time, and maintenance deletes as many.
constexpr std::uint64_t kRowsPerStep = 1000;

/// The samples have nothing that would need escaping.
std::string insert_sql_for(std::span<const NewEvent> events) {
  std::string sql =
      "INSERT INTO biz_outbox_event (event_no, aggregate_type, aggregate_id, event_type, event_source, "
      "publish_channel, topic, event_payload) VALUES ";
  for (const NewEvent& event : events) {
    sql += sql.back() == ' ' ? "(" : ",(";
    for (const std::string& text :
         {event.event_no, event.aggregate_type, event.aggregate_id, event.event_type, event.event_source,
          event.publish_channel, event.topic.value_or(""), event.event_payload})
      sql.append("'").append(text).append("',");
    sql.back() = ')';
  }
  return sql;
}

/// Reads the columns of the next kRowsPerStep rows after the id `last`, and advances `last` to the final one. The id
/// must be the first column. Returns a WHERE clause that selects the same rows.
std::string read_next_rows(const DatabaseServer::SqlRunner& sql, const std::string& columns, std::string& last) {
  const std::string behind = " WHERE id > " + last;
  const auto rows = sql("SELECT " + columns + " FROM biz_outbox_event" + behind + " ORDER BY id LIMIT " +
                        std::to_string(kRowsPerStep));
  if (rows.size() != kRowsPerStep) throw std::runtime_error("the bare loop has run out of rows");
  last = rows.back().front();
  return behind + " AND id <= " + last;
}

}  // namespace

/// Returns the events per second. One connection inserts rows, reads them as a relay would, and marks them as succeeded
/// (status 2). Meanwhile a second one deletes as many of the table's oldest rows.
double run_plain_sql_baseline(const DatabaseServer& server, const DatabaseServer::File& file, EventGenerator& samples,
                              std::uint64_t events) {
  const std::uint64_t steps = events / kRowsPerStep;
  const DatabaseServer::SqlRunner writer = server.connect(file);
  const DatabaseServer::SqlRunner deleter = server.connect(file);
  std::string marked = writer("SELECT MAX(id) FROM biz_outbox_event").front().front();
  const auto begun = std::chrono::steady_clock::now();
  std::future<void> deleting = std::async(std::launch::async, [&] {
    std::string deleted = "0";
    for (std::uint64_t step = 0; step < steps && !interrupted(); ++step)
      deleter("DELETE FROM biz_outbox_event" + read_next_rows(deleter, "id", deleted));
  });
  for (std::uint64_t step = 0; step < steps; ++step) {
    check_interrupt();
    for (std::uint64_t done = 0; done < kRowsPerStep; done += kClaimBatchSize)
      writer(insert_sql_for(samples.next_events(kClaimBatchSize)));
    writer(
        "UPDATE biz_outbox_event SET publish_status = 2, published_time = CURRENT_TIMESTAMP(6), update_time = "
        "CURRENT_TIMESTAMP(6), version = version + 1" +
        read_next_rows(writer, "*", marked));
  }
  deleting.get();
  return static_cast<double>(steps * kRowsPerStep) / seconds_since(begun);
}

}  // namespace waybill::bench
