#pragma once
// The built-in sources, which copy a broker's messages or the rows in a database's log into a store as events, as
// `waybill consume` does (docs/concepts/consuming.md, docs/concepts/log.md). Programs link waybill::sources for this.

#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string>

#include "waybill/change_log.hpp"
#include "waybill/source.hpp"

namespace waybill {

struct BrokerSourceOptions {
  std::string url{};  ///< The broker and its topic or queue. `waybill urls` lists the options.
  /// When it is set, events are not stored. New ones go to `on_new`, and the store's inbox remembers them under this
  /// name, which has 1 to 64 characters.
  std::string inbox{};
  /// Is called outside of any transaction, and again with the same events after a crash. An exception ends the source.
  std::function<void(std::span<const Event>)> on_new{};
  std::size_t count{0};  ///< The source ends with the batch that makes so many new events; with 0 it never does.
};

/// Returns a source for ServedStore::sources. It acknowledges a message after its events are committed, drops an event
/// that comes again, and keeps a message that gives no event as a dead one. Throws ConfigError for wrong options.
[[nodiscard]] Source broker_source(BrokerSourceOptions options);

/// Does the same for a log of open_log() (waybill/backends/log.hpp); the options' URL is not used. With a store in
/// memory, the position in the log moves only behind events that are delivered, and those are purged at once.
[[nodiscard]] Source log_source(std::shared_ptr<const IChangeLog> log, BrokerSourceOptions options = {});

/// Makes the log feed the context's store from now on, although it has fed another one or the position is another
/// database's. No source may follow it meanwhile. A gap is recorded as a loss, and is filled from the table by the next
/// run. Throws StorageError.
void adopt_log(const IChangeLog& log, const SourceContext& context);
/// Sets where the next run begins: at a time of RFC 3339, at `end`, with all rows of the `table`, at PostgreSQL's LSN,
/// or behind MySQL's GTIDs or `FILE:OFFSET`. No source may follow the log meanwhile. Throws ConfigError and
/// StorageError.
void seek_log(const IChangeLog& log, const SourceContext& context, const std::string& place);

struct RereadResult {
  std::size_t read{0};        ///< The messages that now gave their events.
  std::size_t still_dead{0};  ///< The messages that still give none.
};

/// Reads the messages of this source that were kept as dead again, with the options that its URL has now. It does not
/// connect to the broker. It ends early when `goes_on`, which may be empty, returns false. Throws ConfigError and
/// StorageError.
RereadResult reread_messages(const BrokerSourceOptions& options, const SourceContext& context,
                             const std::function<bool()>& goes_on = {});
/// Does the same for the rows of a log, with the limits that the store has now.
RereadResult reread_rows(std::shared_ptr<const IChangeLog> log, const BrokerSourceOptions& options,
                         const SourceContext& context, const std::function<bool()>& goes_on = {});

}  // namespace waybill
