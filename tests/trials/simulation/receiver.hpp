#pragma once
// Receivers are not listed but generated: each part below is drawn by itself, so they meet in all combinations.

#include <optional>
#include <queue>
#include <string>
#include <vector>

#include "simulation/chance.hpp"
#include "simulation/clock.hpp"

namespace waybill::simulation {

/// What a request gets in place of a success.
struct Failure {
  static constexpr int kHangs = 0;
  static constexpr int kNoConnection = 1;

  int status{500};  ///< An HTTP status, or one of the two above.
  std::optional<std::chrono::seconds> retry_after{};

  [[nodiscard]] bool hangs() const { return status == kHangs; }
  [[nodiscard]] std::string to_string() const;
};

/// How much a receiver can take.
struct Capacity {
  enum class Kind {
    unlimited,
    rate,  ///< It takes `limit` requests a second, in bursts of a tenth of that, and answers the rest with `failure`.
    /// It takes `limit` requests in any second, and counts those that it answers with `failure` too.
    counting_rate,
    /// Its requests share `limit` processors, or a link. One that times out is no longer worked on.
    shared,
    workers,  ///< It works on `limit` requests at a time. The others queue, and are worked on even after their timeout.
    crash,    ///< Above `limit` requests at a time it crashes, and answers with `failure` until it has restarted.
  };
  static constexpr Duration kRestart = 5s;

  Kind kind{Kind::unlimited};
  int limit{0};
  Failure failure{};

  [[nodiscard]] bool is_rate() const { return kind == Kind::rate || kind == Kind::counting_rate; }
};

struct Outage {
  Duration begins{0};
  Duration length{0};
  Failure failure{};
  std::string topic{};  ///< Unless it is empty, the receiver still takes all other topics.

  [[nodiscard]] Duration ends() const { return begins + length; }
  [[nodiscard]] bool concerns(std::string_view of_event) const { return topic.empty() || topic == of_event; }
};

struct ReceiverTraits {
  Duration usual{20ms};  ///< A request takes between half of this and all of it.
  int slow{0};           ///< So many requests in a thousand take up to four fifths of the timeout.
  int flaky{0};          ///< So many in a thousand fail by chance. Those that hang have arrived every other time.
  Failure when_flaky{};
  std::optional<Failure> when_bad{};  ///< Without one, it takes the events of bad aggregates too.
  Capacity capacity{};
  std::vector<Outage> outages{};
  std::optional<int> refused_relay{};  ///< All requests of this relay fail, as if its address were not allowed.
  Failure when_refused{};

  struct Setting {
    Duration traffic;  ///< Events come for so long.
    Duration longest_outage;
    int relays;
    bool has_bad_aggregates;
  };
  [[nodiscard]] static ReceiverTraits draw(Chance& chance, const Setting& setting);
  /// Returns the requests a second that it can take, or nullopt.
  [[nodiscard]] std::optional<double> most_in_a_second() const;
  [[nodiscard]] bool has_only_outages() const;
  [[nodiscard]] std::string to_string() const;
};

/// What the receiver knows of a request.
struct Visit {
  std::string_view topic;
  bool is_bad{false};
  int relay{0};
  Duration timeout{0};
};

/// What becomes of a request. That is decided when it begins.
struct Answer {
  enum class Cause { none, chance, bad_event, overload, outage, refused_relay };

  Cause cause{Cause::none};  ///< Why the relay hears of no success.
  Failure failure{};
  bool has_arrived{false};
  Duration after{0};  ///< The relay has its answer, or its timeout, after so long.
  Duration work{0};   ///< The same without the wait in the receiver's queue.
};

class Receiver {
 public:
  Receiver(ReceiverTraits traits, Chance& chance) : traits_(std::move(traits)), chance_(chance) {}

  [[nodiscard]] Answer answer(const Visit& visit);
  /// From now on it takes everything, and quickly.
  void mend() { traits_ = {.usual = 2ms}; }

 private:
  /// Returns how long the request waits for a worker, or nullopt if there is no room for it.
  [[nodiscard]] std::optional<Duration> admit(Duration work, Duration timeout);

  ReceiverTraits traits_;
  Chance& chance_;
  double tokens_{0};
  Duration filled_at_{-1h};
  std::priority_queue<Duration, std::vector<Duration>, std::greater<>> busy_until_;  ///< One for each request at work.
  Duration restarts_until_{0};
};

}  // namespace waybill::simulation
