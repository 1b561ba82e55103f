#pragma once
// Types that only a successful check can make, so that a payload is parsed once on its way into a store. None of them
// lets its payload be changed. This header is internal.

#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "waybill/event.hpp"
#include "waybill/limits.hpp"

namespace waybill::detail {

/// Borrows a text that is JSON, and whose members have kMaxJsonDepth levels at most.
class CheckedJson {
 public:
  [[nodiscard]] static std::optional<CheckedJson> of(std::string_view text);
  [[nodiscard]] std::string_view text() const noexcept { return text_; }

 private:
  explicit CheckedJson(std::string_view text) : text_(text) {}
  std::string_view text_;
};

/// An event whose payload is known to be JSON. The other limits are cheap to check, and differ among stores.
class CheckedEvent {
 public:
  /// Reads the line as parse_event() does. Throws InvalidEvent.
  explicit CheckedEvent(CheckedJson line);
  /// Moves from the event, unless it throws InvalidEvent with the words of find_violation().
  CheckedEvent(NewEvent&& event, const Limits& limits);

  [[nodiscard]] const NewEvent& get() const noexcept { return event_; }
  [[nodiscard]] NewEvent release() && { return std::move(event_); }
  /// Does what find_violation() does.
  [[nodiscard]] std::optional<FieldError> violation(const Limits& limits) const;

 private:
  friend class CheckedBatch;
  NewEvent event_;
};

/// Checked events side by side, as append() takes them. Thread-compatible.
class CheckedBatch {
 public:
  void add(CheckedEvent&& event) { events_.push_back(std::move(event.event_)); }
  void clear() noexcept { events_.clear(); }
  [[nodiscard]] std::span<const NewEvent> events() const noexcept { return events_; }
  /// Lets `change` alter an event, such as its number. It sees no payload, and any that it sets is dropped.
  template <class Change>
  void relabel(std::size_t at, Change change) {
    NewEvent& event = events_.at(at);
    std::string payload = std::exchange(event.event_payload, {});
    try {
      change(event);
    } catch (...) {
      event.event_payload = std::move(payload);
      throw;
    }
    event.event_payload = std::move(payload);
  }

  /// A scope guard that tells a store's validation that this batch is checked already. append() has a fixed signature
  /// and may be wrapped in decorators, so the fact can't be passed as an argument. Instead, while the guard lives,
  /// checks on this thread recognize the batch's events by their addresses. A copy of an event is checked in full.
  class Proof {
   public:
    explicit Proof(const CheckedBatch& batch) noexcept;
    ~Proof();
    Proof(const Proof&) = delete;
    Proof& operator=(const Proof&) = delete;

   private:
    const CheckedBatch* outer_;
  };

 private:
  std::vector<NewEvent> events_;
};

}  // namespace waybill::detail
