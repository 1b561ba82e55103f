#pragma once
// Objects for nlohmann's JSON types, written as a list of members. The library's own lists build three values for each
// member, with code to destroy them in every caller; a member here only points at its value.
//
// For example: set_members(object, {{"id", id}, {"error", error, !error.empty()}});

#include <initializer_list>
#include <optional>
#include <type_traits>

#include "waybill/time.hpp"

namespace waybill::detail {

/// A name and a value, which must both outlive it. A Timestamp becomes its text, and an empty optional becomes null.
template <class Json>
class NamedValue {
 public:
  /// The member is left out unless `is_present`.
  template <class Value>
  [[gnu::noinline]] NamedValue(const char* name, const Value& value, bool is_present = true) noexcept
      : name_(name), value_(&value), convert_(is_present ? convert<Value> : nullptr) {}
  [[gnu::noinline]] NamedValue(const char* name, const char* text, bool is_present = true) noexcept
      : name_(name), value_(text), convert_(is_present ? convert_text : nullptr) {}

  void add_to(Json& object) const {
    if (convert_ != nullptr) object[name_] = convert_(value_);
  }

 private:
  static Json of(Timestamp time) { return format_time(time); }
  template <class Value>
  static Json of(const std::optional<Value>& value) {
    return value ? of(*value) : Json();
  }
  template <class Value>
  static Json of(const Value& value) {
    return value;
  }
  template <class Value>
  static Json convert(const void* value) {
    return of(*static_cast<const Value*>(value));
  }
  static Json convert_text(const void* text) { return static_cast<const char*>(text); }

  const char* name_;
  const void* value_;
  Json (*convert_)(const void*);
};

template <class Json>
using Members = std::initializer_list<NamedValue<Json>>;

/// Sets members of an object. A null becomes an object first.
template <class Json>
void set_members(Json& object, std::type_identity_t<Members<Json>> members) {
  for (const NamedValue<Json>& member : members) member.add_to(object);
}

/// Appends an object to an array. A null becomes an array first.
template <class Json>
void push_object(Json& array, std::type_identity_t<Members<Json>> members) {
  array.push_back(Json::object());
  set_members(array.back(), members);
}

template <class Json>
[[nodiscard]] Json object_of(Members<Json> members) {
  Json object = Json::object();
  set_members(object, members);
  return object;
}

}  // namespace waybill::detail
