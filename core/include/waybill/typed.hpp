#pragma once
// Events as structs. This header needs nlohmann_json, so waybill.hpp does not include it. See docs/start/embedding.md.
//
//   struct OrderPlaced { std::string customer; };
//   WAYBILL_EVENT(OrderPlaced, "ORDER_PLACED", customer)
//
//   waybill::append_event(outbox, {"ORDER", "7"}, OrderPlaced{"Ada"});
//   relay.on<OrderPlaced>([](const OrderPlaced& order) { ... });

#include <functional>
#include <span>
#include <stdexcept>
#include <string>
#include <string_view>
#include <utility>

#include "waybill/detail/typed_event.hpp"
#include "waybill/detail/typed_fields.hpp"
#include "waybill/error.hpp"
#include "waybill/new_event.hpp"

/// Makes a struct an event of that type, whose payload is an object with the listed fields: at most 63 public members.
/// Write it after the struct, in its namespace. The struct needs a default constructor.
#define WAYBILL_EVENT(Type, event_type, ...)                                                            \
  [[maybe_unused]] constexpr std::string_view waybill_event_type(::waybill::detail::typed::Tag<Type>) { \
    return event_type;                                                                                  \
  }                                                                                                     \
  WAYBILL_FIELDS(Type, __VA_ARGS__)

/// Does the same for a struct that is only a part of events.
#define WAYBILL_FIELDS(Type, ...)                                                                  \
  [[maybe_unused]] constexpr auto waybill_fields(::waybill::detail::typed::Tag<Type>) {            \
    return []([[maybe_unused]] auto& waybill_struct, [[maybe_unused]] const auto& waybill_visit) { \
      __VA_OPT__(NLOHMANN_JSON_PASTE(WAYBILL_DETAIL_FIELD, __VA_ARGS__))                           \
    };                                                                                             \
  }
#define WAYBILL_DETAIL_FIELD(name) waybill_visit(#name, waybill_struct.name);

namespace waybill {

/// A struct that has a WAYBILL_EVENT.
template <class T>
concept EventStruct = requires {
  waybill_event_type(detail::typed::Tag<T>{});
};

/// The event type that WAYBILL_EVENT has given to T.
template <EventStruct T>
inline constexpr std::string_view kEventType = waybill_event_type(detail::typed::Tag<T>{});

/// A payload does not fit the struct that it is read into. The text names the field, and not its value.
class PayloadError : public std::runtime_error {
 public:
  PayloadError(std::string field, const std::string& what) : std::runtime_error(what), field_(std::move(field)) {}
  /// Returns a path such as `lines[2].cents`, or an empty text for the payload as a whole.
  [[nodiscard]] const std::string& field() const noexcept { return field_; }

 private:
  std::string field_;
};

namespace detail::typed {

[[nodiscard]] inline std::string message_of(const Misfit& misfit) {
  return (misfit.field.empty() ? "the payload " : "the payload's field '" + misfit.field + "' ") + misfit.reason;
}

}  // namespace detail::typed

/// Reads a payload, such as Event::event_payload. It ignores unknown fields, and needs each field of T that is no
/// std::optional. Throws PayloadError.
template <class T>
[[nodiscard]] T parse_payload(std::string_view payload) {
  const auto json = detail::typed::Json::parse(payload, nullptr, false);
  if (json.is_discarded()) throw PayloadError("", "the payload is not JSON, or has a number that is too large");
  try {
    T value{};
    detail::typed::read(json, value, {});
    return value;
  } catch (const detail::typed::Misfit& misfit) {
    throw PayloadError(misfit.field, detail::typed::message_of(misfit));
  }
}

/// Makes an event of a struct. Throws InvalidEvent, whose text names the field, for what JSON can't hold: NaN,
/// infinity, or a text that is not UTF-8.
template <EventStruct T>
[[nodiscard]] NewEvent new_event(std::string event_no, OrderingKey about, const T& payload) {
  try {
    return new_event(std::move(event_no), std::move(about), std::string{kEventType<T>},
                     detail::typed::write(payload, {}).dump());
  } catch (const detail::typed::Misfit& misfit) {
    throw InvalidEvent("event_payload", detail::typed::message_of(misfit));
  }
}

/// Does the same with new_event_no().
template <EventStruct T>
[[nodiscard]] NewEvent new_event(OrderingKey about, const T& payload) {
  return waybill::new_event(new_event_no(), std::move(about), payload);
}

/// Appends a struct to an outbox, an Appender, a store's connection or a TestRelay, and returns the event's number.
/// That is new, so there is no duplicate or conflict to check for. Throws as new_event() and `outbox.append()`.
template <class Outbox, EventStruct T>
std::string append_event(Outbox&& outbox, OrderingKey about, const T& payload) {
  const NewEvent event = waybill::new_event(std::move(about), payload);
  if constexpr (requires { outbox.append(event); })
    (void)outbox.append(event);
  else
    (void)outbox.append(std::span(&event, 1));
  return event.event_no;
}

template <class T>
struct detail::TypedEvent {
  static_assert(EventStruct<T>, "write WAYBILL_EVENT after the struct, in its namespace");

  [[nodiscard]] static std::string type() { return std::string{kEventType<T>}; }
  [[nodiscard]] static T read(const Event& event) { return parse_payload<T>(event.event_payload); }

  // A PayloadError is a failed attempt, and no rejection: a newer instance of the program may understand the event.
  template <class Function>
  [[nodiscard]] static std::function<void(const Event&)> handler(Function function) {
    return [call = std::move(function)](const Event& event) mutable {
      if constexpr (std::is_invocable_v<Function&, T, const Event&>)
        call(read(event), event);
      else
        call(read(event));
    };
  }
};

}  // namespace waybill
