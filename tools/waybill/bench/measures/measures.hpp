#pragma once
// Declares the individual benchmarks ("measures") of `waybill bench`. Each runs and adds its results to the report.

#include "context.hpp"
#include "interrupt.hpp"
#include "process.hpp"

namespace waybill::bench {

void measure_cycle_100(Context& context);
void measure_http(Context& context);

void measure_customer_webhooks(Context& context);  // This one needs a database server and HTTP.

// These need a SQLite store:
void measure_disk_wear(Context& context);
void measure_bytes_on_wire(Context& context);
void measure_brokers(Context& context);

void measure_steady_state(Context& context);  // This one runs on any SQL store, in a build with SQLite.

// These run on any SQL store, in a build with SQLite, HTTP and `serve`:
void measure_calls(Context& context);
void measure_faulty_webhook_delay(Context& context);

// These need ZeroMQ and a SQLite store:
void measure_zmq(Context& context);
void measure_zmq_latency(Context& context);

}  // namespace waybill::bench
