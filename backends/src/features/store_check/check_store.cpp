// Implements check_store(): finds a history in which a store differs from the in-memory one, and shrinks it.

#include <algorithm>

#include "features/store_check/checked_store.hpp"

namespace waybill::testing::check {
namespace {

constexpr std::size_t kMostItemsShown = 6;

struct Difference {
  std::vector<StoreCommand> history;  ///< It ends with the command that shows the difference.
  std::string words;
};

/// Plays the history on two new stores. What a command has left is read through the other connection.
std::optional<Difference> find_difference(const MakeStore& make, std::vector<StoreCommand> history) {
  CheckedStore reference(reference_store);
  CheckedStore checked(make);
  for (std::size_t at = 0; at < history.size(); ++at) {
    const auto compare = [&](const StoreCommand& command) {
      return difference_between(command.play(reference), command.play(checked));
    };
    const std::size_t other = 1 - history[at].connection;
    std::string words = compare(history[at]);
    if (!words.empty())
      words.insert(0, "At the last command, ");
    else if (words = compare({{}, [other](CheckedStore& store, auto&, auto) { return store.contents(other); }});
             !words.empty())
      words.insert(0, "When connection " + std::to_string(other + 1) + " then reads all events and notes, ");
    if (words.empty()) continue;
    history.resize(at + 1);
    return Difference{std::move(history), std::move(words)};
  }
  return std::nullopt;
}

/// Leaves runs of a list's elements out, of half its length at first and of one at last, wherever `still_differs`
/// agrees. The list may become shorter meanwhile. Returns whether anything was left out.
bool leave_out_runs(const std::function<std::size_t()>& size,
                    const std::function<bool(std::ptrdiff_t, std::ptrdiff_t)>& still_differs) {
  bool has_shrunk = false;
  for (std::size_t length = size() / 2; length > 0; length /= 2)
    for (std::size_t first = 0; first + length <= size() && length < size();) {
      if (still_differs(static_cast<std::ptrdiff_t>(first), static_cast<std::ptrdiff_t>(first + length)))
        has_shrunk = true;
      else
        first += length;
    }
  return has_shrunk;
}

/// Leaves out commands, and then events of their batches, until each that remains is needed for a difference.
Difference shrink(const MakeStore& make, Difference found) {
  const auto accept = [&](std::vector<StoreCommand> shorter) {
    std::optional<Difference> difference = find_difference(make, std::move(shorter));
    if (!difference) return false;
    found = *std::move(difference);
    return true;
  };
  for (bool has_shrunk = true; has_shrunk;) {
    has_shrunk = leave_out_runs([&] { return found.history.size(); },
                                [&](std::ptrdiff_t first, std::ptrdiff_t last) {
                                  std::vector<StoreCommand> shorter = found.history;
                                  shorter.erase(shorter.begin() + first, shorter.begin() + last);
                                  return accept(std::move(shorter));
                                });
    for (std::size_t at = 0; at < found.history.size(); ++at)
      has_shrunk |= leave_out_runs([&] { return at < found.history.size() ? found.history[at].batch.size() : 0; },
                                   [&](std::ptrdiff_t first, std::ptrdiff_t last) {
                                     std::vector<StoreCommand> shorter = found.history;
                                     std::vector<BatchItem>& batch = shorter[at].batch;
                                     batch.erase(batch.begin() + first, batch.begin() + last);
                                     return accept(std::move(shorter));
                                   });
  }
  return found;
}

std::string report_of(const Difference& found, std::uint64_t seed) {
  std::string text = "Your store differs from the in-memory store (seed " + std::to_string(seed) +
                     "). Both begin empty, with the clock at +0s.\n";
  std::size_t number = 0;
  for (const StoreCommand& command : found.history) {
    text += "  " + std::to_string(++number) + ". ";
    if (command.uses_connection) text += "Connection " + std::to_string(command.connection + 1) + " ";
    text += command.text + "\n";
    for (std::size_t at = 0; at < std::min(command.batch.size(), kMostItemsShown); ++at)
      text += "       " + command.batch[at].text + "\n";
    if (command.batch.size() > kMostItemsShown)
      text += "       and " + std::to_string(command.batch.size() - kMostItemsShown) + " more like those\n";
  }
  return text + found.words + ".";
}

}  // namespace
}  // namespace waybill::testing::check

namespace waybill::testing {

Violations check_store(const MakeStore& make, const StoreCheckOptions& options) {
  for (std::size_t number = 0; number < options.histories; ++number)
    if (auto found = check::find_difference(make, check::random_history(options.seed, number)))
      return {check::report_of(check::shrink(make, *std::move(found)), options.seed)};
  return {};
}

}  // namespace waybill::testing
