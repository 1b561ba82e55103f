// The verb `waybill put`, which reads events from a file or a pipe and appends them to the store in batches.
//
// An EventReader turns the input into items, each of which is an event or the reason why a record is refused. PutJob
// reports the refused ones, and collects the events in a batch that flush() appends in one call. For each event the
// store answers: inserted, duplicate (it has the same event already), cancelled (it has, and will not send it) or
// conflict (it has another event with that number). An event that is not stored blocks the later ones of its aggregate
// (ordered_append.hpp).
//
// What has been read from a pipe is nowhere else, so the batch is also written when the pipe rests, and a signal takes
// effect only after that.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <chrono>
#include <cstdio>
#include <functional>
#include <nlohmann/json.hpp>
#include <optional>
#include <system_error>
#include <utility>

#include "config/arguments.hpp"
#include "core/internal/ordered_append.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "transports/internal/encoding.hpp"
#include "transports/internal/input_file.hpp"
#include "transports/internal/read_ahead.hpp"
#include "verb.hpp"
#include "verbs/deferred_stop.hpp"
#include "waybill/limits.hpp"
#include "waybill/origin.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kPutExamples = R"(Input: JSON objects (one a line, pretty or in arrays), or CSV or TSV
with a header; UTF-8 or UTF-16; plain or gzip. The file type is detected, and so is --format unless you give it:
  --format events       keys are the columns of biz_outbox_event; event_no, aggregate_type, aggregate_id, event_type
                        and event_payload are required
  --format cloudevents  CloudEvents 1.0, structured; a subject "TYPE/ID" names the aggregate. An event whose id is
                        taken by another sender is stored under a different event number

A bad line is reported as "line N: reason". If a dead event holds up its aggregate in this store, the later events of
that line's aggregate are refused too, and `put` stops at a line whose aggregate it can't tell. An event that is there
already with the same content is a duplicate, so the corrected input may be put again. Nothing is stored from a file
that is refused as a whole, because it is truncated or can be read in two ways (see --backslash).

Lines from a pipe that stays open are stored as they come. At SIGINT, SIGTERM or SIGHUP, those that are in the pipe are
stored first.

Exit status: 0 every event is in the store; 1 `put` failed, and prints the line from which to resume; 2 wrong usage;
3 the input or some lines were refused or in conflict with what is stored.

Examples:
  waybill put --store sqlite:events.db events.ndjson
  waybill put --store sqlite:events.db --encoding windows-1252 --stop-on-error export.csv
  producer | waybill put --store sqlite:events.db --format cloudevents
  waybill put --store 'sqlite:events.db?max_payload=4MiB' --batch 500 events.ndjson)";

/// Events of one transaction are held in memory together: no more than this, whatever --batch says.
constexpr std::size_t kMaxBatchBytes = 8U << 20;
/// So much of a file is parsed while the events before it are written.
constexpr std::size_t kReadAheadBytes = 512U << 10;
constexpr auto kProgressInterval = std::chrono::milliseconds{200};

struct PutOptions {
  std::string file{"-"};
  std::string format{"auto"};
  std::string encoding;
  std::string backslash_mode{"auto"};
  bool decode_payload{false};
  bool stop_on_error{false};
  bool skip_errors{false};
  std::size_t batch_size{100};
};

struct PutCounts {
  std::uint64_t inserted{0};
  std::uint64_t duplicates{0};
  std::uint64_t cancelled{0};
  std::uint64_t conflicts{0};
  std::uint64_t refused{0};
};

using waybill::detail::Blocking;

Blocking blocking_of(const PutOptions& options, IEventRepository& store) {
  if (options.stop_on_error && options.skip_errors)
    throw ConfigError("--stop-on-error and --skip-errors can't be used together");
  if (options.stop_on_error) return Blocking::all;
  const bool blocks = !options.skip_errors && detail::dead_event_blocks(read_rules(store), store.store_traits());
  return blocks ? Blocking::aggregate : Blocking::none;
}

/// Reads the input of one run and appends it in batches.
class PutJob {
 public:
  PutJob(const PutOptions& options, const Session& session, Observer& observer, std::optional<DeferredStop>& stop)
      : options_(options),
        session_(session),
        repository_(observer.trace_store(session.open_receiving())),
        input_(options.file) {
    if (input_.is_pipe()) input_.watch(stop.emplace().descriptor(), [this] { flush(); });
  }

  int run();

 private:
  [[nodiscard]] input::ReadOptions read_options() const;
  void read_all();
  void process_input_item(input::Item& item);
  void report_refusal(const input::Place& place, const std::string& reason);
  void report_blocked_event(const NewEvent& event, const input::Place& place);
  void warn(const std::string& warning);
  void flush();
  void record_answer(std::size_t index, const AppendAnswer& answer);
  void record_append_result(std::size_t index, const AppendResult& result);
  void show_progress(std::uint64_t line);
  void clear_progress();
  [[nodiscard]] int report_store_failure(const StorageError& error);
  [[nodiscard]] int report_refused_input(const input::FormError& error);
  [[nodiscard]] int report_signal();
  [[nodiscard]] std::string summary() const;
  void print_json() const;

  const PutOptions& options_;
  const Session& session_;
  std::unique_ptr<IEventRepository> repository_;
  Limits limits_{repository_->store_traits().limits};
  input::InputFile input_;
  std::unique_ptr<input::EventReader> reader_;
  std::uint64_t entries_read_{0};
  waybill::detail::CheckedBatch batch_;
  std::vector<input::Place> batch_places_;  ///< where each event of the batch came from
  std::size_t answered_{0};                 ///< The store has answered for so many events of the batch.
  Blocking blocking_{blocking_of(options_, *repository_)};
  waybill::detail::RefusedEvents refused_{blocking_};
  std::optional<input::Place> stopped_at_;  ///< where the run has ended early
  std::size_t batch_bytes_{0};
  PutCounts counts_;
  bool shows_progress_{::isatty(STDERR_FILENO) == 1 && !session_.common.quiet};
  bool progress_shown_{false};
  std::chrono::steady_clock::time_point next_progress_at_{};
};

input::ReadOptions PutJob::read_options() const {
  input::ReadOptions options;
  if (options_.format == "events") options.format = input::Format::events;
  if (options_.format == "cloudevents") options.format = input::Format::cloudevents;
  options.encoding = options_.encoding;
  options.backslash = input::backslash_named(options_.backslash_mode);
  options.decode_payload = options_.decode_payload;
  options.keeps_proof = true;
  // \uXXXX takes six bytes for one: a line may be that much longer than what it says.
  options.max_record = 6 * (limits_.max_payload_bytes + limits_.max_headers_bytes) + (64U << 10);
  return options;
}

/// Reports an event that is not stored, and that `refused_` has already.
void PutJob::report_refusal(const input::Place& place, const std::string& reason) {
  clear_progress();
  std::fprintf(stderr, "%s: %s\n", to_string(place).c_str(), printable_line(reason).c_str());
  if (refused_.blocks_all() && !stopped_at_) stopped_at_ = place;
}

void PutJob::report_blocked_event(const NewEvent& event, const input::Place& place) {
  if (stopped_at_) return;
  ++counts_.refused;
  report_refusal(place, "event " + event.event_no + " " + waybill::detail::BlockedEvent{}.what());
}

void PutJob::warn(const std::string& warning) {
  clear_progress();
  session_.tell("warning: " + warning);
}

void PutJob::process_input_item(input::Item& item) {
  ++entries_read_;
  for (const std::string& warning : item.warnings) warn(warning + " (first in " + to_string(item.place) + ")");
  const NewEvent& event = item.checked ? item.checked->get() : item.event;
  if (!item.refusal.empty()) {
    // The earlier events are written first, because this one must not block them.
    if (blocking_ != Blocking::none && !refused_.blocks(event)) flush();
    if (stopped_at_) return;
    ++counts_.refused;
    refused_.add(event);
    return report_refusal(item.place, item.refusal);
  }
  if (refused_.blocks(event)) return report_blocked_event(event, item.place);
  batch_bytes_ += item.bytes;
  batch_.add(std::move(item.checked).value());
  batch_places_.push_back(item.place);
  if (batch_places_.size() >= options_.batch_size || batch_bytes_ >= kMaxBatchBytes) flush();
}

void PutJob::read_all() {
  reader_ = input_.events(read_options());
  const bool reads_ahead = !reader_->is_live() && !repository_->store_traits().spares_flash;  // A device spares memory.
  // The function prepares each item, possibly on the reading thread. It leaves either a refusal, or in `checked` an
  // event that is valid within the store's limits.
  input::ReadAhead items(*reader_, reads_ahead ? kReadAheadBytes : 0, [this](input::Item& item) {
    if (item.is_cloudevent) mark_received(item.event, "");
    if (!item.refusal.empty()) return;
    try {
      if (!item.checked)
        item.checked.emplace(std::move(item.event), limits_);
      else if (auto violation = item.checked->violation(limits_))
        item.refusal = std::move(violation->message);
    } catch (const InvalidEvent& error) {
      item.refusal = error.what();
    }
  });
  while (!stopped_at_) {
    input::Item* item = items.next();
    if (item == nullptr || stopped_at_) break;
    process_input_item(*item);
    show_progress(item->place.line);
  }
  flush();
}

void PutJob::record_append_result(std::size_t index, const AppendResult& result) {
  const NewEvent& event = batch_.events()[index];
  const input::Place& place = batch_places_[index];
  switch (result.status) {
    case AppendStatus::inserted:
      ++counts_.inserted;
      if (const auto number = renumbered_as(result)) {
        clear_progress();
        session_.tell("event " + event.event_no + " of line " + std::to_string(place.line) + " is stored as " +
                      *number + ": another sender has its number");
      }
      break;
    case AppendStatus::cancelled:
      ++counts_.cancelled;
      clear_progress();
      session_.tell("event " + event.event_no + " of line " + std::to_string(place.line) +
                    " was cancelled, and will not be sent; to send it, give it another number");
      break;
    case AppendStatus::duplicate:
      ++counts_.duplicates;
      break;
    case AppendStatus::conflict:
      ++counts_.conflicts;
      report_refusal(place,
                     "event " + event.event_no + " conflicts with the stored one: " + result.difference + " differs");
      break;
  }
}

void PutJob::record_answer(std::size_t index, const AppendAnswer& answer) {
  answered_ = index + 1;
  if (const auto* result = std::get_if<AppendResult>(&answer)) return record_append_result(index, *result);
  try {
    std::rethrow_exception(std::get<std::exception_ptr>(answer));
  } catch (const waybill::detail::BlockedEvent&) {
    report_blocked_event(batch_.events()[index], batch_places_[index]);
  } catch (const InvalidEvent& error) {  // The store has a limit that it does not declare.
    ++counts_.refused;
    report_refusal(batch_places_[index], error.what());
  } catch (const StorageError&) {
    answered_ = index;
    throw;
  }
}

void PutJob::flush() {
  if (batch_.events().empty()) return;
  // While this guard lives, the store does not validate the batch's events a second time.
  const waybill::detail::CheckedBatch::Proof proof(batch_);
  waybill::detail::append_in_order(*repository_, {batch_.events(), blocking_, [this](std::size_t) { return &refused_; },
                                                  std::bind_front(&PutJob::record_answer, this)});
  batch_.clear();
  batch_places_.clear();
  answered_ = 0;
  batch_bytes_ = 0;
}

void PutJob::show_progress(std::uint64_t line) {
  if (!shows_progress_) return;
  const auto now = std::chrono::steady_clock::now();
  if (now < next_progress_at_) return;
  next_progress_at_ = now + kProgressInterval;
  progress_shown_ = true;
  std::fprintf(stderr, "\rput: %llu lines read, %llu inserted", static_cast<unsigned long long>(line),
               static_cast<unsigned long long>(counts_.inserted));
}

void PutJob::clear_progress() {
  if (!progress_shown_) return;
  std::fputs("\r\x1b[K", stderr);
  progress_shown_ = false;
}

std::string PutJob::summary() const {
  return "put: " + std::to_string(counts_.inserted) + " inserted, " + std::to_string(counts_.duplicates) +
         " duplicates, " + std::to_string(counts_.conflicts) + " conflicts, " + std::to_string(counts_.refused) +
         " refused" + (counts_.cancelled > 0 ? ", " + std::to_string(counts_.cancelled) + " cancelled earlier" : "");
}

void PutJob::print_json() const {
  if (!session_.common.json) return;
  print_line(object_text({{"inserted", counts_.inserted},
                          {"duplicates", counts_.duplicates},
                          {"cancelled", counts_.cancelled, counts_.cancelled > 0},
                          {"conflicts", counts_.conflicts},
                          {"refused", counts_.refused},
                          {"complete", !stopped_at_},
                          {"resume_line", stopped_at_ ? stopped_at_->line : 0, stopped_at_.has_value()}}));
}

/// Says where to resume after the store has failed: at the first event of the batch that is not known to be written.
int PutJob::report_store_failure(const StorageError& error) {
  clear_progress();
  stopped_at_ = batch_places_.at(answered_);
  print_json();
  const std::string line = std::to_string(stopped_at_->line);
  const std::string advice = reader_->is_lines()
                                 ? "go on from line " + line + ", as with: tail -n +" + line + " FILE | waybill put ..."
                                 : "put the same input again: what is stored counts as duplicate";
  session_.complain("put", error.what());
  std::fprintf(stderr, "%s; %s\n", summary().c_str(), advice.c_str());
  if (error.code() == ErrorCode::outcome_unknown)
    std::fputs("whether the last batch was written is not known; putting it again does no harm\n", stderr);
  return kFailed;
}

int PutJob::report_refused_input(const input::FormError& error) {
  clear_progress();
  ++counts_.refused;
  stopped_at_ = input::Place{1};
  print_json();
  const char* const outcome = entries_read_ == 0   ? "nothing is stored: "
                              : reader_->is_live() ? "only the rows before this one are stored: "
                                                   : "the file has changed meanwhile: ";
  session_.complain("put", outcome + std::string{error.what()});
  return kNotAccepted;
}

int PutJob::report_signal() {
  clear_progress();
  stopped_at_ = input::Place{1};
  print_json();
  if (reader_)
    session_.tell(summary() + "; stopped by a signal");
  else
    session_.complain("put", "nothing is stored: a signal came before the end of the input");
  return kFailed;
}

int PutJob::run() {
  try {
    try {
      read_all();
    } catch (const StorageError&) {
      throw;
    } catch (...) {  // However the input ends, what was read is kept.
      flush();
      throw;
    }
  } catch (const StorageError& error) {
    if (batch_places_.empty()) throw;
    return report_store_failure(error);
  } catch (const input::FormError& error) {
    return report_refused_input(error);
  } catch (const input::InputStopped&) {
    return report_signal();
  } catch (const std::system_error&) {
    clear_progress();
    session_.tell(summary());
    throw;
  }
  clear_progress();
  session_.tell(summary() +
                (stopped_at_ ? "; stopped at " + to_string(*stopped_at_) + ": mend it and put the input again" : ""));
  print_json();
  return counts_.conflicts + counts_.refused > 0 ? kNotAccepted : kDone;
}

}  // namespace

Action define_put(CLI::App& app, Session& session) {
  const auto options = std::make_shared<PutOptions>();
  app.add_option("FILE", options->file, "JSON, NDJSON, CSV or TSV file; - is standard input")->capture_default_str();
  add_choice(app, "--format", options->format, "FORMAT", "auto|events|cloudevents",
             "whether the input's field names are the outbox's columns or CloudEvents attributes");
  app.add_option("--encoding", options->encoding, "the encoding of a file that is not UTF-8 and has no byte-order mark")
      ->type_name("NAME")
      ->check([](const std::string& name) -> std::string {
        return input::is_encoding(name) ? "" : "this encoding is not known; iconv -l lists the names";
      });
  add_choice(app, "--backslash", options->backslash_mode, "MEANING", "auto|escape|text",
             "what a backslash is in TSV: auto, escape (as mysql and jq write it) or text (an ordinary character)");
  app.add_flag("--decode-payload", options->decode_payload,
               "a payload that is a string with JSON in it becomes that JSON");
  app.add_flag("--stop-on-error", options->stop_on_error,
               "stop at the first line that is invalid, or whose event number is stored with other content");
  app.add_flag("--skip-errors", options->skip_errors,
               "store the events behind such a line, even if they then come before its corrected event");
  add_count(app, "--batch", options->batch_size, "events in one transaction", {1, 10000});
  session.add_otlp_option(app);
  app.footer(kPutExamples);
  return [options, &session] {
    std::optional<DeferredStop> stop;  // It outlives the store's connection and the export of traces.
    const std::unique_ptr<Observer> observer = session.observer();
    const auto exporting = observer->start_exporting({});
    return PutJob{*options, session, *observer, stop}.run();
  };
}

}  // namespace waybill::cli
