// `waybill retry` and `waybill cancel`: what an operator does by hand, by number or filter.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "config/arguments.hpp"
#include "config/filter.hpp"
#include "manual_change.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kRetryExamples =
    R"(Failed events, dead or not, go back to pending: due now, with a fresh budget. With a filter and without numbers
every failed event that matches.

Exit status: 1 when one of the numbers is not there or not failed.

Examples:
  waybill retry --store sqlite:events.db ORDER-4711-PAID
  waybill retry --store sqlite:events.db --status dead --topic 'order.paid' --dry-run
  waybill retry --store sqlite:events.db --reason-like 'HTTP 5??'
  waybill retry --store sqlite:events.db --all)";

constexpr const char* kCancelExamples =
    R"(Pending and failed events are given up for good: nothing leaves the state cancelled. Events in progress are
not touched.

Exit status: 1 when one of the numbers is not there or can't be cancelled.

Examples:
  waybill cancel --store sqlite:events.db ORDER-4711-PAID --reason 'order was deleted'
  waybill cancel --store sqlite:events.db --status dead --older-than 30d --dry-run
  waybill cancel --store sqlite:events.db --type ORDER_PAID --aggregate ORDER/4711)";

struct ManualOptions {
  FilterOptions filter;
  std::vector<std::string> numbers;
  std::size_t batch{500};
  std::string reason{kReasonByHand};
  bool all{false};
  bool dry_run{false};
};

/// The two verbs differ in this.
struct Manual {
  Command command;
  const char* verb;
  const char* done;
};

constexpr Manual kRetry{Command::requeue, "retry", "requeued"};
constexpr Manual kCancel{Command::cancel, "cancel", "cancelled"};

class ManualJob {
 public:
  ManualJob(const Manual& manual, const ManualOptions& options, const Session& session)
      : manual_(manual),
        options_(options),
        session_(session),
        repository_(session.open(options.dry_run ? OpenMode::read_only : OpenMode::read_write)),
        change_(*repository_, {manual.command, options.reason, options.dry_run, options.batch}) {}

  int run();

 private:
  void by_number(const std::string& number);
  void by_filter();
  [[nodiscard]] std::size_t upper_bound();
  void show_progress(std::size_t changed) const;

  const Manual& manual_;
  const ManualOptions& options_;
  const Session& session_;
  const std::unique_ptr<IEventRepository> repository_;
  ManualChange change_;
  std::size_t changed_{0};
  std::size_t failed_{0};
};

void require_choice(const ManualOptions& options) {
  if (!options.numbers.empty() && (options.filter.any() || options.all))
    throw ConfigError("say either event numbers or a filter, not both");
  if (options.numbers.empty() && !options.filter.any() && !options.all)
    throw ConfigError("which events? Say event numbers or a filter such as --status dead; --all for every one");
}

void ManualJob::by_number(const std::string& number) {
  const std::string why = change_.one(number, options_.filter.subscription);
  ++(why.empty() ? changed_ : failed_);
  if (!why.empty()) session_.complain(manual_.verb, shown_number(number) + ": " + why);
}

/// What can match at most. A relay may fail a requeued event again at once, and "repeat until none is left" would then
/// never end.
std::size_t ManualJob::upper_bound() {
  const Stats stats = repository_->stats({});
  std::size_t bound = 0;
  for (const Status status : kAllStatuses)
    if (change_.from().contains(status)) bound += static_cast<std::size_t>(stats.of(status));
  return bound;
}

void ManualJob::by_filter() {
  const Search search = options_.filter.search(*repository_);
  const std::size_t limit = options_.dry_run || !search.subscription.empty() ? SIZE_MAX : upper_bound();
  changed_ = change_.matching(search, limit, [this](std::size_t changed) { show_progress(changed); });
  if (const std::string advice = options_.filter.advice(); changed_ == 0 && !advice.empty() && !session_.common.json)
    session_.tell(manual_.verb + (": " + advice));
}

void ManualJob::show_progress(std::size_t changed) const {
  if (::isatty(STDERR_FILENO) == 1 && !session_.common.quiet)
    std::fprintf(stderr, "\r%s: %zu %s\x1b[K\r", manual_.verb, changed, manual_.done);
}

int ManualJob::run() {
  if (options_.numbers.empty())
    by_filter();
  else if (!options_.filter.subscription.empty())
    (void)options_.filter.search(*repository_);  // refuses a name that is not known
  for (const std::string& number : options_.numbers) by_number(number);
  change_.finish();
  if (session_.common.json) {
    print_line(
        nlohmann::ordered_json{{manual_.done, changed_}, {"failed", failed_}, {"dry_run", options_.dry_run}}.dump());
  } else {
    print_line(counted(changed_, "event") + (options_.dry_run ? " would be " : " ") + manual_.done +
               (options_.filter.subscription.empty() ? "" : " for " + options_.filter.subscription));
  }
  return failed_ > 0 ? kFailed : kDone;
}

Action define(CLI::App& app, Session& session, const Manual& manual, const char* examples) {
  const auto options = std::make_shared<ManualOptions>();
  add_operands(app, "EVENT_NO", options->numbers, "numbers of events");
  add_filter_options(app, options->filter);
  app.add_flag("--all", options->all, "every event, when no number or filter is given");
  app.add_flag("--dry-run", options->dry_run, "only say how many");
  add_count(app, "--batch", options->batch, "events changed in one transaction", {1, 10000});
  if (manual.command == Command::cancel)
    app.add_option("--reason", options->reason, "kept with the event; not with --subscription")
        ->type_name("TEXT")
        ->capture_default_str();
  app.footer(examples);
  return [options, &session, &manual] {
    require_choice(*options);
    return ManualJob{manual, *options, session}.run();
  };
}

}  // namespace

Action define_retry(CLI::App& app, Session& session) { return define(app, session, kRetry, kRetryExamples); }

Action define_cancel(CLI::App& app, Session& session) { return define(app, session, kCancel, kCancelExamples); }

}  // namespace waybill::cli
