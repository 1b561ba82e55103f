#pragma once

#include <memory>
#include <stdexcept>
#include <string>
#include <waybill/waybill.hpp>

struct GatewayOptions {
  std::string file;    ///< The SQLite file keeps readings while the uplink is down.
  std::string local;   ///< The URL on which programs of this machine subscribe.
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

  void record(const std::string& sensor, double value) {
    auto reading = waybill::new_event({"SENSOR", sensor}, "MEASURED", R"({"value":)" + std::to_string(value) + "}");
    reading.topic = "readings/" + sensor;
    if (connection_->append({&reading, 1}).front().status != waybill::AppendStatus::inserted)
      throw std::runtime_error("the store has refused a reading of " + sensor);
  }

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
