#pragma once
// Reads a struct of waybill/typed.hpp from JSON.
//
// read() chooses by the field's type, with the concepts of typed_fields.hpp; `Length` is a std::chrono::duration. For a
// `Struct`, waybill_fields() calls a visitor with each listed member. A value that does not fit makes Path::fail() or
// Path::require() throw a Misfit, which names the field.

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>

#include "waybill/detail/typed_fields.hpp"

namespace waybill::detail::typed {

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

template <std::floating_point T>
[[nodiscard]] T read_real(const Json& json, const Path& path) {
  path.require(json.is_number(), "a number", json);
  if constexpr (std::same_as<T, float>) {
    // The shortest form of the largest float is a little above it, and rounds to it.
    constexpr double kLargest = std::numeric_limits<float>::max();
    if (std::abs(json.get<double>()) > kLargest * (1 + 0x1p-25)) path.fail("is too large for its type");
    return static_cast<float>(std::clamp(json.get<double>(), -kLargest, kLargest));
  } else {
    return json.get<T>();
  }
}

/// parse_time() keeps microseconds, so the seventh to ninth decimals are read from the text and added. Digits that the
/// type has no room for are cut off.
template <Time T>
[[nodiscard]] T read_time(const Json& json, const Path& path) {
  using Unit = typename T::duration;
  using Seconds = std::chrono::duration<double>;
  path.require(json.is_string(), "a string", json);
  const auto& text = json.get_ref<const std::string&>();
  const std::optional<Timestamp> time = parse_time(text);
  if (!time) path.fail("must be a time such as 2027-01-31T12:00:00Z");
  if (std::chrono::abs(Seconds{time->time_since_epoch()}) >= Seconds{Unit::max()} - Seconds{1})
    path.fail("is too far from 1970 for its type");
  const std::size_t point = std::min(text.find('.'), text.size() - 1) + 1;
  std::string digits = text.substr(point, text.find_first_not_of("0123456789", point) - point);
  digits.resize(9, '0');
  const std::chrono::nanoseconds rest{std::stoi(digits.substr(6))};
  return std::chrono::floor<Unit>(*time) + std::chrono::floor<Unit>(rest);
}

/// Uses the type's own from_json().
template <class T>
void read_other(const Json& json, T& value, const Path& path) {
  static_assert(!std::same_as<T, std::string_view>, "a view would outlive the payload: use std::string");
  static_assert(HasFromJson<T> || std::same_as<T, std::string_view>,
                "a field's type needs WAYBILL_FIELDS, or a from_json()");
  if constexpr (HasFromJson<T>) {
    try {
      value = json.get<T>();
    } catch (const std::exception& error) {
      path.fail(std::string("can't be read: ") + error.what());
    }
    // NLOHMANN_JSON_SERIALIZE_ENUM takes every unknown value for the first enumerator.
    if constexpr (std::is_enum_v<T>)
      if (Json(value) != json) path.fail("is no value of its enum");
  }
}

template <class T>
void read(const Json& json, T& value, const Path& path);

template <class T>
void read_items(const Json& json, T& value, const Path& path) {
  path.require(json.is_array(), "an array", json);
  if constexpr (Array<T>) {
    if (json.size() != value.size()) path.fail("must have the length " + std::to_string(value.size()));
  } else {
    value.clear();
  }
  for (std::size_t at = 0; at < json.size(); ++at) {
    const Path place{&path, {}, at};
    if constexpr (Array<T>) {
      typed::read(json[at], value[at], place);
    } else if constexpr (NumberMap<T>) {
      if (!json[at].is_array() || json[at].size() < 2) place.fail("must be an array of a key and a value");
      std::pair<typename T::key_type, typename T::mapped_type> item{};
      typed::read(json[at][0], item.first, {&place, {}, 0});
      typed::read(json[at][1], item.second, {&place, {}, 1});
      value.insert(std::move(item));
    } else {
      typename T::value_type item{};
      typed::read(json[at], item, place);
      value.insert(value.end(), std::move(item));
    }
  }
}

template <class T>
void read(const Json& json, T& value, const Path& path) {
  if constexpr (Struct<T>) {
    path.require(json.is_object(), "an object", json);
    waybill_fields(Tag<T>{})(value, [&]<class Field>(const char* name, Field& field, bool has_default) {
      if (const auto found = json.find(name); found != json.end())
        typed::read(*found, field, {&path, name});
      else if (!Optional<Field> && !has_default)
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
    value = read_real<T>(json, path);
  } else if constexpr (std::same_as<T, std::string>) {
    path.require(json.is_string(), "a string", json);
    value = json.get<std::string>();
  } else if constexpr (Time<T>) {
    value = read_time<T>(json, path);
  } else if constexpr (Length<T>) {
    typename T::rep count{};
    typed::read(json, count, path);
    value = T{count};
  } else if constexpr (Map<T>) {
    path.require(json.is_object(), "an object", json);
    value.clear();
    for (const auto& entry : json.items()) typed::read(entry.value(), value[entry.key()], {&path, entry.key()});
  } else if constexpr (Array<T> || List<T> || NumberMap<T>) {
    read_items(json, value, path);
  } else {
    typed::read_other(json, value, path);
  }
}

}  // namespace waybill::detail::typed
