#pragma once
// The one header for applications: write events in your own transactions, deliver them, and look after them.
// Link the CMake target waybill::waybill. See docs/start/embedding.md.
//
// The outboxes for your own connection to a server are not included, since they need that server's driver: they are
// in waybill/backends/mysql_outbox.hpp and waybill/backends/postgres_outbox.hpp.

#include "waybill/admin.hpp"                     // search, retry and cancel events
#include "waybill/appender.hpp"                  // append from many threads
#include "waybill/backends/memory.hpp"           // a store in memory
#include "waybill/backends/open.hpp"             // open a store by its URL
#include "waybill/backends/sqlite.hpp"           // append in your own SQLite transaction
#include "waybill/error.hpp"                     // StorageError, ConfigError, TransportError
#include "waybill/health.hpp"                    // why an event waits
#include "waybill/new_event.hpp"                 // build an event
#include "waybill/relay_runner.hpp"              // StopOnSignals
#include "waybill/relay_service.hpp"             // a whole relay
#include "waybill/rules.hpp"                     // presets
#include "waybill/subscriptions.hpp"             // manage subscriptions
#include "waybill/transports/connectors.hpp"     // the destinations of this build
#include "waybill/transports/handler_relay.hpp"  // deliver to C++ functions
#include "waybill/verdict.hpp"                   // whether the process can work, and events arrive
#include "waybill/version.hpp"                   // WAYBILL_VERSION
