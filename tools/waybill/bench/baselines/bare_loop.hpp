#pragma once
// The baseline of the benchmark `steady`. It inserts, marks and deletes events in Waybill's own table, with its
// indexes, using as little SQL as possible. That shows the rate which the database itself allows.

#include "samples.hpp"
#include "server.hpp"

namespace waybill::bench {

/// Inserts `events` rows, reads them and marks them as delivered, while a second connection deletes as many of the
/// oldest rows. It takes no locks, keeps no order, counts nothing, and never rests. Returns the events per second.
/// Throws std::runtime_error.
[[nodiscard]] double run_plain_sql_baseline(const DatabaseServer& server, const DatabaseServer::File& file,
                                            EventGenerator& samples, std::uint64_t events);

}  // namespace waybill::bench
