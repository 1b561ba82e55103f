#include "zmq/ack_subscriber.hpp"

#include <algorithm>
#include <utility>

#include "waybill/error.hpp"
#include "zmq/received.hpp"

namespace waybill::transports {
namespace {

constexpr std::chrono::seconds kHello{1};
constexpr std::chrono::milliseconds kLongestWait{20};  ///< of an acknowledgement, while there is more to take

}  // namespace

AckSubscriber::AckSubscriber(SubscriberUrl url, SubscriberOptions options, SubscriberCallbacks callbacks)
    : url_(std::move(url)), options_(std::move(options)), callbacks_(std::move(callbacks)) {
  if (options_.name.empty() || options_.name.size() > 64)
    throw ConfigError("a subscriber of zmq+ack needs a name of 1 to 64 bytes: the relay waits for it by that name");
  if (!options_.topics.empty()) throw ConfigError("zmq+ack sends every event of its route; choose topics in the route");
  connect();
}

void AckSubscriber::connect() {
  link_.emplace(zmq::socket_type::dealer, url_, url_.endpoint, kMostWaiting);
  greeted_ = false;
  next_hello_ = SteadyClock::now() + handover_.pause();  // The relay sends nothing before the first hello.
}

void AckSubscriber::say_hello() {
  const auto now = SteadyClock::now();
  if (now < next_hello_) return;
  AckMessage hello;
  hello.is_hello = true;
  hello.name = options_.name;
  (void)link_->send(to_text(hello));
  next_hello_ = now + kHello;
  if (!greeted_ && now - born_ > kSilence) tell_once(nothing_heard(url_));
}

std::size_t AckSubscriber::poll(Duration longest) {
  const std::uint64_t before = stats_.received;
  say_hello();
  std::vector<zmq::pollitem_t> items;
  link_->add_items(items);
  const auto until_hello = [&] { return std::chrono::ceil<Duration>(next_hello_ - SteadyClock::now()); };
  wait_for(items, std::min(longest, until_hello()));
  say_hello();
  readiness_.arm({}, Duration{0});  // It stays so if a callback throws.
  Frames frames;
  try {
    for (int count = 0; count < kReadAtOnce && !stopped() && link_->receive(frames); ++count) {
      on_message(frames);
      if (SteadyClock::now() - acknowledged_ > kLongestWait) acknowledge();
      say_hello();  // whoever is busy is not away
    }
    acknowledge();
  } catch (...) {
    give_back();
    throw;
  }
  readiness_.arm({&*link_}, until_hello());
  return static_cast<std::size_t>(stats_.received - before);
}

void AckSubscriber::on_message(Frames& frames) {
  const std::string_view what = text_of(frames.front());
  greeted_ = greeted_ || what != kind::kError;
  if (what == kind::kEvent && frames.size() == 4)
    on_event(frames);
  else if (what == kind::kError && frames.size() == 3)
    tell_once("the relay refused us: " + parse_error(text_of(frames[2])));
  else if (what != kind::kWelcome)
    ++stats_.malformed;
}

/// What follows an event that was not taken must not be taken before it: a new connection, and it all comes again.
void AckSubscriber::give_back() {
  try {
    acknowledge();  // those before it
  } catch (const std::exception& error) {
    log(std::string("nothing was acknowledged: ") + error.what());  // the caller gets the first exception
    upto_ = 0;
  }
  connect();
}

/// Hellos go on, and so do the answers.
void AckSubscriber::tell_once(const std::string& line) {
  if (!std::exchange(told_, true)) log(line);
}

void AckSubscriber::log(const std::string& line) const {
  if (options_.log) options_.log(LogLevel::warning, line);
}

void AckSubscriber::on_event(Frames& frames) {
  const auto place = parse_place(text_of(frames[2]));
  if (!place || place->sequence <= 0) {
    ++stats_.malformed;
    return;
  }
  ReceivedEvent event;
  read_event(frames, 1, *place, event);
  if (handover_.offer(callbacks_, event, place->key)) {
    ++stats_.received;
    bookmark_ = event.bookmark;
  } else {
    ++stats_.duplicates;
  }
  if (upto_ != 0 && (place->epoch != epoch_ || place->sequence - 1 != upto_)) acknowledge();
  if (upto_ == 0) from_ = place->sequence;
  epoch_ = place->epoch;
  upto_ = place->sequence;
}

void AckSubscriber::acknowledge() {
  acknowledged_ = SteadyClock::now();
  if (upto_ == 0) return;
  if (callbacks_.progress && bookmark_) callbacks_.progress(*bookmark_);
  AckMessage ack;
  ack.epoch = epoch_;
  ack.from = from_;
  ack.upto = std::exchange(upto_, 0);
  (void)link_->send(to_text(ack));  // too many wait: the relay is away, and sends the events again
}

}  // namespace waybill::transports
