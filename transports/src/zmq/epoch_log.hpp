#pragma once
// Where the epochs of a publisher began: positions are times, and clocks are set back.

#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::transports {

/// The last epochs of all runs of a publisher, kept as a note in its store. A device without a clock of its own begins
/// each run in the past; who was away for several runs then needs events that lie below what it has. Thread-safe, but
/// begin() is for one thread at a time.
class EpochLog {
 public:
  using OpenStore = std::function<std::unique_ptr<IEventRepository>()>;

  /// `publisher` tells the publishers of one store apart.
  EpochLog(OpenStore open_store, const std::string& publisher, LogSink log);

  /// An epoch has begun; `first` is the position of its first event, nullopt when it has none yet. When the store can't
  /// be written it is kept with the next epoch.
  void begin(const std::string& epoch, const std::optional<Position>& first);
  /// From where to replay for somebody who has everything up to `after`, a position of `epoch`.
  [[nodiscard]] Position behind(const std::string& epoch, const Position& after) const;

 private:
  struct Epoch {
    std::string name;
    std::optional<Position> first;
  };
  [[nodiscard]] static std::vector<Epoch> parse(const std::string& text);
  [[nodiscard]] std::string text() const;

  OpenStore open_store_;
  std::string publisher_;
  LogSink log_;
  bool loaded_{false};
  mutable std::mutex mutex_;   ///< guards what follows
  std::vector<Epoch> epochs_;  ///< the oldest first
};

}  // namespace waybill::transports
