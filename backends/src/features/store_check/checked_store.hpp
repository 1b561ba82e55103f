#pragma once
// One of the two stores that check_store() compares, the commands that are played on it, and their answers.

#include <array>
#include <map>
#include <string>
#include <vector>

#include "waybill/store_contract.hpp"

namespace waybill::testing::check {

/// What a store has answered, without its ids: those may differ between stores, as long as their order is the same.
struct Answer {
  std::string text{};
  std::vector<Event> events{};
  std::string error{};  ///< The message of an exception. It is shown, but not compared.
};

/// Returns in plain words how the second answer differs from that of the in-memory store, or "".
[[nodiscard]] std::string difference_between(const Answer& reference, const Answer& checked);
[[nodiscard]] Answer answer_with(std::vector<Event> events, const std::string& more_text = {});
/// Shows a time by its distance from the start of the history, as in `+1m30s`.
[[nodiscard]] std::string time_text(std::optional<Timestamp> time);

inline constexpr std::array<std::string_view, 2> kNoteNames{"first note", "second note"};

/// A new store with its clock and two connections. Thread-confined.
class CheckedStore {
 public:
  explicit CheckedStore(const MakeStore& make) : store_(make(clock)) { reconnect(); }

  void reconnect();
  [[nodiscard]] IEventRepository& connection(std::size_t number) { return *connections_.at(number); }
  /// Commands name events by their numbers. For a number that was never stored, this returns an id that no event has.
  [[nodiscard]] std::int64_t id_of(const std::string& event_no) const;
  [[nodiscard]] std::string number_of(std::int64_t id) const;
  /// Remembers the id of an appended event, and returns the result in words, with anything that is wrong about the id.
  [[nodiscard]] std::string learn(const NewEvent& event, const AppendResult& result);
  void remember_tokens(const std::vector<Event>& claimed);
  /// Returns the token of the event's last claim, or of one before it. Without such a claim, it was never valid.
  [[nodiscard]] Token token_for(const std::string& event_no, std::size_t claims_back);
  /// Returns all events and notes.
  [[nodiscard]] Answer contents(std::size_t connection_number);

  const std::shared_ptr<ManualClock> clock{std::make_shared<ManualClock>()};

 private:
  Store store_;
  std::array<std::unique_ptr<IEventRepository>, 2> connections_;
  std::map<std::string, std::int64_t> ids_;
  std::map<std::int64_t, std::string> numbers_;
  std::map<std::string, std::vector<Token>> tokens_;
};

/// One event of a batch. For a settlement or an extension, only the number of `event` is set.
struct BatchItem {
  std::string text;
  NewEvent event{};
  Settlement settlement{};     ///< Its token is filled in when the command is played.
  std::size_t claims_back{0};  ///< See CheckedStore::token_for().
  bool has_wrong_owner{false};
};

/// A command holds all its values, so it can be played on any store, also after earlier commands were left out.
struct StoreCommand {
  using Run = std::function<Answer(CheckedStore&, IEventRepository&, std::span<const BatchItem>)>;

  std::string text;
  Run run;
  std::vector<BatchItem> batch{};
  bool uses_connection{true};
  std::size_t connection{0};

  /// An exception becomes the answer.
  [[nodiscard]] Answer play(CheckedStore& store) const;
};

[[nodiscard]] Store reference_store(std::shared_ptr<const IClock> clock);
[[nodiscard]] std::vector<StoreCommand> random_history(std::uint64_t seed, std::size_t number);

}  // namespace waybill::testing::check
