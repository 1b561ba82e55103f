#pragma once
// Forward declarations and traits that let a header accept typed events (waybill/typed.hpp) without including
// nlohmann_json.

#include <functional>
#include <stdexcept>
#include <string>
#include <type_traits>
#include <utility>

#include "waybill/detail/cxx20.hpp"

/// Marks the overload that a handler with a result chooses. A warning inside a template of ours would be hidden with
/// those of all system headers, but that of a deprecated function is given where the program calls it.
#define WAYBILL_DETAIL_IGNORES_RESULT \
  [[deprecated("the handler's result is ignored, and its event counts as delivered: throw to fail, and return void")]]

namespace waybill {

/// A payload does not fit the struct that it is read into. The text names the field, and not its value.
class PayloadError : public std::runtime_error {
 public:
  PayloadError(std::string field, const std::string& what) : std::runtime_error(what), field_(std::move(field)) {}
  /// Returns a path such as `lines[2].cents`, or an empty text for the payload as a whole.
  [[nodiscard]] const std::string& field() const noexcept { return field_; }

 private:
  std::string field_;
};

}  // namespace waybill

namespace waybill::detail {

/// If the compiler calls this type incomplete, include waybill/typed.hpp.
template <class T>
struct TypedEvent;

/// Is only declared, for decltype. std::function deduces the signature of a handler, and this picks its first
/// parameter.
template <class Result, class First, class... Others>
std::remove_cvref_t<First> first_parameter(const std::function<Result(First, Others...)>&);

template <class T, class Function>
struct PayloadDeduction {
  using Type = T;
};
template <class Function>
struct PayloadDeduction<void, Function> {};
template <class Function>
requires requires(Function function) { detail::first_parameter(std::function{function}); }
struct PayloadDeduction<void, Function> {
  using Type = decltype(detail::first_parameter(std::function{std::declval<Function>()}));
};

/// Is T, or if that is void, the struct that the handler takes. A handler that takes `auto` does not tell.
template <class T, class Function>
using PayloadOf = typename PayloadDeduction<T, Function>::Type;

template <class Function, class... Arguments>
concept HasResult = !std::is_void_v<std::invoke_result_t<Function&, Arguments...>>;

/// Holds if a handler of T returns a value. It may take the struct alone, or the struct and the whole event (`Whole`).
template <class Function, class T, class Whole>
concept TypedHasResult = HasResult<Function, T, const Whole&> ||
    (!std::is_invocable_v<Function&, T, const Whole&> && HasResult<Function, T>);

}  // namespace waybill::detail
