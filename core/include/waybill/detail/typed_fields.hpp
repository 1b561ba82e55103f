#pragma once
// Converts structs to JSON and back, for waybill/typed.hpp. nlohmann_json's own conversions name no field for a wrong
// type, and cut a number down to size in silence.

#include <cmath>
#include <concepts>
#include <cstdint>
#include <limits>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

#include "waybill/detail/cxx20.hpp"

namespace waybill::detail::typed {

using Json = nlohmann::json;

/// Says which field does not fit, and why. The reason never quotes a value.
struct Misfit {
  std::string field;
  std::string reason;
};

/// The way to a value. It becomes a text only for an error.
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

/// Finds what the macros have declared in the namespace of T, and not that of a base class.
template <class T>
struct Tag {};

// clang-format off
template <class T>
concept Struct = requires { waybill_fields(Tag<T>{}); };
template <class T>
concept Optional = std::same_as<T, std::optional<typename T::value_type>>;
template <class T>
concept Map = std::same_as<typename T::key_type, std::string> && requires { typename T::mapped_type; };
template <class T>
concept Array = requires(T array) { std::tuple_size<T>::value; array.begin(); };
template <class T>
concept List = !nlohmann::detail::is_basic_json<T>::value && !requires { typename T::traits_type; } &&
               !requires { typename T::mapped_type; } &&
               requires(T list, typename T::value_type item) { list.insert(list.end(), std::move(item)); };
// clang-format on

template <std::integral T>
[[nodiscard]] T read_integer(const Json& json, const Path& path) {
  using Range = std::numeric_limits<T>;
  path.require(json.is_number(), "a number", json);
  // Other languages write 5 as 5.0. From 2^53 on, such a number may have been rounded.
  const auto real = json.get<double>();
  const bool is_whole = json.is_number_integer() || (std::abs(real) < 0x1p53 && std::trunc(real) == real);
  if (is_whole && (real < 0 ? std::cmp_greater_equal(json.get<std::int64_t>(), +Range::min())
                            : std::cmp_less_equal(json.get<std::uint64_t>(), +Range::max())))
    return json.get<T>();
  path.fail("must be a whole number from " + std::to_string(+Range::min()) + " to " + std::to_string(+Range::max()));
}

/// Uses the type's own from_json().
template <class T>
void read_other(const Json& json, T& value, const Path& path) {
  try {
    value = json.get<T>();
  } catch (const std::exception& error) {
    path.fail(std::string("can't be read: ") + error.what());
  }
  // NLOHMANN_JSON_SERIALIZE_ENUM takes every unknown value for the first enumerator.
  if constexpr (std::is_enum_v<T>)
    if (Json(value) != json) path.fail("is no value of its enum");
}

template <class T>
void read(const Json& json, T& value, const Path& path) {
  if constexpr (Struct<T>) {
    path.require(json.is_object(), "an object", json);
    waybill_fields(Tag<T>{})(value, [&]<class Field>(const char* name, Field& field) {
      if (const auto found = json.find(name); found != json.end())
        typed::read(*found, field, {&path, name});
      else if (!Optional<Field>)
        Path{&path, name}.fail("is missing");
    });
  } else if constexpr (Optional<T>) {
    json.is_null() ? value.reset() : typed::read(json, value.emplace(typename T::value_type{}), path);
  } else if constexpr (std::same_as<T, bool>) {
    path.require(json.is_boolean(), "true or false", json);
    value = json.get<bool>();
  } else if constexpr (std::integral<T>) {
    value = read_integer<T>(json, path);
  } else if constexpr (std::floating_point<T>) {
    path.require(json.is_number(), "a number", json);
    if (std::abs(json.get<long double>()) > static_cast<long double>(std::numeric_limits<T>::max()))
      path.fail("is too large for its type");
    value = json.get<T>();
  } else if constexpr (std::same_as<T, std::string>) {
    path.require(json.is_string(), "a string", json);
    value = json.get<std::string>();
  } else if constexpr (Map<T>) {
    path.require(json.is_object(), "an object", json);
    value.clear();
    for (const auto& entry : json.items()) typed::read(entry.value(), value[entry.key()], {&path, entry.key()});
  } else if constexpr (Array<T>) {
    path.require(json.is_array(), "an array", json);
    if (json.size() != value.size()) path.fail("must have the length " + std::to_string(value.size()));
    for (std::size_t at = 0; at < json.size(); ++at) typed::read(json[at], value[at], {&path, {}, at});
  } else if constexpr (List<T>) {
    path.require(json.is_array(), "an array", json);
    value.clear();
    for (std::size_t at = 0; at < json.size(); ++at) {
      typename T::value_type item{};
      typed::read(json[at], item, {&path, {}, at});
      value.insert(value.end(), std::move(item));
    }
  } else {
    static_assert(!std::same_as<T, std::string_view>, "a view would outlive the payload: use std::string");
    typed::read_other(json, value, path);
  }
}

inline void require_utf8(const Json& json, const Path& path) {
  try {
    if (json.is_string() || json.is_structured()) (void)json.dump();
  } catch (const Json::type_error&) {
    path.fail("has a text that is not UTF-8");
  }
}

template <class T>
[[nodiscard]] Json write(const T& value, const Path& path) {
  Json json;
  if constexpr (Struct<T>) {
    json = Json::object();
    waybill_fields(Tag<T>{})(value, [&](const char* name, const auto& field) {
      json[name] = typed::write(field, {&path, name});
    });
  } else if constexpr (Optional<T>) {
    if (value) json = typed::write(*value, path);
  } else if constexpr (Map<T>) {
    json = Json::object();
    for (const auto& [key, item] : value) {
      require_utf8(key, path);
      json[key] = typed::write(item, {&path, key});
    }
  } else if constexpr (Array<T> || List<T>) {
    json = Json::array();
    for (const auto& item : value) json.push_back(typed::write(item, {&path, {}, json.size()}));
  } else {
    static_assert(std::is_constructible_v<Json, const T&>, "a field's type needs WAYBILL_FIELDS, or a to_json()");
    json = value;
    // It would be written as null, which no handler could read back.
    if (json.is_number_float() && !std::isfinite(json.get<double>())) path.fail("is not a finite number");
    require_utf8(json, path);
  }
  return json;
}

}  // namespace waybill::detail::typed
