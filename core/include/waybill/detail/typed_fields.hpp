#pragma once
// What reading and writing a struct of waybill/typed.hpp have in common: the kinds of fields, and their paths.
// nlohmann_json's own conversions name no field for a wrong type, and cut a number down to size in silence.
//
// For a struct T, the macros of typed.hpp declare a function `waybill_fields(Tag<T>)`. It returns a callable that takes
// the struct and a visitor, and calls `visitor(name, member, has_default)` for each listed field.

#include <chrono>
#include <concepts>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "waybill/time.hpp"

namespace waybill::detail::typed {

using Json = nlohmann::json;

/// The exception for a value that does not match its field's type. The reason never quotes the value.
struct Misfit {
  std::string field;
  std::string reason;
};

/// The location of a value in a payload, as a linked list on the stack. It is turned into text only for an error.
struct Path {
  const Path* parent{nullptr};
  std::string_view name{};
  std::optional<std::size_t> index{};

  [[nodiscard]] std::string text() const {
    std::string way = parent == nullptr ? "" : parent->text();
    if (index) return way.append("[").append(std::to_string(*index)).append("]");
    return way.append(way.empty() ? "" : ".").append(name);
  }
  [[noreturn]] void fail(std::string reason) const { throw Misfit{text(), std::move(reason)}; }
  void require(bool fits, const char* wanted, const Json& found) const {
    if (fits) return;
    const char* article = found.is_null() ? "" : found.is_structured() ? "an " : "a ";
    fail(std::string("must be ") + wanted + ", but is " + article + found.type_name());
  }
};

/// The argument by which argument-dependent lookup finds what the macros have declared in the namespace of T. Unlike a
/// T, it does not convert to a base class, whose fields would otherwise be found for a derived struct.
template <class T>
struct Tag {};

// clang-format off
template <class T>
concept Struct = requires { waybill_fields(Tag<T>{}); };
template <class T>
concept Optional = std::same_as<T, std::optional<typename T::value_type>>;
template <class T>
concept Map = std::same_as<typename T::key_type, std::string> && requires { typename T::mapped_type; };
/// A map with numbers as its keys. As in nlohmann_json, it is written as an array of [key, value] pairs.
template <class T>
concept NumberMap = std::is_arithmetic_v<typename T::key_type> && requires { typename T::mapped_type; };
template <class T>
concept Array = requires(T array) { std::tuple_size<T>::value; array.begin(); };
template <class T>
concept List = !nlohmann::detail::is_basic_json<T>::value && !requires { typename T::traits_type; } &&
               !requires { typename T::mapped_type; } &&
               requires(T list, typename T::value_type item) { list.insert(list.end(), std::move(item)); };
template <class T>
concept HasToJson = std::is_constructible_v<Json, const T&>;
template <class T>
concept HasFromJson = requires(const Json& json) { json.get<T>(); };
// A std::chrono::duration, and a time point of the system clock. Neither concept holds if the program has its own JSON
// conversion for the type, which is then used instead.
template <class T>
concept Length = std::same_as<T, std::chrono::duration<typename T::rep, typename T::period>> &&
                 !HasToJson<T> && !HasFromJson<T>;
template <class T>
concept Time = std::same_as<T, std::chrono::sys_time<typename T::duration>> && std::integral<typename T::rep> &&
               !HasToJson<T> && !HasFromJson<T>;
// clang-format on

/// Converts to any type, so T has at least N members if `T{AnyMember<T>{}, ...}` compiles with N of them. It does not
/// convert to a base class of T, so that the members of the base are counted one by one.
template <class T>
struct AnyMember {
  template <class Member>
  requires(!std::is_base_of_v<Member, T>) operator Member() const;
};

// clang-format off
template <class T, class... Members>
concept AggregateOf = std::is_aggregate_v<T> && requires { T{Members{}...}; };
// clang-format on

template <class T, std::size_t... kAt>
constexpr bool is_initializable_from_n(std::index_sequence<kAt...> /*places*/) {
  return AggregateOf<T, decltype(static_cast<void>(kAt), AnyMember<T>{})...>;
}

/// Warns if T is known to have more members than are listed. Only those of an aggregate can be counted.
///
/// GCC gives the warning at the last token that it has read, and drops it if that is from a macro of a system header.
/// So the macro initialises this from an expression that ends with the program's own name of the struct, and needs no
/// object: the address of a local class's `operator T`.
template <class T, std::size_t kListed, bool = is_initializable_from_n<T>(std::make_index_sequence<kListed + 1>{})>
struct MemberCheck {
  template <class Any>
  constexpr MemberCheck(Any /*unused*/) {}
};
template <class T, std::size_t kListed>
struct MemberCheck<T, kListed, true> {
  template <class Any>
  [[deprecated("events lack a member that is not listed: list it, or write WAYBILL_OMITTED(member)")]]  //
  constexpr MemberCheck(Any /*unused*/) {}
};

}  // namespace waybill::detail::typed
