// Prints a relay's summary when it ends, and chooses its exit status.

#include "relay/relay_report.hpp"

#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "config/command_line.hpp"
#include "core/internal/source_notes.hpp"
#include "output/json_text.hpp"
#include "output/text.hpp"
#include "verb.hpp"

namespace waybill::cli {
namespace {

nlohmann::ordered_json summary_json(const StoreReport& report) {
  const RunSummary& summary = report.summary;
  const StepResult& total = summary.total;
  return json_object({{"claimed", total.claimed},
                      {"delivered", total.delivered},
                      {"failed", total.retried + total.rejected},
                      {"released", total.released},
                      {"dead", total.dead},
                      {"expired", total.expired, total.expired > 0},
                      {"fenced", total.fenced},
                      {"recovered", total.recovered},
                      {"left", report.left},
                      {"destination_down", summary.breaker_open},
                      {"finished", summary.finished},
                      {"store_error", summary.store_error}});
}

std::string summary_line(const StoreReport& report, const char* who_is_away) {
  const StepResult& total = report.summary.total;
  return "delivered " + std::to_string(total.delivered) + ", failed " + std::to_string(total.retried + total.rejected) +
         ", dead " + std::to_string(total.dead) +
         (total.expired > 0 ? ", expired " + std::to_string(total.expired) : "") + ", left " +
         (report.left ? std::to_string(*report.left) : "unknown: " + std::string{who_is_away} + " is away");
}

void print_summary_json(const ServiceReport& report, std::span<const Session> stores) {
  nlohmann::ordered_json object = summary_json(report);
  for (std::size_t at = 0; at < stores.size(); ++at)
    if (const std::string& name = stores[at].common.served_as; !name.empty())
      object["stores"][name] = summary_json(report.stores[at]);
  std::fprintf(stderr, "%s\n", json_text(object).c_str());
}

void print_source_summaries(const Session& session, const std::vector<SourceStatus>& sources) {
  for (const SourceStatus& one : sources)
    session.tell((sources.size() > 1 ? one.name + ": " : "") + "consumed " + counted(one.taken, "event") +
                 ", dropped as seen before " + std::to_string(one.repeated) + ", kept as dead " +
                 std::to_string(one.dead) +
                 (one.lost + one.uncounted_losses == 0 ? "" : "; " + loss_in_words(one.lost, one.uncounted_losses)));
}

void log_store_report(const Session& session, const StoreReport& report) {
  if (report.dead_deliveries > 0)
    session.log()(LogLevel::warning, counted(report.dead_deliveries, "event") + " died for a subscription; `" +
                                         command_for(session, "retry") +
                                         " --subscription NAME --status dead` gives them a fresh start");
  if (const std::size_t dead = report.summary.total.dead - report.dead_deliveries; dead > 0)
    session.log()(LogLevel::warning, counted(dead, "event") + " died; " + advice_to_retry_dead_events(session));
  session.tell(session.common.log_prefix + summary_line(report, "the store"));
}

}  // namespace

std::string advice_to_retry_dead_events(const Session& store) {
  if (is_memory_store(store.common.store)) return "a store in memory has its dead events only until this run ends";
  return "`" + command_for(store, "retry") + " --status dead` gives dead events a fresh start, unless cancelled";
}

int report_relay(const Session& session, const RelayArguments& arguments, std::span<const Session> stores,
                 const ServiceReport& report) {
  if (!arguments.has_routes()) {
    print_source_summaries(session, report.sources);
  } else if (session.common.json) {
    // There is no warning of dead events, because programs read the summary from where the log goes.
    print_summary_json(report, stores);
  } else {
    print_source_summaries(session, report.sources);
    for (std::size_t at = 0; at < stores.size(); ++at) log_store_report(stores[at], report.stores[at]);
    if (!session.common.listed.empty()) session.tell(summary_line(report, "a store"));
  }
  const RunSummary& summary = report.summary;
  // The transport `service` exists only with `relay --handlers`, which delivers to functions of the parent process.
  // Such a drain fails if an event has failed, and not if a destination is down. An event type without a handler counts
  // as down after a second, so the exit status would otherwise depend on how long the drain took.
  const bool drains_for_service = arguments.drain && session.transports.knows("service");
  std::string problem;
  if (!summary.finished.empty())
    problem = summary.finished + "; what was not delivered is kept";
  else if (!summary.store_error.empty())
    problem = summary.store_error;
  else if (drains_for_service && summary.total.retried + summary.total.rejected > 0)
    problem = "an event has failed, and its fail_reason says why";
  else if (!drains_for_service && summary.breaker_open)
    problem = "ended with a destination down; what was not delivered is kept";
  const bool has_dead = summary.total.dead > 0 ||
                        std::ranges::any_of(report.sources, [](const SourceStatus& one) { return one.dead > 0; });
  if (problem.empty()) return arguments.drain && has_dead ? kNotAccepted : kDone;
  session.complain(arguments.verb, problem);
  return kFailed;
}

}  // namespace waybill::cli
