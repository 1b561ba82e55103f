#include "simulation/flow/flow.hpp"

#include <algorithm>

#include "simulation/auditor.hpp"
#include "simulation/flow/instance.hpp"

namespace waybill::simulation::flow {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class FlowPlay {
 public:
  explicit FlowPlay(Stage& stage) : stage_(stage), setting_(stage.setting), traffic_(setting_.seed + 1) {
    stage.on_commit = [this] {
      if (std::exchange(is_announced_, true)) return;
      stage_.timeline.after(Duration{0}, [this] {
        is_announced_ = false;
        for (const auto& instance : instances_) instance->hear_commit();
      });
    };
  }

  void run() {
    Timeline& timeline = stage_.timeline;
    timeline.after(traffic_.between(Duration{0}, milliseconds{20}), [this] { produce(); });
    for (int number = 0; number < setting_.relays; ++number) start(number);
    if (setting_.kill_at)
      timeline.after(*setting_.kill_at, [this] {
        instances_.front()->kill();
        stage_.timeline.after(seconds{1}, [this] { start(0); });
      });
    const Timestamp end = timeline.now() + std::chrono::hours{2};
    while ((appended_ < setting_.events || !stage_.referee.is_over()) && timeline.now() < end) {
      timeline.run_for(milliseconds{500});
      stage_.referee.check_waits();
    }
    stage_.referee.check_end();
  }

 private:
  void start(int number) {
    instances_.push_back(std::make_unique<Instance>(stage_, number, static_cast<int>(instances_.size())));
  }

  [[nodiscard]] NewEvent next_event() {
    NewEvent event;
    event.event_no = std::to_string(++appended_);
    event.aggregate_type = "order";
    const bool is_hot = setting_.hot_aggregates > 0 && traffic_.permille(800);
    const int aggregate = traffic_.between(1, is_hot ? setting_.hot_aggregates : 2 * setting_.events);
    event.aggregate_id = (is_hot ? "hot-" : "") + std::to_string(is_ordered_ ? aggregate : appended_);
    event.event_type = "PAID";
    event.event_payload = "{}";
    if (traffic_.permille(setting_.delayed))
      event.next_retry_time = stage_.timeline.now() + traffic_.between(Duration{0}, seconds{5});
    return event;
  }

  void produce() {
    const Traffic traffic = setting_.traffic;
    const int wanted = traffic == Traffic::backlog  ? setting_.events
                       : traffic == Traffic::bursts ? traffic_.between(1, setting_.events / 2 + 1)
                                                    : 1;
    std::vector<NewEvent> events(static_cast<std::size_t>(std::min(wanted, setting_.events - appended_)));
    for (NewEvent& event : events) event = next_event();
    const std::vector<AppendResult> results = stage_.store->append(events);
    stage_.tell("producer", [&] {
      std::string line = "appends";
      for (const NewEvent& event : events)
        line += ' ' + event.event_no + '/' + event.aggregate_id + (event.next_retry_time ? "/delayed" : "");
      return line;
    });
    for (std::size_t at = 0; at < events.size(); ++at) stage_.referee.appended(events[at], results[at].id);
    stage_.on_commit();
    const Duration longest = milliseconds{traffic == Traffic::steady ? 40 : traffic == Traffic::light ? 1000 : 5000};
    if (appended_ < setting_.events)
      stage_.timeline.after(traffic_.between(Duration{1}, longest), [this] { produce(); });
  }

  Stage& stage_;
  const Setting& setting_;
  const bool is_ordered_{setting_.is_ordered()};
  Chance traffic_;  ///< It is apart from the relays' chance, so that the traffic is the same whatever they do.
  std::vector<std::unique_ptr<Instance>> instances_;
  int appended_{0};
  bool is_announced_{false};
};

}  // namespace

Verdict simulate(const Setting& setting, const StoreKind& kind, History::Reader reader) {
  Stage stage(setting, kind, std::move(reader));
  Verdict verdict = verdict_of([&] { FlowPlay(stage).run(); });
  verdict.events = stage.referee.events();
  verdict.happened = stage.history.counts();
  return verdict;
}

std::string report(const Setting& setting, const StoreKind& kind, const Verdict& verdict) {
  const auto again = [&](History::Reader reader) { return simulate(setting, kind, std::move(reader)); };
  return setting.to_string() + '\n' + last_lines(again, verdict) + "repeat with tools/trial simulation --flow --seed " +
         std::to_string(setting.seed) + " --store " + kind.name + " --trace\n";
}

}  // namespace waybill::simulation::flow
