// Follows a table's inserts by logical replication.

#include "postgres/log/pgoutput.hpp"
#include "postgres/log/replication_slot.hpp"
#include "postgres/postgres_binary.hpp"

namespace waybill {
namespace postgres {
namespace {

using logs::ByteReader;

constexpr std::uint64_t kFirstUsersOid = 16384;
constexpr std::array<std::pair<std::uint64_t, std::string_view>, 7> kBuiltInTypes{{{16, "bool"},
                                                                                   {17, "bytea"},
                                                                                   {20, "bigint"},
                                                                                   {21, "smallint"},
                                                                                   {23, "integer"},
                                                                                   {1042, "bpchar"},
                                                                                   {1184, "timestamptz"}}};

constexpr std::string_view kReaderLock = "SELECT pg_try_advisory_lock(1463899469, hashtext(?))";
constexpr std::string_view kRelationName = R"(
SELECT pg_class.oid::bigint, nspname || '.' || relname
FROM pg_class JOIN pg_namespace ON pg_namespace.oid = relnamespace WHERE pg_class.oid = to_regclass(?))";

std::string cast_parameter(const logs::Column& column) {
  return "CAST(CAST(? AS text) AS " + column.definition + ")" + column.collation;
}

constexpr logs::LogTable::Server kTableOnServer{
    "timestamptz", cast_parameter, [](const logs::Column& column) { return dialect().may_hold_bytes(column); }};

bool take_reader_lock(Statements& statements, const std::string& slot) {
  return first_integer(statements.get(kReaderLock).add(slot)) == 1;
}

class PostgresReader final : public logs::LogReader {
 public:
  PostgresReader(PostgresOptions server, const logs::LogOptions& options, PositionKeeper keeper)
      : LogReader(std::make_unique<Connection>(server), options, kTableOnServer),
        server_(std::move(server)),
        keeper_(keeper),
        slot_(connection_->statements(), options_) {
    Statements& statements = connection_->statements();
    logs::require_no_error(slot_.requirements(table_));
    statements.driver().execute("SET idle_session_timeout = '" + std::to_string(logs::kLockIdleLimit.count()) + "s'",
                                "begin a session");
    if (!take_reader_lock(statements, slot_.name())) refuse_rival();
    for (const Query row(statements.get(kRelationName).add(table_.quoted_name())); row->next();)
      wanted_ = {row->count(0), std::string(row->text(1))};
    stream_.emplace(server_);
  }

  void start(const std::string& position) override {
    position_ = logs::LogPosition::parse(position);
    const std::vector<std::string> system = stream_->run("IDENTIFY_SYSTEM");
    end_ = parse_lsn(system.at(2));
    const std::string server = system[0] + " timeline " + system[1];
    if (!position_.server.empty() && !position_.server.starts_with(system[0] + " "))
      refuse_other_server("it is of another cluster");
    // After a failover or a restore, the log may have other transactions at the places that were read.
    const bool is_same_history = position_.server == server && parse_lsn(position_.at) <= end_;
    if (!is_same_history) position_.transaction.clear();
    position_.server = server;

    ReplicationSlot::State state = slot_.state();
    if (state.is_active) refuse_rival();
    const bool is_published = slot_.publishes(table_);
    if (position.empty()) position_.reads_existing = options_.reads_existing && (state.has_marker || !state.has_slot);
    const std::string gap = gap_in(state, is_published);
    if (!gap.empty()) begin_again(gap);
    if (state.is_invalidated) slot_.drop_slot();
    const bool is_new = !state.has_slot || state.is_invalidated;
    has_marker_ = state.has_marker || is_new || !gap.empty();
    if (has_marker_ && !state.has_marker) slot_.create_marker();
    if (!is_published) slot_.publish(table_);
    first_ = state.confirmed;
    at_ = std::max(first_, is_same_history ? parse_lsn(position_.at) : 0);
    const std::string snapshot = is_new ? create_slot() : "";
    if (position_.reads_existing) open_snapshot(snapshot);
  }

  void confirm(const std::string& position) override {
    const logs::LogPosition safe = logs::LogPosition::parse(position);
    const Lsn lsn = parse_lsn(safe.at);
    // A position from before a gap says nothing of the slot as it is now.
    if (safe.reads_existing || position_.reads_existing || safe.server != position_.server || lsn < first_) return;
    if (std::exchange(has_marker_, false)) slot_.drop_marker();
    open_stream();
    stream_->send_status(received_, lsn, false);
    // With synchronous_standby_names = '*', commits may wait for any reader whose last status confirms something.
    stream_->send_status(received_, 0, false);
  }

 private:
  /// Returns why inserts may be missing between the position and what the slot will send, or nothing.
  [[nodiscard]] std::string gap_in(const ReplicationSlot::State& state, bool is_published) const {
    const std::string slot = "slot " + slot_.name();
    const bool has_run = !position_.at.empty() || (state.made_publication && !state.has_marker);
    if (state.is_invalidated)
      return "the server gave up " + slot + " and removed its log, as past max_slot_wal_keep_size";
    if (!state.has_slot) return has_run ? slot + " is gone, as after a failover or pg_drop_replication_slot()" : "";
    if (!is_published)
      return "table '" + table_.facts().name + "' was not in its publication, as after it was made anew";
    // Without a store, a slot that is further is the work of another relay.
    if (keeper_ == PositionKeeper::caller && !position_.at.empty() && state.confirmed > parse_lsn(position_.at))
      return slot + " is ahead of the store's position, as after a restore of the store or another reader";
    return {};
  }

  /// Returns the name of a snapshot that shows just what was committed before the slot's first transaction.
  std::string create_slot() {
    try {
      const auto made = stream_->run("CREATE_REPLICATION_SLOT \"" + slot_.name() + "\" LOGICAL pgoutput " +
                                     (position_.reads_existing ? "EXPORT_SNAPSHOT" : "NOEXPORT_SNAPSHOT"));
      first_ = at_ = parse_lsn(made.at(1));
      return made.at(2);
    } catch (const ServerError& error) {
      if (!error.traits().lock_timeout) throw;
      throw StorageError(error.code(), "a new slot must wait for all open transactions, and one outlasts timeout=");
    }
  }

  /// Without a name, the snapshot is of this moment, and the stream repeats the rows since the position.
  void open_snapshot(const std::string& name) {
    auto connection = std::make_unique<Connection>(server_);
    connection->pipeline().begin("REPEATABLE READ, READ ONLY");
    if (!name.empty()) connection->pipeline().execute("SET TRANSACTION SNAPSHOT " + literal(name));
    // Without row_security, a policy that hides rows is an error instead of a loss.
    connection->pipeline().execute("SET LOCAL statement_timeout = 0; SET LOCAL row_security = off");
    const int socket = PQsocket(connection->handle());
    read_existing(std::move(connection), socket);
    stream_->run("IDENTIFY_SYSTEM");  // Any command ends the transaction that has exported the snapshot.
  }

  void open_stream() override {
    if (stream_->is_streaming()) return;
    stream_->run("START_REPLICATION SLOT \"" + slot_.name() + "\" LOGICAL " + lsn_text(at_) +
                 " (proto_version '1', publication_names " +
                 backends::enclosed(backends::enclosed(slot_.publication(), '"'), '\'') + ")");
  }

  // A status that confirms nothing still lets the server shut down, which waits for all that it has sent to arrive.
  bool advance(Duration wait) override {
    if (steady_time() - asked_at_ >= options_.settings.timeout / 8) {
      stream_->send_status(received_, 0, true);
      asked_at_ = steady_time();
    }
    const std::optional<std::string_view> bytes = stream_->next(std::min(wait, options_.settings.timeout / 4));
    if (!bytes) return false;
    ByteReader message(*bytes);
    const std::uint8_t kind = message.byte();
    const Lsn sent = message.big_endian(8);
    received_ = std::max(received_, sent);
    if (kind == 'w') {
      message.bytes(16);
      take_change(message);
    } else if (kind == 'k') {
      if (!is_in_transaction_) at_ = std::max(at_, sent);
      message.bytes(8);
      if (message.byte() != 0) stream_->send_status(received_, 0, false);
    }
    return true;
  }

  void take_change(ByteReader& message) {
    const std::uint8_t kind = message.byte();
    if (kind == 'B') {
      const Lsn commit = message.big_endian(8);
      committed_at_ = kServerEpoch + Duration{static_cast<std::int64_t>(message.big_endian(8))};
      begin_rows(lsn_text(commit), committed_at_);
      is_in_transaction_ = true;
    } else if (kind == 'C') {
      message.bytes(9);
      at_ = std::max(at_, message.big_endian(8));
      is_in_transaction_ = false;
    } else if (kind == 'R') {
      // The table may have been renamed, or replaced by another of its name.
      Relation relation = read_relation(message);
      if (relation != relation_ && (relation.oid == wanted_.oid || relation.name == wanted_.name))
        take_relation(std::move(relation));
    } else if (kind == 'I' && message.big_endian(4) == relation_.oid) {
      take_insert(message);
    } else if (kind == 'T') {
      for (message.bytes(5); !message.empty();)
        if (message.big_endian(4) == relation_.oid) note_truncation(committed_at_);
    }
  }

  void take_relation(Relation relation) {
    table_.describe();
    columns_.clear();
    for (const auto& [name, oid] : relation.columns) {
      const logs::Column* now = oid >= kFirstUsersOid ? table_.facts().column(name) : nullptr;
      std::string type = now != nullptr ? now->type : "text";
      for (const auto& [known, known_name] : kBuiltInTypes)
        if (known == oid) type = known_name;
      columns_.push_back({.name = name, .type = std::move(type), .collation = {}});
    }
    table_.bind(columns_);
    rooms_.assign(columns_.size(), {});
    relation_ = std::move(relation);
  }

  void take_insert(ByteReader& message) {
    read_new_tuple(message, values_);
    if (values_.size() != columns_.size()) logs::refuse_message("a row has other columns than its table");
    for (std::size_t at = 0; at < values_.size(); ++at)
      if (values_[at] && table_.needs(at)) values_[at] = plain_value(*values_[at], columns_[at].type, rooms_[at]);
    add_row(values_);
  }

  [[nodiscard]] bool is_in_transaction() const override { return is_in_transaction_; }

  bool note_place() override {
    position_.at = lsn_text(at_);
    return at_ >= end_;
  }

  void check() override {
    if (!slot_.publishes(table_))
      throw StorageError(ErrorCode::schema, "table '" + table_.facts().name + "' is no longer in its publication");
  }

  const PostgresOptions server_;
  const PositionKeeper keeper_;
  ReplicationSlot slot_;
  std::optional<ReplicationConnection> stream_;
  Relation wanted_;    ///< The table as it is now, without columns.
  Relation relation_;  ///< The table as the log has last described it.
  std::vector<logs::Column> columns_;
  std::vector<logs::Value> values_;
  std::vector<std::string> rooms_;
  Lsn at_{0};
  Lsn first_{0};  ///< The slot was here when this reader started.
  Lsn end_{0};    ///< The end of the log when this reader started.
  Lsn received_{0};
  Timestamp committed_at_{};
  Duration asked_at_{};
  bool is_in_transaction_{false};
  bool has_marker_{false};
};

class PostgresLog final : public logs::ServerLog<PostgresReader, PostgresOptions> {
 public:
  static constexpr const char* kKind = "postgres";
  static constexpr const char* kSummary = "inserts into an outbox table, by logical replication";
  static constexpr std::array<OptionSpec, 1> kOwnOptions{
      {{"publication", OptionType::text, "",
        "the publication, which is created if it is missing; default: as the slot"}}};

  PostgresLog(const logs::LogOptions& options, const OpenContext& context)
      : ServerLog(options, postgres_options(options.store_url, context)) {}

  [[nodiscard]] std::vector<std::string> remove() const override {
    Connection connection(login_);
    if (!take_reader_lock(connection.statements(), options_.slot)) refuse_removal();
    return ReplicationSlot(connection.statements(), options_).remove();
  }

 private:
  void examine(std::vector<Finding>& findings) const override {
    Connection connection(login_);
    ReplicationSlot slot(connection.statements(), options_);
    findings = slot.advice();
    const auto needed = slot.requirements(logs::LogTable(connection.statements(), options_.model, kTableOnServer));
    findings.insert(findings.begin(), needed.begin(), needed.end());
  }
};

}  // namespace
}  // namespace postgres

FactoryRegistry<IChangeLog>::Entry logs::postgres_log(const std::string& scheme) {
  return log_entry<postgres::PostgresLog>(scheme, postgres_option_specs());
}

}  // namespace waybill
