#pragma once
// Keeps the checkpoints of producers (IProducer::checkpoint()) in the store while no relay uses them.
//
// The note `producers HASH` has a line for each stopped producer of one destination. A producer that starts removes its
// line, so no two share one, and none goes on from a checkpoint that a crash has left outdated. If the note is lost, a
// consumer does not learn that the last messages of those producers were dropped.

#include <algorithm>
#include <exception>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

#include "brokers/checkpoint_text.hpp"
#include "core/internal/notes.hpp"
#include "waybill/registry.hpp"
#include "waybill/transports/broker_client.hpp"

namespace waybill::brokers {

/// Takes and leaves the checkpoint of one transport. Thread-compatible. It ignores errors of the store, because events
/// can be delivered without a checkpoint.
class ProducerCheckpoints {
 public:
  ProducerCheckpoints(const Broker& broker, const Settings& settings, const OpenContext& context) {
    if (broker.producer_has_checkpoint == nullptr || !broker.producer_has_checkpoint(settings)) return;
    open_store_ = context.open_store;
    note_name_ = "producers " + fingerprint_of({broker.scheme, settings.hosts.front().text(), settings.path});
  }

  /// Removes the newest checkpoint from the store and returns it, or returns "".
  [[nodiscard]] std::string take() const {
    std::string taken;
    const bool is_removed = edit([&](std::string& lines) {
      std::string_view rest = lines;
      taken = cut_word(rest, '\n');
      lines = std::string{rest};
    });
    return is_removed ? taken : "";
  }

  void leave(const std::string& checkpoint) const noexcept {
    if (checkpoint.empty()) return;
    (void)edit([&](std::string& lines) {
      if (std::ranges::count(lines, '\n') < kMaxCheckpoints) lines.insert(0, checkpoint + '\n');
    });
  }

 private:
  static constexpr int kMaxCheckpoints = 64;

  template <class Change>
  [[nodiscard]] bool edit(const Change& change) const noexcept try {
    if (!open_store_) return false;
    Note<std::string>{note_name_}.edit(*open_store_(), change);
    return true;
  } catch (const std::exception&) {
    return false;
  }

  std::function<std::unique_ptr<IEventRepository>()> open_store_;
  std::string note_name_;
};

}  // namespace waybill::brokers
