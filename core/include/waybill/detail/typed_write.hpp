#pragma once
// Writes a struct of waybill/typed.hpp as JSON text, and refuses what could not be read back.
//
// The text is the same as nlohmann_json would write, with its sorted names, so that an event which is appended again
// counts as a duplicate. It is still built here and not by way of a Json value, because that holds every float as a
// double, and would write 21.3F as 21.299999237060547.
//
// write() chooses by the field's type, with the concepts of typed_fields.hpp; `Length` is a std::chrono::duration. For
// a `Struct`, waybill_fields() calls a visitor with each listed member. Path::fail() throws a Misfit that names the
// field.

#include <algorithm>
#include <array>
#include <charconv>
#include <cmath>
#include <map>

#include "waybill/detail/typed_fields.hpp"

namespace waybill::detail::typed {

[[nodiscard]] inline bool is_finite(const Json& json) {
  if (json.is_structured()) return std::all_of(json.begin(), json.end(), is_finite);
  return !json.is_number_float() || std::isfinite(json.get<double>());
}

[[nodiscard]] inline std::string write_json(const Json& json, const Path& path) try {
  // It would be written as null.
  if (!is_finite(json)) path.fail(json.is_structured() ? "has a number that is not finite" : "is not a finite number");
  return json.dump();
} catch (const Json::type_error&) {
  path.fail("has a text that is not UTF-8");
}

/// Writes the shortest text that reads back as this float. Where that saves nothing, or would not survive being read as
/// a double, it writes the float's exact value as a double.
[[nodiscard]] inline std::string write_float(float value, const Path& path) {
  std::array<char, 32> text{};
  char* const end = std::to_chars(text.data(), text.data() + text.size(), value).ptr;
  double read_back = 0;
  (void)std::from_chars(text.data(), end, read_back);
  // Readers round twice, to a double and then to a float. For very few floats, that gives a neighbour.
  const bool is_shorter = std::isfinite(value) && read_back != static_cast<double>(value);
  return is_shorter && static_cast<float>(read_back) == value ? std::string(text.data(), end) : write_json(value, path);
}

template <Time T>
[[nodiscard]] std::string write_time(T value, const Path& path) {
  using namespace std::chrono;
  const duration<double> since = value.time_since_epoch();
  if (since < sys_days{year{1} / 1 / 1}.time_since_epoch() || since >= sys_days{year{10000} / 1 / 1}.time_since_epoch())
    path.fail("is not a time between the years 1 and 9999");
  std::string text = format_time(floor<Duration>(value));
  if (const auto rest = duration_cast<nanoseconds>(value - floor<Duration>(value)).count(); rest != 0)
    text.insert(text.size() - 1, std::to_string(1000 + rest).substr(1));
  return write_json(text, path);
}

/// NLOHMANN_JSON_SERIALIZE_ENUM writes every value that it does not list as the first one. An enum with only a
/// to_json() of its own is not judged.
template <class Enum>
[[nodiscard]] bool enum_fails_round_trip(const Json& json, Enum value) try {
  return !json.is_number() && json.get<Enum>() != value;
} catch (const std::exception&) {
  return false;
}

/// Uses the type's own to_json().
template <class T>
[[nodiscard]] std::string write_with_own_to_json(const T& value, const Path& path) {
  static_assert(HasToJson<T>, "a field's type needs WAYBILL_FIELDS, or a to_json()");
  Json json;
  if constexpr (HasToJson<T>) json = value;
  if constexpr (std::is_enum_v<T>)
    if (enum_fails_round_trip(json, value)) path.fail("is no value of its enum");
  return write_json(json, path);
}

[[nodiscard]] inline std::string write_object(const std::map<std::string_view, std::string>& members,
                                              const Path& path) {
  std::string text = "{";
  for (const auto& [name, member] : members)
    text.append(text.size() > 1 ? "," : "").append(write_json(name, path)).append(":").append(member);
  return text += '}';
}

template <class T>
[[nodiscard]] std::string write(const T& value, const Path& path) {
  if constexpr (Struct<T>) {
    std::map<std::string_view, std::string> members;
    waybill_fields(Tag<T>{})(value, [&](const char* name, const auto& field, bool /*has_default*/) {
      members[name] = typed::write(field, {&path, name});
    });
    return write_object(members, path);
  } else if constexpr (Map<T>) {
    std::map<std::string_view, std::string> members;
    for (const auto& [key, item] : value) members[key] = typed::write(item, {&path, key});
    return write_object(members, path);
  } else if constexpr (Array<T> || List<T> || NumberMap<T>) {
    std::string text = "[";
    for (std::size_t at = 0; const auto& item : value) {
      const Path place{&path, {}, at};
      if (at++ > 0) text += ',';
      if constexpr (NumberMap<T>)
        text +=
            '[' + typed::write(item.first, {&place, {}, 0}) + ',' + typed::write(item.second, {&place, {}, 1}) + ']';
      else
        text += typed::write(item, place);
    }
    return text += ']';
  } else if constexpr (Optional<T>) {
    return value ? typed::write(*value, path) : "null";
  } else if constexpr (std::same_as<T, float>) {
    return write_float(value, path);
  } else if constexpr (Time<T>) {
    return write_time(value, path);
  } else if constexpr (Length<T>) {
    return typed::write(value.count(), path);
  } else {
    return write_with_own_to_json(value, path);
  }
}

}  // namespace waybill::detail::typed
