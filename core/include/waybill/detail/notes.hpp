#pragma once
// The notes that Waybill keeps in a store, and the way to change one that several processes write.

#include <functional>
#include <string>
#include <string_view>

#include "waybill/event_repository.hpp"

namespace waybill {
namespace notes {

inline constexpr std::string_view kPartitions = "partitions ";

}  // namespace notes

/// Changes a note atomically: `edit` gets its text, "" if it was never set, and runs again when somebody else was
/// faster. Writes nothing if the text stays as it is. Throws StorageError, `busy` if others keep changing the note.
void edit_note(IEventQueries& store, std::string_view name, const std::function<void(std::string&)>& edit);

}  // namespace waybill
