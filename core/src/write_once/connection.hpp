#pragma once
// A connection that hands out new events without claiming them. All else is left to the store's own claim: retries,
// delayed events, rows that need repair, and whatever stands behind very many events that can't be taken. An event
// that fails or takes long is claimed then, and settled as any other.

#include "relay/running.hpp"
#include "waybill/forwarding_repository.hpp"
#include "write_once/shared.hpp"

namespace waybill::write_once {

class Connection final : public ForwardingRepository {
 public:
  Connection(std::unique_ptr<IEventRepository> store, WriteOnce mode)
      : ForwardingRepository(std::move(store)), mode_(std::move(mode)) {}

  ClaimResult claim(const ClaimRequest& request) override;
  ExchangeResult exchange(std::span<const Settlement> settlements, const ClaimRequest& request) override;
  std::vector<SettleStatus> settle(std::span<const Settlement> settlements) override;
  std::vector<SettleStatus> extend(std::span<const Token> tokens, Duration lease) override;
  bool write_deferred() override;
  PublishedPage published(const PublishedRequest& request) override;
  [[nodiscard]] const WriteOnce* write_once() const override { return &mode_; }

 private:
  /// The settlements of one call, by what has to be done for them. The numbers are their places in the call.
  struct Sorted {
    std::vector<std::pair<Completion, std::size_t>> delivered{};  ///< They are in the order of their positions.
    std::vector<std::size_t> unclaimed{};  ///< Their rows must be claimed, so that they can be settled as usual.
    std::vector<std::size_t> usual{};
    std::vector<std::int64_t> never_begun{};  ///< The ids of noted flights that turn out to have been waiting.
  };

  [[nodiscard]] std::unique_lock<std::mutex> lock() const { return std::unique_lock(shared_->mutex); }
  void leave_routes_that_are_down();
  [[nodiscard]] Flight* flight_of(const Token& token) const;
  [[nodiscard]] bool is_any_chosen(std::span<const Settlement> settlements) const;
  [[nodiscard]] bool may_claim_as_usual(const ClaimRequest& request) const;
  [[nodiscard]] bool must_claim(Timestamp time) const;
  std::optional<ExchangeResult> exchange_as_usual(std::span<const Settlement> settlements, ClaimRequest request);
  ClaimResult claim_in_share(ClaimRequest request);
  ClaimResult claim_timed(ClaimRequest request);
  ClaimResult choose(const ClaimRequest& request, Partitions listed, bool& has_looked);
  void claim_chosen(const ClaimRequest& request, ClaimResult& result);
  ClaimResult claim_listed(std::vector<std::int64_t> ids, const std::string& owner);
  void remember_claimed(const ClaimRequest& request, const ClaimResult& result, Timestamp time);

  void claim_flights(Duration least_age);
  void mark_unclaimed(std::span<const std::int64_t> ids);
  void note_cancelled_under_way();
  void give_way();

  Sorted sort(std::span<const Settlement> settlements);
  void write_delivered(std::span<const Settlement> settlements, const Sorted& sorted);
  bool write_some_records();
  [[nodiscard]] bool may_run_ahead(std::size_t events, Timestamp time) const;
  std::vector<SettleStatus> settle_as_usual(std::span<const Settlement> settlements, const Sorted& sorted);
  void claim_failed(std::span<const Settlement> settlements, Sorted& sorted);
  void log_changed(std::size_t events) const;
  /// Ends the settlement's flight, unless its row is locked. Call it with the lock.
  void answer(const Settlement& settlement, SettleStatus status);

  /// The relay measures kLongestWait with its stopwatch, and the store's clock may be a little behind that.
  static constexpr Duration kLongFlight = kLongestWait - std::chrono::milliseconds{200};
  /// At 32 bytes each, they keep a relay's memory within tens of megabytes.
  static constexpr std::size_t kMostUnwritten = 500'000;

  const WriteOnce mode_;
  WriteOnce::Shared* const shared_{&mode_.shared()};
  IWriteOnceTable& table_{*inner_->write_once_table()};
  Underway& underway_{shared_->underway};
  const std::size_t most_unwritten_{
      shared_->options.most_unwritten.value_or(inner_->store_traits().file.empty() ? kMostUnwritten : 0)};
  /// What became of settlements, by event id, until a call of settle() has returned it. A call that fails is repeated.
  std::unordered_map<std::int64_t, SettleStatus> answers_;
  std::optional<Timestamp> crowded_at_;
  std::optional<Timestamp> timed_at_;
  bool took_timed_{false};  ///< The last claim took timed events, so new ones have the next turn.
  std::uint64_t takeovers_{0};
  std::uint64_t full_scan_{0};
};

}  // namespace waybill::write_once
