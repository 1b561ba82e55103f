#pragma once
// Declares the individual benchmarks ("measures") of `waybill bench`. Each runs and adds its results to the report.

#include "context.hpp"
#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {

void measure_append_1(Context& context);
void measure_append_100(Context& context);
void measure_claim_settle(Context& context);
void measure_cycle_100(Context& context);
void measure_cycle_1000(Context& context);
void measure_bytes_written(Context& context);
void measure_group_commit(Context& context);
void measure_drain(Context& context);
void measure_wakeup(Context& context);
void measure_routes(Context& context);
void measure_http(Context& context);
void measure_subscriptions(Context& context);
void measure_many_subscriptions(Context& context);

// These need a database server:
void measure_server_relays(Context& context);
void measure_server_claim(Context& context);
void measure_server_ordered(Context& context);
void measure_server_partitions(Context& context);
void measure_server_deadlocks(Context& context);
void measure_server_partition_deadlocks(Context& context);
void measure_customer_webhooks(Context& context);  // This one also needs HTTP.

// These need a SQLite store:
void measure_cycle_with_history(Context& context);
void measure_claim(Context& context);
void measure_ordered_claim(Context& context);
void measure_contention(Context& context);
void measure_relay(Context& context);
void measure_retention(Context& context);
void measure_disk_wear(Context& context);
void measure_bytes_on_wire(Context& context);
void measure_brokers(Context& context);
void measure_ingest(Context& context);  // Measuring ingest also needs HTTP.

void measure_steady_state(Context& context);  // This one runs on any SQL store, in a build with SQLite.

// These run on any SQL store, in a build with SQLite, HTTP and `serve`:
void measure_calls(Context& context);
void measure_faulty_webhook_delay(Context& context);
void measure_monitoring_cost(Context& context);

// These need ZeroMQ and a SQLite store:
void measure_zmq(Context& context);
void measure_zmq_latency(Context& context);

// Parts that several measures share:

/// Measures the restart of an ordered relay that has passed many blocked events and delivered all the others.
void measure_restart(Context& context, const std::string& name, const std::filesystem::path& file);
/// Returns the events per second of `producers` threads that append one event at a time through one Appender.
[[nodiscard]] double append_rate_with_appender(Context& context, const std::filesystem::path& file,
                                               std::size_t producers, std::size_t count);
/// Appends `count` events with a few milliseconds between them, and returns monotonic_ns() of each commit.
[[nodiscard]] std::vector<std::int64_t> append_with_pauses(Context& context, IEventRepository& store, std::size_t count,
                                                           const std::string& title);

}  // namespace waybill::bench
