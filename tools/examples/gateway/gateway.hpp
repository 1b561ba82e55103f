#pragma once

#include <memory>
#include <string>
#include <waybill/typed.hpp>
#include <waybill/waybill.hpp>

struct Reading {
  std::string sensor;
  double value{0};
};
WAYBILL_EVENT_WITH_TOPIC(Reading, "MEASURED", "readings", sensor, value)

struct GatewayOptions {
  std::string file;    ///< The SQLite file keeps readings while the uplink is down.
  std::string local;   ///< The zmq+ack URL for programs of this machine. Readings wait for the `required` ones.
  std::string uplink;  ///< The URL of the centre.
};

/// Gives each reading both to local subscribers and to the uplink. Neither waits for the other. Thread-confined.
class Gateway {
 public:
  explicit Gateway(const GatewayOptions& options)
      : store_(waybill::init_store("sqlite:" + options.file + "?preset=device&max_bytes=64MiB&on_full=drop_oldest")),
        connection_(store_.connect()),
        relay_(relay_options(store_, options), waybill::builtin_connectors()) {
    relay_.start();
  }

  void record(const Reading& reading) { waybill::append_event(connection_, {"SENSOR", reading.sensor}, reading); }

 private:
  static waybill::ServiceOptions relay_options(const waybill::Store& store, const GatewayOptions& options) {
    // An event takes only one route. A subscription gets it as well, and keeps track of its own progress.
    const waybill::Subscription local{.name = "local", .to = options.local, .configured = true};
    return {.stores = {{.store = store, .routes = {{.url = options.uplink}}, .subscriptions = {{local, {}}}}},
            .log = waybill::warn_on_stderr};
  }

  waybill::Store store_;
  std::unique_ptr<waybill::IEventRepository> connection_;
  waybill::RelayService relay_;
};
