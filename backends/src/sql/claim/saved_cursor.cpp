// Saves the cursor of ordered claims in a note and restores it, so that a restarted relay need not scan past
// all blocked events again.

#include "sql/claim/saved_cursor.hpp"

#include "core/internal/notes.hpp"
#include "core/internal/text.hpp"

namespace waybill::backends {
namespace {

/// Holds the id at which ordered claims continue after a restart. Its name ends in a hash of describe_claim_kind().
constexpr Note<std::int64_t> kCursorNote{
    "cursor ", [](std::string_view text) { return detail::parse_number<std::int64_t>(text).value_or(0); },
    [](const std::int64_t& id) { return std::to_string(id); }};

std::string describe_claim_kind(const ClaimRequest& request) {
  if (request.ordering != Ordering::aggregate) return {};
  std::string kind = request.dead_head == DeadHead::skip ? "skip" : "block";
  for (const RouteRule& rule : request.routes) kind.append(rule.take ? "+" : "-").append(rule.pattern.to_string());
  return kind;
}

}  // namespace

void SavedCursor::before_claim(const ClaimRequest& request) {
  std::string kind = describe_claim_kind(request);
  if (kind == claim_kind_) return;
  if (!kind.empty()) {
    entry_name_ = notes::named(kCursorNote, std::to_string(Partitions::hash_of(kind)));
    saved_cursor_id_ = kCursorNote.with_name(entry_name_).read(store_);
  }
  store_.guarded("claim", [&] { cursor_().resume_at(kind.empty() ? 0 : saved_cursor_id_); });
  claim_kind_ = std::move(kind);
}

void SavedCursor::after_claim(const ClaimResult& result) noexcept {
  if (claim_kind_.empty()) return;
  try {
    const std::int64_t place = store_.guarded("claim", [&] { return cursor_().position(); });
    const auto now = std::chrono::steady_clock::now();
    const bool is_walking = result.more && result.events.empty();
    if (place == saved_cursor_id_ || (is_walking && now - saved_at_ < std::chrono::seconds{1})) return;
    saved_at_ = now;
    kCursorNote.with_name(entry_name_).write(store_, saved_cursor_id_ = place);
  } catch (const std::exception&) {
    // The claim itself has succeeded. The next start only has to scan further.
  }
}

}  // namespace waybill::backends
