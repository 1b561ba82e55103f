#pragma once
// Where the messages of a source go: into the store as events, or to the output through the store's inbox.

#include <functional>
#include <span>
#include <string>
#include <vector>

#include "input/message_reader.hpp"
#include "waybill/consuming_store.hpp"
#include "waybill/event_repository.hpp"
#include "waybill/telemetry.hpp"

namespace waybill::cli {

/// Thread-confined.
class MessageSink {
 public:
  /// Is asked when a call of the store has failed in a way that waiting may mend. True: it has waited, so try again.
  using Patience = std::function<bool(const StorageError&)>;

  struct Setup {
    IEventRepository& store;
    IConsumingStore& consuming;
    const input::MessageReader& reader;
    std::string source;
    std::string inbox;  ///< empty: events are stored
    Patience patience;
    LogSink log;
  };

  struct Counts {
    std::size_t taken{0};
    std::size_t repeated{0};
    std::size_t dead{0};
  };

  explicit MessageSink(Setup setup);

  /// Returns when each message is an event or kept as dead. After an exception, kept() tells how far it came.
  void take(std::span<const brokers::Message> messages);
  /// How many of the last take()'s messages, from the first on, are safe.
  [[nodiscard]] std::size_t kept() const noexcept { return kept_; }
  /// For a message that is kept as dead under `number`. Returns why it still gives no event; empty: it is taken.
  [[nodiscard]] std::string take_again(const brokers::Message& message, const std::string& number);

  /// Repeats a call of the store for as long as Patience says so.
  void insist(const std::function<void()>& call, bool waits_for_room = true) const;
  [[nodiscard]] const Counts& counts() const noexcept { return counts_; }
  /// The size of payload and headers of the last event that found no room; 0: there was none.
  [[nodiscard]] std::size_t refused_bytes() const noexcept { return refused_bytes_; }

 private:
  using Write = std::function<void(std::size_t first, std::size_t count)>;

  void begin(std::span<const brokers::Message> messages);
  void read(const brokers::Message& message, std::string spare_number);
  void pass_events();
  void append(std::size_t first, std::size_t count);
  [[nodiscard]] bool came_by_another_address(std::size_t at);
  void print_new_events();
  void keep_dead(std::size_t end);
  void in_parts(std::span<const NewEvent> events, std::size_t first, std::size_t count, const Write& write);

  Setup setup_;
  Counts counts_;
  std::string run_;  ///< random: with a count, it names a message that has no position
  std::uint64_t unnamed_{0};
  std::size_t refused_bytes_{0};
  // Of the batch in hand:
  std::span<const brokers::Message> messages_;
  std::vector<std::string> spare_numbers_;  ///< by message
  std::vector<std::string> refusals_;       ///< by message
  std::vector<NewEvent> events_;
  std::vector<std::size_t> message_of_;  ///< by event
  std::vector<bool> addressed_;          ///< by event
  std::size_t kept_{0};
};

}  // namespace waybill::cli
