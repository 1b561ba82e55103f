// Tells `waybill reconcile` which events have arrived at a receiver, by looking their numbers up in the receiver's
// inbox table, biz_event_inbox.

#include "waybill/backends/inbox_arrivals.hpp"

#include "common/text_lists.hpp"
#include "core/internal/wait.hpp"
#include "core/internal/wording.hpp"
#include "features/setup/surveyed.hpp"

namespace waybill::backends {
namespace {

// These texts are not in sql/, whose statements are part of every build.
constexpr std::string_view kInboxLookupInListSql =
    "SELECT event_no FROM biz_event_inbox WHERE event_no IN ({places}) AND consumer = ?";
/// For an IN list, PostgreSQL reads all rows of a consumer that its statistics do not know yet.
constexpr std::string_view kInboxLookupLateralSql = R"(SELECT wanted FROM unnest(ARRAY[{places}]::text[]) AS wanted,
    LATERAL (SELECT 1 FROM biz_event_inbox WHERE event_no = wanted AND consumer = ? LIMIT 1) AS found)";
constexpr std::string_view kInboxAnyRowSql =
    "SELECT event_no FROM biz_event_inbox WHERE consumer = ? ORDER BY event_no LIMIT 1";
constexpr std::string_view kInboxNextConsumerSql =
    "SELECT consumer FROM biz_event_inbox WHERE consumer > ? ORDER BY consumer LIMIT 1";
constexpr std::string_view kInboxOldestTimeSql =
    "SELECT /* report */ consume_time FROM biz_event_inbox WHERE consumer = ? ORDER BY consume_time LIMIT 1";

/// Two databases are in use, so an error has to say which one it is about.
template <class Work>
auto with_inbox_error_context(Work work) {
  try {
    return work();
  } catch (const StorageError& error) {
    throw StorageError(error.code(), std::string{"the inbox: "} + error.what());
  }
}

class InboxArrivals final : public IArrivals {
 public:
  InboxArrivals(const Url& url, std::string consumer) : consumer_(std::move(consumer)) {
    OpenContext context;
    context.mode = OpenMode::read_only;
    database_ = survey::connect_for_survey(url, context);
    Statements& statements = database_->statements();
    if (!statements.driver().has_table(statements, "biz_event_inbox"))
      throw ConfigError("'" + url.redacted() + "' has no table biz_event_inbox that can be read");
    if (!first_text(statements.get(kInboxAnyRowSql).add(consumer_)))
      throw ConfigError("the inbox has no row of the consumer '" + consumer_ + "'; " + consumer_name_advice());
    lookup_sql_ = render_sql(url.scheme.starts_with("postgres") ? kInboxLookupLateralSql : kInboxLookupInListSql,
                             {{"places", list_of(std::vector<std::string>(kMaxListPlaceholders, "?"))}});
  }

  std::vector<bool> contains(std::span<const std::string> numbers) override {
    std::vector<bool> found;
    in_parts(numbers, [&](std::span<const std::string> part) {
      std::vector<std::string> rows = with_inbox_error_context([&] { return event_numbers_in_inbox(part); });
      std::sort(rows.begin(), rows.end());
      for (const std::string& number : part) found.push_back(std::binary_search(rows.begin(), rows.end(), number));
    });
    return found;
  }

  // Users delete old rows with their own SQL, so nothing records a purge. But no purge has gone beyond the oldest row.
  Coverage coverage() override {
    const std::optional<Timestamp> oldest = with_inbox_error_context(
        [&] { return first_time(database_->statements().get(kInboxOldestTimeSql).add(consumer_)); });
    // In SQLite, a text or a number of seconds reads as a time in 1970.
    if (!oldest || *oldest < kEarliestSetClock)
      return {Timestamp::max(), "the inbox's consume_time does not tell whether it has deleted old rows"};
    return {oldest, "the inbox may have deleted rows before its oldest, of " + format_short(*oldest) + " UTC"};
  }

 private:
  // The list is padded by repeating its last number, so that one prepared statement serves any count.
  std::vector<std::string> event_numbers_in_inbox(std::span<const std::string> numbers) {
    Statement& rows = database_->statements().get(lookup_sql_);
    for (std::size_t at = 0; at < kMaxListPlaceholders; ++at) rows.add(numbers[std::min(at, numbers.size() - 1)]);
    return texts_of(rows.add(consumer_));
  }

  std::string consumer_name_advice() {
    constexpr std::size_t kMostNames = 50;
    std::vector<std::string> names;
    for (std::string last; names.size() < kMostNames; last = names.back()) {
      std::optional<std::string> next = first_text(database_->statements().get(kInboxNextConsumerSql).add(last));
      if (!next) break;
      names.push_back(std::move(*next));
    }
    return names.empty() ? "it is empty" : name_advice(consumer_, names);
  }

  std::string consumer_;
  std::string lookup_sql_;  ///< The statement takes kMaxListPlaceholders numbers and the consumer.
  std::unique_ptr<survey::ISurveyedDatabase> database_;
};

}  // namespace
}  // namespace waybill::backends

namespace waybill {

std::unique_ptr<IArrivals> open_inbox_arrivals(const Url& database, std::string consumer) {
  return backends::with_inbox_error_context(
      [&] { return std::make_unique<backends::InboxArrivals>(database, std::move(consumer)); });
}

}  // namespace waybill
