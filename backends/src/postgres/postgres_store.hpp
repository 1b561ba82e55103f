#pragma once
// The store for PostgreSQL. Most of it is shared with MySQL, in sql/remote/. This file declares the rest, including the
// operations that replace those of sql/remote/remote_operations.hpp.

#include "postgres/postgres_connection.hpp"
#include "sql/remote/remote_operations.hpp"
#include "sql/times/store_times.hpp"

namespace waybill::postgres {

class Store final : public remote::Store {
 public:
  using Options = PostgresOptions;

  /// The state of the fast path that claims in one round trip (postgres_claim.cpp).
  struct DirectClaimState {
    unsigned claims_left_to_skip{0};  ///< How many more claims skip the fast path.
    unsigned last_skip_count{0};      ///< The value that `claims_left_to_skip` got after the last try.
    /// The time of the newest claim. If a claim's reply is lost, its events are those that were leased later.
    Timestamp last_claim_time{};
    /// ClaimRequest::full_scan of the last claim. Another value asks for a scan from the start of the indexes.
    std::uint64_t last_full_scan_number{0};
  };

  explicit Store(const PostgresOptions& options);

  [[nodiscard]] const PostgresOptions& options() const noexcept { return options_; }
  [[nodiscard]] Connection& connection() { return static_cast<Connection&>(remote::Store::connection()); }
  [[nodiscard]] DirectClaimState& direct_claims() noexcept { return direct_claims_; }

  void reset_claim_cursors() override;
  std::vector<Event> read_indexed(Statements& view, const EventFilter& filter, const Page& page,
                                  std::string_view columns) override;
  std::string_view missing_replay_index_ddl() override;
  void build_replay_index() override;

 private:
  std::unique_ptr<remote::Connection> connect() override;
  void migrate() override;
  bool apply_rules() override;
  void check_access(std::string_view doing) override;
  void set_scans_from_index_start(bool does) override {
    does ? connection().scan_floors().suspend() : connection().scan_floors().apply();
  }

  PostgresOptions options_;
  DirectClaimState direct_claims_;
  std::chrono::steady_clock::time_point next_row_security_check_{};
};

[[nodiscard]] ClaimResult claim_events(Store& store, const ClaimRequest& request);
[[nodiscard]] ExchangeResult exchange_events(Store& store, std::span<const Settlement> settlements,
                                             const ClaimRequest& request);
[[nodiscard]] NewEvents list_new_events(Store& store, const NewEventsRequest& request);
/// Returns what the database lacks of the tables, indexes and functions that this table relies on.
[[nodiscard]] std::vector<backends::MissingPart> missing_parts(backends::Table& table);
void create_subscription_tables(Store& store);
[[nodiscard]] std::unique_ptr<backends::StoreTimeFormat> times_of(Store& store, OpenMode mode);
[[nodiscard]] std::vector<Finding> findings_of(Store& store);
/// Adds a warning for each sequence of Waybill's tables that will give ids which are taken, or lower than older ones.
void add_sequence_findings(Statements& statements, std::vector<Finding>& findings);

}  // namespace waybill::postgres
