#pragma once
// Events as structs. This header needs nlohmann_json, so waybill.hpp does not include it. See docs/start/embedding.md.
//
//   struct OrderPlaced { std::string customer; };
//   WAYBILL_EVENT(OrderPlaced, "ORDER_PLACED", customer)
//
//   waybill::append_event(outbox, {"ORDER", "7"}, OrderPlaced{"Ada"});
//   relay.on([](const OrderPlaced& order) { ... });

#include <cstdlib>
#include <functional>
#include <string>
#include <string_view>
#include <utility>

#include "waybill/detail/typed_event.hpp"
#include "waybill/detail/typed_read.hpp"
#include "waybill/detail/typed_write.hpp"
#include "waybill/error.hpp"
#include "waybill/new_event.hpp"

/// Makes a struct an event of that type, whose payload is an object with the listed fields: at most 63 public members.
/// Write it after the struct, in its namespace. The struct needs a default constructor.
#define WAYBILL_EVENT(Type, event_type, ...)                                                            \
  [[maybe_unused]] constexpr std::string_view waybill_event_type(::waybill::detail::typed::Tag<Type>) { \
    return event_type;                                                                                  \
  }                                                                                                     \
  WAYBILL_FIELDS(Type, __VA_ARGS__)

/// Does the same, and gives each event that topic, by which routes and subscribers choose.
#define WAYBILL_EVENT_WITH_TOPIC(Type, event_type, topic, ...)                                           \
  [[maybe_unused]] constexpr std::string_view waybill_event_topic(::waybill::detail::typed::Tag<Type>) { \
    return topic;                                                                                        \
  }                                                                                                      \
  WAYBILL_EVENT(Type, event_type, __VA_ARGS__)

/// Lists the fields of a struct that is only a part of events.
///
/// It defines waybill_fields(), which the reader and the writer find by argument-dependent lookup. That returns a
/// lambda which calls `visit(name, member, may_be_missing)` for each field. `waybill_check` makes the compiler warn if
/// the struct has more members than are listed. The local class only serves to place that warning in the program's own
/// code (see detail::typed::MemberCheck).
#define WAYBILL_FIELDS(Type, ...)                                                                                \
  [[maybe_unused]] constexpr auto waybill_fields(::waybill::detail::typed::Tag<Type>) {                          \
    struct WaybillLocal {                                                                                        \
      operator Type() const { std::abort(); }                                                                    \
    };                                                                                                           \
    constexpr std::size_t waybill_listed = 0 __VA_OPT__(NLOHMANN_JSON_PASTE(WAYBILL_DETAIL_COUNT, __VA_ARGS__)); \
    [[maybe_unused]] const ::waybill::detail::typed::MemberCheck<Type, waybill_listed> waybill_check =           \
        &WaybillLocal::operator Type;                                                                            \
    return []([[maybe_unused]] auto& waybill_struct, [[maybe_unused]] const auto& waybill_visit) {               \
      __VA_OPT__(NLOHMANN_JSON_PASTE(WAYBILL_DETAIL_FIELD, __VA_ARGS__))                                         \
    };                                                                                                           \
  }

/// In a list of fields: older events may lack this one, and the member then keeps its default value.
#define WAYBILL_DEFAULTED(name) (waybill_visit(#name, waybill_struct.name, true))
/// In a list of fields: this member is left out of events on purpose, so the compiler need not warn of it.
#define WAYBILL_OMITTED(name) (static_cast<void>(waybill_struct.name))

// Turns one entry of a list of fields into a statement. A plain name must be wrapped in WAYBILL_DETAIL_REQUIRED, while
// WAYBILL_DEFAULTED and WAYBILL_OMITTED have already expanded to an expression in parentheses. To tell the two apart,
// the entry is put after the function-like macro PROBE, which expands only if parentheses follow:
//   name    ->  SECOND(PROBE name, REQUIRED, ~)(name)  ->  REQUIRED(name)
//   (expr)  ->  SECOND(~, , REQUIRED, ~)((expr))       ->  ((expr))
#define WAYBILL_DETAIL_FIELD(field) WAYBILL_DETAIL_PICK(WAYBILL_DETAIL_PROBE field, WAYBILL_DETAIL_REQUIRED, ~)(field);
#define WAYBILL_DETAIL_PROBE(...) ~,
#define WAYBILL_DETAIL_PICK(...) WAYBILL_DETAIL_SECOND(__VA_ARGS__)
#define WAYBILL_DETAIL_SECOND(first, second, ...) second
#define WAYBILL_DETAIL_REQUIRED(name) waybill_visit(#name, waybill_struct.name, false)
#define WAYBILL_DETAIL_COUNT(field) +1  // NOLINT(bugprone-macro-parentheses)

namespace waybill {

/// A struct that has a WAYBILL_EVENT.
template <class T>
concept EventStruct = requires {
  waybill_event_type(detail::typed::Tag<T>{});
};

/// The event type that WAYBILL_EVENT has given to T.
template <EventStruct T>
inline constexpr std::string_view kEventType = waybill_event_type(detail::typed::Tag<T>{});

namespace detail::typed {

[[nodiscard]] inline std::string message_of(const Misfit& misfit) {
  return (misfit.field.empty() ? "the payload " : "the payload's field '" + misfit.field + "' ") + misfit.reason;
}

}  // namespace detail::typed

/// Reads a payload, such as Event::event_payload. It ignores unknown fields, and needs each field of T that is no
/// std::optional and not WAYBILL_DEFAULTED. Throws PayloadError.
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
    NewEvent event =
        new_event(std::move(event_no), std::move(about), std::string{kEventType<T>}, detail::typed::write(payload, {}));
    if constexpr (requires { waybill_event_topic(detail::typed::Tag<T>{}); })
      event.topic = std::string{waybill_event_topic(detail::typed::Tag<T>{})};
    return event;
  } catch (const detail::typed::Misfit& misfit) {
    throw InvalidEvent("event_payload", detail::typed::message_of(misfit));
  }
}

/// Does the same with new_event_no().
template <EventStruct T>
[[nodiscard]] NewEvent new_event(OrderingKey about, const T& payload) {
  return waybill::new_event(new_event_no(), std::move(about), payload);
}

/// Appends a struct to anything that the append_event() of new_event.hpp takes, and returns the event's number. That is
/// new, so there is no duplicate or conflict to check for. Throws as new_event() and `outbox.append()`.
template <class Outbox, EventStruct T>
std::string append_event(Outbox&& outbox, OrderingKey about, const T& payload) {
  const NewEvent event = waybill::new_event(std::move(about), payload);
  (void)waybill::append_event(outbox, event);
  return event.event_no;
}

/// Reads a T from an event and calls handlers with it. Headers that take typed handlers know only the declaration in
/// detail/typed_event.hpp, so that they need not include nlohmann_json.
template <class T>
struct detail::TypedEvent {
  static_assert(EventStruct<T>, "write WAYBILL_EVENT after the struct, in its namespace");

  [[nodiscard]] static std::string type() { return std::string{kEventType<T>}; }
  [[nodiscard]] static T read(const Event& event) { return read(event.event_payload); }
  [[nodiscard]] static T read(std::string_view payload) { return parse_payload<T>(payload); }

  /// Returns whether these CloudEvents attributes are those of a T.
  [[nodiscard]] static bool is_named_in(std::string_view attributes) {
    const auto json = typed::Json::parse(attributes, nullptr, false);
    const auto found = json.find("type");
    return found != json.end() && *found == type();
  }

  /// Calls a handler with the struct, and with the whole event too if it has a second parameter.
  template <class Function, class Whole>
  static void call(Function& function, T payload, const Whole& event) {
    if constexpr (std::is_invocable_v<Function&, T, const Whole&>)
      (void)function(std::move(payload), event);
    else
      (void)function(std::move(payload));
  }

  template <class Function>
  [[nodiscard]] static std::function<void(const Event&)> handler(Function function) {
    return [own = std::move(function)](const Event& event) mutable { call(own, read(event), event); };
  }
};

}  // namespace waybill
