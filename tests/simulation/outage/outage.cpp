#include "simulation/outage/outage.hpp"

#include "simulation/outage/instance.hpp"
#include "waybill/subscription_tables.hpp"

namespace waybill::simulation::outage {
namespace {

class OutagePlay {
 public:
  explicit OutagePlay(Stage& stage) : stage_(stage), setting_(stage.setting), running_(setting_.relays) {
    // The store's count of commits costs less than wait_for_work(), which asks the operating system.
    stage.announce_commits = [this] {
      const std::optional<std::int64_t> commits = stage_.store->subscription_tables()->commits();
      if (std::exchange(commits_, commits) != commits) wake_relays();
    };
  }

  void run() {
    for (std::size_t relay = 0; relay < setting_.relays; ++relay) start(relay);
    at(kTroubleBegins, [this] { stage_.tell("receiver", [] { return "THE TROUBLE BEGINS"; }); });
    at(setting_.trouble_ends(), [this] { stage_.tell("receiver", [] { return "THE TROUBLE ENDS"; }); });
    at(setting_.events.front().at, [this] { produce(); });
    for (const Restart& restart : setting_.restarts)
      at(restart.at, [this, relay = restart.relay] {
        stage_.history.count("restart");
        running_[relay]->stop([this, relay] { start(relay); });
      });
    // All that the referee waits for has a deadline, so this ends.
    while (!stage_.referee.is_over()) stage_.timeline.run_for(std::chrono::seconds{5});
    stage_.timeline.run_for(std::chrono::seconds{2});  // The last outcomes are recorded.
    stage_.referee.check_deaths();
    if (stage_.referee.deaths() > 0) stage_.history.count("history with a death");
  }

 private:
  void at(Timestamp time, std::function<void()> action) {
    stage_.timeline.after(time - stage_.timeline.now(), std::move(action));
  }

  void start(std::size_t relay) {
    lives_.push_back(Instance::start(stage_, "relay-" + std::to_string(relay) + '.' + std::to_string(lives_.size())));
    running_[relay] = lives_.back().get();
  }

  // Any of them may be the first to hear it.
  void wake_relays() {
    const auto first = static_cast<std::size_t>(stage_.chance.next() % running_.size());
    for (std::size_t turn = 0; turn < running_.size(); ++turn)
      running_[(first + turn) % running_.size()]->hear_commit();
  }

  void produce() {
    const std::vector<PlannedEvent>& plan = setting_.events;
    std::vector<NewEvent> events;
    for (; next_ < plan.size() && plan[next_].at <= stage_.timeline.now(); ++next_) {
      NewEvent& event = events.emplace_back();
      event.event_no = std::to_string(next_ + 1);
      event.aggregate_type = "order";
      event.aggregate_id = plan[next_].aggregate;
      event.event_type = "PAID";
      event.topic = plan[next_].is_spared ? "spared" : "orders";
      event.event_payload = "{}";
      stage_.tell("producer", [&] {
        return "appends " + event.event_no + '/' + event.aggregate_id + (plan[next_].is_bad ? ", which is bad" : "");
      });
      stage_.referee.appended(next_);
    }
    (void)stage_.store->append(events);
    wake_relays();
    if (next_ < plan.size()) at(plan[next_].at, [this] { produce(); });
  }

  Stage& stage_;
  const Setting& setting_;
  std::vector<std::unique_ptr<Instance>> lives_;
  std::vector<Instance*> running_;
  std::size_t next_{0};
  std::optional<std::int64_t> commits_;
};

}  // namespace

Verdict simulate(const Setting& setting, const StoreKind& kind, History::Reader reader) {
  Stage stage(setting, kind, std::move(reader));
  Verdict verdict = verdict_of([&] { OutagePlay(stage).run(); });
  verdict.events = setting.events.size();
  verdict.happened = stage.history.counts();
  return verdict;
}

std::string report(const Setting& setting, const StoreKind& kind, const Verdict& verdict) {
  const auto again = [&](History::Reader reader) { return simulate(setting, kind, std::move(reader)); };
  return setting.to_string() + '\n' + last_lines(again, verdict) +
         "repeat with tools/trial simulation --outage --seed " + std::to_string(setting.seed) + " --store " +
         kind.name + " --trace\n";
}

}  // namespace waybill::simulation::outage
