// `waybill subscribe`: prints what a ZeroMQ publisher sends, without gaps.

#include <unistd.h>

#include <CLI/CLI.hpp>
#include <cstdio>
#include <system_error>

#include "config/arguments.hpp"
#include "config/warnings.hpp"
#include "output/text.hpp"
#include "session.hpp"
#include "verb.hpp"
#include "waybill/relay_runner.hpp"
#include "waybill/transports/stdout.hpp"
#include "waybill/transports/subscriber.hpp"

namespace waybill::cli {
namespace {

constexpr const char* kSubscribeExamples =
    R"(Prints each event as one line of CloudEvents 1.0 JSON. After an outage it reconnects, and fetches missed events
from a second socket of the publisher, the replay socket. Events that can't be fetched are reported on standard error.

--state FILE records the position once a batch of lines has been read, so that a restart continues there; after a kill
the last lines may be printed again. Without a recorded position, --from says where to begin.

Options of the URL: curve_key_file=FILE (own secret key), server_key=KEY or FILE (the publisher's public key),
insecure=yes (allow unencrypted TCP to another machine), hwm=N (the most messages queued), replay=HOST:PORT or /PATH (if
this machine reaches the replay socket at another address than the publisher announces).

Examples:
  waybill subscribe zmq+pub://127.0.0.1:5556
  waybill subscribe zmq+pub://127.0.0.1:5556 --topic order. --state order.state --from start >> orders.ndjson
  waybill subscribe 'zmq+pub://10.0.0.7:5556?curve_key_file=me.key&server_key=relay.pub' --count 10
  waybill subscribe zmq+ack+ipc:///run/waybill/orders --name billing)";

struct SubscribeOptions {
  std::string url;
  std::vector<std::string> topics;
  std::string state_file;
  std::string from{"now"};
  std::string rewind;
  std::string name;
  std::size_t max_events{0};
};

Timestamp rewind_time(const std::string& text) {
  if (text == "start") return {};
  if (const std::optional<Duration> age = parse_duration(text)) return SystemClock{}.now() - *age;
  if (const std::optional<Timestamp> time = parse_time(text)) return *time;
  throw ConfigError("--rewind takes start, an age such as 2h, or a time such as 2026-12-31T09:00:00Z");
}

class SubscribeJob {
 public:
  SubscribeJob(const SubscribeOptions& options, const Session& session) : options_(options), session_(session) {
    warn_about_risky_url(session.log(), options.url);
    SubscriberOptions wanted;
    wanted.topics = options.topics;
    wanted.state_file = options.state_file;
    wanted.from_start = options.from == "start";
    wanted.name = options.name;
    wanted.log = session.log();
    // The third callback runs before the subscriber saves its position or acknowledges events.
    subscriber_ =
        make_subscriber(options.url, std::move(wanted),
                        {[this](const ReceivedEvent& event) { print_event(event); },
                         [this](const Gap& gap) { report_gap(gap); }, [this](const Bookmark&) { confirm_output(); }});
    if (!options.rewind.empty()) subscriber_->rewind(rewind_time(options.rewind));
  }

  int run() {
    const StopOnSignals signals{[this](int) { subscriber_->stop(); }};
    subscriber_->run();
    finish_output();
    const SubscriberStats stats = subscriber_->stats();
    session_.tell("received " + std::to_string(stats.received) + ", replayed " + std::to_string(stats.replayed) +
                  ", dropped as seen before " + std::to_string(stats.duplicates) + ", gaps " +
                  std::to_string(stats.gaps));
    return kDone;
  }

 private:
  void print_event(const ReceivedEvent& event) {
    print_json_line(to_cloudevent(event));
    if (options_.max_events != 0 && ++printed_events_ >= options_.max_events) subscriber_->stop();
  }

  /// Lines in a pipe are lost if its reader ends, so none counts as received before it has left the pipe.
  void confirm_output() const {
    finish_output();
    if (options_.state_file.empty() && options_.name.empty()) return;
    if (const int error = wait_until_output_is_taken(STDOUT_FILENO); error != 0)
      throw std::system_error(error, std::generic_category(), "the last lines were not read, and will come again");
  }

  void report_gap(const Gap& gap) const {
    const auto place = [](const std::optional<Position>& position, const char* none) {
      return position && *position != Position{} ? format_time(position->time) : none;
    };
    session_.log()(LogLevel::warning, "events may be missing: those published after " +
                                          std::string(place(gap.from, "the beginning")) + " and before " +
                                          place(gap.to, "now") + " can't be had any more");
  }

  const SubscribeOptions& options_;
  const Session& session_;
  std::unique_ptr<Subscriber> subscriber_;
  std::size_t printed_events_{0};
};

}  // namespace

Action define_subscribe(CLI::App& app, Session& session) {
  const auto options = std::make_shared<SubscribeOptions>();
  app.add_option("URL", options->url, "the ZeroMQ address on which a relay publishes")->required();
  add_list(app, "--topic", options->topics, "only topics with this prefix; repeat for more")->type_name("PREFIX");
  app.add_option("--state", options->state_file, "the file that records how far this subscriber has read")
      ->type_name("FILE");
  add_choice(app, "--from", options->from, "WHERE", "now|start",
             "where to begin if --state has no position yet: now, or start (the publisher's oldest event)");
  app.add_option("--rewind", options->rewind,
                 "begin at this time of publication, whatever --state says: start, an age such as 2h, or a time")
      ->type_name("WHEN");
  app.add_option("--name", options->name,
                 "with a zmq+ack URL: the name under which this subscriber acknowledges events")
      ->type_name("NAME");
  add_count(app, "--count", options->max_events, "end after N events; 0: never");
  app.footer(kSubscribeExamples);
  return [options, &session] { return SubscribeJob{*options, session}.run(); };
}

}  // namespace waybill::cli
