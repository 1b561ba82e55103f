# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(backends SOURCES
  src/builtin.cpp
  src/open.cpp
  src/common/adopted_copies.cpp
  src/common/adopted_copies_init.cpp
  src/common/adopted_delivery_key.cpp
  src/common/adopted_fields.cpp
  src/common/adopted_filters.cpp
  src/common/adopted_key_reuse.cpp
  src/common/adopted_keys.cpp
  src/common/adopted_registration.cpp
  src/common/adopted_schema.cpp
  src/common/adopted_show.cpp
  src/common/adopted_sql.cpp
  src/common/adopted_store.cpp
  src/common/adopted_table.cpp
  src/common/adopted_values.cpp
  src/common/ages.cpp
  src/common/backups.cpp
  src/common/claim_passes.cpp
  src/common/clock_watch.cpp
  src/common/column_times.cpp
  src/common/consuming.cpp
  src/common/counters.cpp
  src/common/drift.cpp
  src/common/drift_findings.cpp
  src/common/init_run.cpp
  src/common/new_event_cursor.cpp
  src/common/positions.cpp
  src/common/queries.cpp
  src/common/raw_value.cpp
  src/common/refused_rows.cpp
  src/common/repetitions.cpp
  src/common/requests.cpp
  src/common/rollup.cpp
  src/common/saved_cursor.cpp
  src/common/schema.cpp
  src/common/sql_template.cpp
  src/common/statements.cpp
  src/common/stored_ages.cpp
  src/common/subscription_changes.cpp
  src/common/subscription_tables.cpp
  src/common/table_facts.cpp
  src/common/table_shape.cpp
  src/common/time_zone.cpp
  src/common/unoffered.cpp
  src/common/write_once_rows.cpp
  src/common/zone_watch.cpp
  src/memory/memory_repository.cpp
  src/memory/memory_subscriptions.cpp
  src/memory/memory_write_once.cpp)
target_include_directories(waybill_backends PRIVATE src)
target_link_libraries(waybill_backends PUBLIC waybill::core)
# Archive and purge heed the subscriptions of a store in every build. Tests need them all.
if(NOT (WAYBILL_WITH_SUBSCRIPTIONS OR WAYBILL_BUILD_TESTS))
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITHOUT_SUBSCRIPTIONS=1)
endif()

if(WAYBILL_WITH_SQLITE)
  if(NOT TARGET SQLiteCpp)  # an outer project may have built it
    find_package(SQLiteCpp REQUIRED)
  endif()
  target_sources(waybill_backends PRIVATE
    src/sqlite/sqlite_backup.cpp
    src/sqlite/sqlite_buffer.cpp
    src/sqlite/sqlite_claim.cpp
    src/sqlite/sqlite_clock.cpp
    src/sqlite/sqlite_connection.cpp
    src/sqlite/sqlite_delivery.cpp
    src/sqlite/sqlite_diagnose.cpp
    src/sqlite/sqlite_dialect.cpp
    src/sqlite/sqlite_errors.cpp
    src/sqlite/sqlite_losses.cpp
    src/sqlite/sqlite_mark.cpp
    src/sqlite/sqlite_options.cpp
    src/sqlite/sqlite_outbox.cpp
    src/sqlite/sqlite_pace.cpp
    src/sqlite/sqlite_quarantine.cpp
    src/sqlite/sqlite_queries.cpp
    src/sqlite/sqlite_repository.cpp
    src/sqlite/sqlite_reserve.cpp
    src/sqlite/sqlite_rollup.cpp
    src/sqlite/sqlite_schema.cpp
    src/sqlite/sqlite_shape.cpp
    src/sqlite/sqlite_statement.cpp
    src/sqlite/sqlite_store.cpp
    src/sqlite/sqlite_table.cpp
    src/sqlite/sqlite_time_forms.cpp
    src/sqlite/sqlite_types.cpp
    src/sqlite/sqlite_units.cpp
    src/sqlite/sqlite_upkeep.cpp
    src/sqlite/sqlite_wakeup.cpp
    src/sqlite/sqlite_write_once.cpp
    src/sqlite/sqlite_writer.cpp)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_SQLITE=1)
  target_link_libraries(waybill_backends PRIVATE SQLiteCpp $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_sqlite)
endif()

if(WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES)
  target_sources(waybill_backends PRIVATE
    src/remote/remote_claim.cpp
    src/remote/remote_clock.cpp
    src/remote/remote_connection.cpp
    src/remote/remote_delivery.cpp
    src/remote/remote_dump.cpp
    src/remote/remote_list.cpp
    src/remote/remote_locks.cpp
    src/remote/remote_queries.cpp
    src/remote/remote_rollup.cpp
    src/remote/remote_sessions.cpp
    src/remote/remote_store.cpp
    src/remote/remote_table.cpp
    src/remote/remote_upkeep.cpp
    src/remote/remote_watch.cpp
    src/remote/remote_write_once.cpp
    src/remote/remote_writer.cpp)
endif()

if(WAYBILL_WITH_MYSQL)
  # Oracle's library or MariaDB's under either name.
  find_package(PkgConfig REQUIRED)
  pkg_search_module(WAYBILL_MYSQL REQUIRED IMPORTED_TARGET mysqlclient libmariadb)
  target_sources(waybill_backends PRIVATE
    src/mysql/mysql_backup.cpp
    src/mysql/mysql_cluster.cpp
    src/mysql/mysql_connection.cpp
    src/mysql/mysql_diagnose.cpp
    src/mysql/mysql_dialect.cpp
    src/mysql/mysql_digits.cpp
    src/mysql/mysql_errors.cpp
    src/mysql/mysql_list.cpp
    src/mysql/mysql_options.cpp
    src/mysql/mysql_outbox.cpp
    src/mysql/mysql_repository.cpp
    src/mysql/mysql_schema.cpp
    src/mysql/mysql_setup.cpp
    src/mysql/mysql_shape.cpp
    src/mysql/mysql_statement.cpp
    src/mysql/mysql_store.cpp
    src/mysql/mysql_times.cpp
    src/mysql/mysql_tls.cpp
    src/mysql/mysql_writer.cpp
    src/mysql/mysql_zone.cpp)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_MYSQL=1)
  # PUBLIC: mysql_outbox.hpp takes the caller's MYSQL*.
  target_link_libraries(waybill_backends PUBLIC PkgConfig::WAYBILL_MYSQL PRIVATE $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_mysql)
endif()

if(WAYBILL_WITH_POSTGRES)
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(WAYBILL_POSTGRES REQUIRED IMPORTED_TARGET libpq>=14)
  target_sources(waybill_backends PRIVATE
    src/postgres/postgres_access.cpp
    src/postgres/postgres_backup.cpp
    src/postgres/postgres_claim.cpp
    src/postgres/postgres_connection.cpp
    src/postgres/postgres_diagnose.cpp
    src/postgres/postgres_dialect.cpp
    src/postgres/postgres_errors.cpp
    src/postgres/postgres_floors.cpp
    src/postgres/postgres_options.cpp
    src/postgres/postgres_outbox.cpp
    src/postgres/postgres_pipeline.cpp
    src/postgres/postgres_schema.cpp
    src/postgres/postgres_sequences.cpp
    src/postgres/postgres_shape.cpp
    src/postgres/postgres_statement.cpp
    src/postgres/postgres_store.cpp)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_POSTGRES=1)
  # PUBLIC: a program that uses postgres_outbox.hpp opens the connection itself.
  target_link_libraries(waybill_backends PUBLIC PkgConfig::WAYBILL_POSTGRES PRIVATE $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_postgres)
endif()

waybill_cold_sources(waybill_backends backup builtin diagnose drift errors init_run open options quarantine rollup schema
  _dialect adopted_fields column_times
  shape adopted_filters adopted_sql adopted_table repetitions sql_template table_facts unoffered zone_watch _writer
  mysql_cluster mysql_setup mysql_tls mysql_zone sqlite_losses sqlite_time_forms sqlite_types sqlite_units)
# These sources take long to optimise, and a change to one compiles its whole unit.
if(TARGET waybill_backends_hot AND CMAKE_BUILD_TYPE STREQUAL "Release")
  set_target_properties(waybill_backends_hot PROPERTIES UNITY_BUILD_BATCH_SIZE 6)
endif()
