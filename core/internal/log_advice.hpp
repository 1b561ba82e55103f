#pragma once
// The text of an error that both a log's reader and its source report: the log already feeds another store.

#include <string>

#include "waybill/change_log.hpp"

namespace waybill::detail {

/// Returns the rest of a sentence about a log or a slot. `other.reader` is set if that relay is running.
[[nodiscard]] inline std::string feeds_another_store(const LogFeed& other) {
  const bool runs = !other.reader.empty();
  return " feeds another store, " + other.store + (other.file.empty() ? "" : " in " + other.file) +
         (runs ? ", through the relay " + other.reader : "") + ". If this store is to take its place, " +
         (runs ? "stop that relay and " : "") +
         "run `waybill consume URL --store STORE --adopt`; if both are to get the events, give this source another "
         "slot=";
}

}  // namespace waybill::detail
