// Tells reconcile() which event numbers are in a Kafka topic. It reads the whole topic, sorts the numbers on disk, and
// merges them with the store's numbers, which also ascend. So memory is bounded for a topic of any size.

#include "waybill/transports/topic_arrivals.hpp"

#include <algorithm>

#include "brokers/message_template.hpp"
#include "common/name_template.hpp"
#include "core/internal/external_sort.hpp"
#include "core/internal/fitted.hpp"
#include "core/internal/text.hpp"
#include "core/internal/wording.hpp"
#include "features/reconcile/topic_scan.hpp"
#include "waybill/transports/broker.hpp"
#include "waybill/transports/message_mapping.hpp"

namespace waybill::brokers {
namespace {

constexpr const char* kEventNumberLocationHint =
    "say where it is with the URL's option accept=debezium, accept=minimal, number={header.NAME}, number={key} or "
    "number={body.PATH}";

Settings scan_settings(const Url& url) {
  if (url.scheme != "kafka") throw ConfigError("'" + url.redacted() + "': only Kafka's topics can be compared");
  for (const std::string option : {"group", "from"})
    if (url.option(option) != nullptr)
      throw ConfigError("the whole topic is read, without a group; leave out the option " + option);
  Settings settings = settings_of(kafka_broker(), Role::consumer, url);
  if (settings.options.text("accept") == "any" && settings.options.text("number").empty())
    throw ConfigError(std::string{"accept=any finds no event number; "} + kEventNumberLocationHint);
  run_password_command(settings);
  return settings;
}

/// Returns whether the URLs name a common broker, written in the same way.
bool share_a_broker(const Url& one, const Url& other) {
  const auto hosts_of = [](const Url& url) { return url.host + (url.port ? ':' + std::to_string(*url.port) : ""); };
  const std::string ours = hosts_of(one);
  const std::string theirs = hosts_of(other);
  const std::vector<std::string_view> hosts = detail::split_at(',', ours);
  return std::ranges::find_first_of(hosts, detail::split_at(',', theirs)) != hosts.end();
}

class TopicArrivals final : public IArrivals {
 public:
  explicit TopicArrivals(const Url& url) : url_(url), settings_(scan_settings(url)), mapping_(kafka_broker(), url) {}

  std::vector<bool> contains(std::span<const std::string> numbers) override {
    // The first call reads the topics. The numbers ascend from call to call, so one pass over the sorted
    // ones serves all.
    if (scan_) scan_event_numbers();
    std::vector<bool> found;
    for (const std::string& number : numbers) {
      while (next_sorted_number_ && next_sorted_number_->first < number)
        next_sorted_number_ = sorted_event_numbers_.next();
      found.push_back(next_sorted_number_ && next_sorted_number_->first == number);
    }
    return found;
  }

  Coverage coverage() override { return coverage_; }

  // Returns a function that tells whether the destination with this URL sends an event to one of the scanned topics.
  // The answer is `unknown` if the topic's name needs more than the event, or if the two URLs have no broker in common,
  // since a broker of another name may or may not belong to the same cluster.
  ReachOf reach_of(const std::string& text) const override {
    if (!text.starts_with("kafka:")) return {};
    const auto unknown = [](const Event&) { return Reach::unknown; };
    try {
      const Url url = Url::parse(text);
      const transports::NameTemplate topic{std::string_view{url.path}.substr(url.path.empty() ? 0 : 1)};
      if (topic.has_placeholder("{routing_key}") || topic.has_placeholder("{origin}") ||
          topic.has_placeholder("{delivery}"))
        return unknown;
      return [topic, read = detail::split_at(',', settings_.path),
              if_read = share_a_broker(url, url_) ? Reach::here : Reach::unknown](const Event& event) {
        return std::ranges::find(read, topic.fill(event, {})) != read.end() ? if_read : Reach::elsewhere;
      };
    } catch (const ConfigError&) {
      return unknown;  // A long URL is recorded only in part.
    }
  }

 private:
  /// The topic is read after the store, so it has every record that the store knew to be delivered.
  void scan_event_numbers() {
    std::uint64_t numberless = 0;
    coverage_ = scan_->read([&](const Message& message) {
      if (std::string number = event_number_of(message); !number.empty())
        sorted_event_numbers_.add(std::move(number));
      else
        ++numberless;
    });
    scan_.reset();
    next_sorted_number_ = sorted_event_numbers_.next();
    if (numberless == 0) return;
    const std::string text =
        "found no event number in " + counted(numberless, "record") + "; " + kEventNumberLocationHint;
    if (!next_sorted_number_) throw ConfigError(text);
    coverage_.notes.push_back(text);
  }

  /// A record that lacks what the URL names may be a CloudEvent, as in a topic whose sender was replaced.
  [[nodiscard]] std::string event_number_of(const Message& message) const {
    if (std::string number = event_number_by_url_options(message); !number.empty()) return number;
    std::string number = number_from_headers_.fill(message, {});
    if (number.empty() && content_type_of(kafka_broker().binding, message).starts_with("application/cloudevents"))
      number = number_from_body_.fill(message, message.body);
    return fitted(std::move(number));
  }

  [[nodiscard]] std::string event_number_by_url_options(const Message& message) const {
    try {
      return mapping_.takes_any() ? mapping_.event_of(message, {}).event_no : std::string{};
    } catch (const InvalidEvent&) {
      return {};
    }
  }

  Url url_;
  Settings settings_;
  MessageMapping mapping_;
  MessageTemplate number_from_headers_{"number", "{header.ce_waybillno|header.ce_id}"};
  MessageTemplate number_from_body_{"number", "{body.waybillno|body.id}"};
  std::optional<TopicScan> scan_{std::in_place, settings_};
  detail::ExternalSort sorted_event_numbers_;
  std::optional<detail::ExternalSort::Entry> next_sorted_number_;
  Coverage coverage_;
};

}  // namespace
}  // namespace waybill::brokers

namespace waybill {

std::unique_ptr<IArrivals> open_topic_arrivals(const Url& topics) {
  return std::make_unique<brokers::TopicArrivals>(topics);
}

}  // namespace waybill
