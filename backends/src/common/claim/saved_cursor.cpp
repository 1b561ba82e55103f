#include "common/claim/saved_cursor.hpp"

#include <charconv>

#include "common/counters.hpp"
#include "waybill/detail/notes.hpp"

namespace waybill::backends {
namespace {

std::string terms_in_words(const ClaimRequest& request) {
  if (request.ordering != Ordering::aggregate) return {};
  std::string terms = request.dead_head == DeadHead::skip ? "skip" : "block";
  for (const RouteRule& rule : request.routes) terms.append(rule.take ? "+" : "-").append(rule.pattern.to_string());
  return terms;
}

}  // namespace

void SavedCursor::before_claim(const ClaimRequest& request) {
  std::string terms = terms_in_words(request);
  if (terms == terms_) return;
  if (!terms.empty()) {
    note_ = notes::named(notes::kCursor, std::to_string(Partitions::hash_of(terms)));
    const std::string text = read_note(store_, note_).value_or("");
    saved_ = 0;
    (void)std::from_chars(text.data(), text.data() + text.size(), saved_);
  }
  store_.guarded("claim", [&] { cursor_().resume_at(terms.empty() ? 0 : saved_); });
  terms_ = std::move(terms);
}

void SavedCursor::after_claim(const ClaimResult& result) noexcept {
  if (terms_.empty()) return;
  try {
    const std::int64_t place = store_.guarded("claim", [&] { return cursor_().place(); });
    const auto now = std::chrono::steady_clock::now();
    const bool is_walking = result.more && result.events.empty();
    if (place == saved_ || (is_walking && now - saved_at_ < std::chrono::seconds{1})) return;
    saved_at_ = now;
    write_note(store_, note_, std::to_string(saved_ = place));
  } catch (const std::exception&) {
    // The claim itself has succeeded. The next start only has to scan further.
  }
}

}  // namespace waybill::backends
