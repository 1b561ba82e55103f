// "Shaping" rewrites an event's payload just before it is sent, by the URL options `fields` and `template`. It is a
// decorator around any transport. The stored event stays unchanged.
//
// A relay uses a transport in one of two ways, and both are wrapped. ShapingTransport::deliver() takes a whole batch.
// ShapingSender stands between the relay's window of claimed events (IWindow) and a sender that takes them from it one
// by one, and gives that sender shaped copies.

#include "features/shaping/shaping.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <map>
#include <mutex>
#include <unordered_map>

#include "core/internal/text_file.hpp"
#include "features/shaping/body_template.hpp"
#include "features/shaping/field_picker.hpp"
#include "waybill/binary_body.hpp"
#include "waybill/codec.hpp"
#include "waybill/in_order.hpp"
#include "waybill/sender.hpp"

namespace waybill::transports {
namespace {

constexpr std::array<OptionSpec, 3> kShapingOptions{{
    {"fields", OptionType::text, "", "send only these members of the payload, such as id,customer.name"},
    {"template", OptionType::text, "", "Mustache template that renders what is sent in place of the payload"},
    {"template_file", OptionType::text, "", "file that holds the Mustache template"},
}};

/// No further event is shaped while shaping has added more than this to the payloads under way. A relay sizes its
/// batches and windows by the stored payloads, and a template can make a large body of a small one.
constexpr std::size_t kMaxAddedPayloadBytes = 16U << 20;

/// Thread-compatible.
class PayloadRewriter {
 public:
  /// Takes the options of shaping out of the URL, since the wrapped transport does not know them.
  explicit PayloadRewriter(Url& url) {
    if (const std::string* list = url.option("fields")) fields_.emplace(*list);
    const std::string* text = url.option("template");
    const std::string* file = url.option("template_file");
    if (text != nullptr && file != nullptr) throw ConfigError("a template and a template_file; leave one out");
    const std::string* content_type = url.option("content_type");
    const BodyType type = body_type_of(content_type == nullptr ? "" : *content_type);
    if (text != nullptr) template_.emplace("template", *text, type);
    if (file != nullptr) {
      std::string lines = read_text_file(*file, "template_file");
      if (lines.ends_with('\n')) lines.pop_back();  // An editor's last line feed would end up in a form's value.
      template_.emplace("template_file '" + *file + "'", lines, type);
    }
    const std::string* replay = url.option("replay");
    if (url.scheme.starts_with("zmq+pub") && (replay == nullptr || *replay != "no") && changes_payload())
      throw ConfigError(
          "a replay sends payloads as they are stored: use zmq+ack, add replay=no, or leave out fields and template");
    std::erase_if(url.query, [](const auto& option) {
      return std::any_of(kShapingOptions.begin(), kShapingOptions.end(),
                         [&](const OptionSpec& spec) { return spec.name == option.first; });
    });
  }

  [[nodiscard]] bool changes_payload() const noexcept { return fields_ || template_; }

  /// Throws InvalidEvent.
  [[nodiscard]] Event apply(Event event) {
    require_json_payload(event);
    if (fields_ && binary_body(event.event_payload))
      throw InvalidEvent("event_payload", "fields: the event's body is not JSON");
    if (fields_) event.event_payload = fields_->pick(event.event_payload);
    if (template_) event.event_payload = template_->render(event);
    return event;
  }

 private:
  std::optional<FieldPicker> fields_;
  std::optional<BodyTemplate> template_;
};

/// Shapes each event when it begins, and keeps the result until it ends.
class ShapingSender final : public ForwardingSender {
 public:
  ShapingSender(ISender& inner, PayloadRewriter& shape) : ForwardingSender(inner), rewriter_(shape) {}

  void abandon() noexcept override {
    ForwardingSender::abandon();
    shaped_in_flight_.clear();
    added_payload_bytes_ = 0;
  }

 private:
  struct ShapedEvent : BegunEvent {
    BegunEvent* original{nullptr};
    Event copy{};
    std::size_t added_bytes{0};
  };

  BegunEvent* begin_next() override {
    while (added_payload_bytes_ <= kMaxAddedPayloadBytes) {
      BegunEvent* next = ForwardingSender::begin_next();
      if (next == nullptr) break;
      try {
        return make_shaped_copy(*next);
      } catch (const InvalidEvent& error) {
        ForwardingSender::end(*next, Outcome::rejected(error.what()));
      }
    }
    return nullptr;
  }

  BegunEvent* begin_follower(BegunEvent& last) override {
    if (added_payload_bytes_ > kMaxAddedPayloadBytes) return nullptr;
    BegunEvent* next = ForwardingSender::begin_follower(*static_cast<ShapedEvent&>(last).original);
    try {
      return next == nullptr ? nullptr : make_shaped_copy(*next);
    } catch (const InvalidEvent&) {
      ForwardingSender::put_back(*next);  // It is rejected when its turn has come.
      return nullptr;
    }
  }

  void end(BegunEvent& delivery, Outcome outcome) override {
    ForwardingSender::end(release_shaped_copy(delivery), std::move(outcome));
  }
  void put_back(BegunEvent& delivery) override { ForwardingSender::put_back(release_shaped_copy(delivery)); }

  /// Throws InvalidEvent.
  BegunEvent* make_shaped_copy(BegunEvent& original) {
    Event copy = rewriter_.apply(*original.event);
    const std::size_t size = copy.event_payload.size();
    ShapedEvent& one = shaped_in_flight_[&original];
    one = {{&one.copy, original.budget},
           &original,
           std::move(copy),
           size - std::min(size, original.event->event_payload.size())};
    added_payload_bytes_ += one.added_bytes;
    return &one;
  }

  /// Returns the window's own delivery.
  BegunEvent& release_shaped_copy(BegunEvent& delivery) {
    const auto& one = static_cast<ShapedEvent&>(delivery);
    BegunEvent& original = *one.original;
    added_payload_bytes_ -= one.added_bytes;
    shaped_in_flight_.erase(&original);
    return original;
  }

  PayloadRewriter& rewriter_;
  std::unordered_map<const BegunEvent*, ShapedEvent> shaped_in_flight_;
  std::size_t added_payload_bytes_{0};  ///< How many bytes larger the payloads under way are than the stored ones.
};

class ShapingTransport final : public ITransport {
 public:
  ShapingTransport(std::unique_ptr<PayloadRewriter> shape, std::unique_ptr<ITransport> inner)
      : rewriter_(std::move(shape)), inner_(std::move(inner)) {}

  [[nodiscard]] std::vector<Outcome> deliver(std::span<const Event> events, Duration budget) override {
    const auto begun = std::chrono::steady_clock::now();
    const auto spent = [&] { return std::chrono::duration_cast<Duration>(std::chrono::steady_clock::now() - begun); };
    std::vector<Event> shaped;
    std::size_t bytes = 0;
    std::size_t most_bytes = kMaxAddedPayloadBytes;
    // Until the inner transport has answered, `delivered` only marks the events that are passed to it.
    std::vector<Outcome> outcomes = deliver_in_order(events, [&](const Event& event) {
      if (&event != events.data() && (bytes > most_bytes || spent() > budget / 4))
        return Outcome::not_attempted("the batch has no room or time left for shaping");
      try {
        bytes += shaped.emplace_back(rewriter_->apply(event)).event_payload.size();
        most_bytes += event.event_payload.size();
        return Outcome::delivered();
      } catch (const InvalidEvent& error) {
        return Outcome::rejected(error.what());
      }
    });
    if (shaped.empty()) return outcomes;
    std::vector<Outcome> sent = inner_->deliver(shaped, std::max(budget - spent(), Duration{0}));
    std::size_t next = 0;
    for (Outcome& outcome : outcomes)
      if (outcome.kind == Outcome::Kind::delivered) outcome = std::move(sent.at(next++));
    defer_out_of_order_rejections(events, outcomes);
    return outcomes;
  }

  [[nodiscard]] std::string finished() const override { return inner_->finished(); }

  [[nodiscard]] ISender* window_sender() override {
    if (ISender* inner = sender_ ? nullptr : inner_->window_sender())
      sender_ = std::make_unique<ShapingSender>(*inner, *rewriter_);
    return sender_.get();
  }

 private:
  /// Turns a rejection into `not_attempted` if an earlier event of its aggregate was not delivered, since an
  /// event may be rejected only in its turn. Other outcomes are left alone: they keep the order already, and
  /// may say `claim_again`.
  static void defer_out_of_order_rejections(std::span<const Event> events, std::span<Outcome> outcomes) {
    StoppedAggregates stopped;
    for (std::size_t at = 0; at < events.size(); ++at) {
      Outcome in_turn = deliver_in_turn(stopped, events[at], [&](const Event&) { return outcomes[at]; });
      if (outcomes[at].kind == Outcome::Kind::rejected) outcomes[at] = std::move(in_turn);
    }
  }

  std::unique_ptr<PayloadRewriter> rewriter_;
  /// It is destroyed after `inner_`, which may still refer to its shaped events.
  std::unique_ptr<ShapingSender> sender_;
  std::unique_ptr<ITransport> inner_;
};

/// Returns a transport's options followed by kShapingOptions. Registries keep only a view of that table, so it is built
/// once and never freed.
std::span<const OptionSpec> with_shaping_options(std::span<const OptionSpec> own) {
  static std::mutex mutex;
  static auto& tables = *new std::map<const OptionSpec*, std::vector<OptionSpec>>;
  const std::lock_guard lock(mutex);
  const auto [table, is_new] = tables.try_emplace(own.data(), own.begin(), own.end());
  if (is_new) table->second.insert(table->second.end(), kShapingOptions.begin(), kShapingOptions.end());
  return table->second;
}

}  // namespace

TransportRegistry::Entry with_shaping(TransportRegistry::Entry entry) {
  entry.options = with_shaping_options(entry.options);
  entry.open = [open = std::move(entry.open), specs = entry.options](
                   Url url, const OpenContext& context) -> std::unique_ptr<ITransport> {
    const Options checked(url, specs);  // here, so that a mistyped `fields` is recognised
    auto shape = std::make_unique<PayloadRewriter>(url);
    std::unique_ptr<ITransport> inner = open(url, context);
    if (!shape->changes_payload()) return inner;
    return std::make_unique<ShapingTransport>(std::move(shape), std::move(inner));
  };
  if (entry.check_address)
    entry.check_address = [check = std::move(entry.check_address)](Url url, const Event& event) {
      check_and_remove_shaping(url);
      check(url, event);
    };
  if (entry.check_url)
    entry.check_url = [check = std::move(entry.check_url)](Url url) {
      check_and_remove_shaping(url);
      check(url);
    };
  return entry;
}

void check_and_remove_shaping(Url& url) { const PayloadRewriter shape(url); }

}  // namespace waybill::transports
