// Shows a progress line in the terminal while `waybill relay --drain` runs.

#include "relay/drain_progress.hpp"

#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <utility>

#include "core/internal/wording.hpp"

namespace waybill::cli {
namespace {

constexpr Duration kRedrawEvery = std::chrono::seconds{1};

void clear_progress() noexcept { std::fputs("\r\x1b[K", stderr); }

}  // namespace

// Progress is shown only for a single store without sources, and only if standard error is a terminal that the line
// would not share with JSON, debug output or the events of a `stdout:` route.
bool DrainProgress::can_be_shown(const Session& session, const ServiceOptions& options) {
  const CommonOptions& common = session.common;
  const ServedStore& store = options.stores.front();
  const auto prints = [](const RouteOptions& route) { return route.url.starts_with("stdout:"); };
  return store.name.empty() && store.sources.empty() && ::isatty(STDERR_FILENO) == 1 && !common.quiet && !common.json &&
         common.log_format != "json" && !options.debug &&
         (::isatty(STDOUT_FILENO) != 1 || std::none_of(store.routes.begin(), store.routes.end(), prints));
}

LogSink DrainProgress::log_that_clears_progress(LogSink log) {
  return [sink = std::move(log)](LogLevel level, std::string_view line) {
    clear_progress();
    sink(level, line);
  };
}

DrainProgress::DrainProgress(const RelayService& service, const Session& store) {
  const auto task = [this, &service, &store](bool /*woken*/) {
    show(service.status().total, store);
    return kRedrawEvery;
  };
  redraw_task_.start(task, kRedrawEvery);
}

DrainProgress::~DrainProgress() {
  redraw_task_.end();
  clear_progress();
}

void DrainProgress::show(const StepResult& total, const Session& store) noexcept {
  const std::uint64_t done = total.delivered + total.dead;
  try {
    // Counting the backlog is expensive, so it is done rarely. In between, the events left are the total minus `done`.
    backlog_count_task_.want();
    backlog_count_task_.run_if_due([&] {
      if (!connection_) connection_ = store.open(OpenMode::read_only);
      expected_total_ = done + connection_->backlog().depth();
    });
  } catch (const StorageError&) {
    expected_total_.reset();  // The relay's workers log the error.
  }
  const auto took = std::chrono::ceil<Duration>(std::chrono::steady_clock::now() - started_at_);
  std::string line =
      "delivered " + std::to_string(total.delivered) + ", failed " + std::to_string(total.retried + total.rejected);
  if (expected_total_) line += ", left " + std::to_string(*expected_total_ - std::min(*expected_total_, done));
  const double rate = static_cast<double>(total.delivered) / std::chrono::duration<double>(took).count();
  std::fprintf(stderr, "\r%s (%s, %.0f/s)\x1b[K\r", line.c_str(), format_age(took).c_str(), rate);
}

}  // namespace waybill::cli
