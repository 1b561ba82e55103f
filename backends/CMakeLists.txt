# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(backends)
waybill_sources_in(waybill_backends src builtin open)
waybill_sources_in(waybill_backends src/common backups consuming counters positions queries raw_value requests rollup
  sql_template statements subscription_changes subscription_tables unoffered)
waybill_sources_in(waybill_backends src/common/adopted adopted_copies adopted_copies_init adopted_delivery_key
  adopted_fields adopted_filters adopted_key_reuse adopted_keys adopted_order adopted_registration adopted_schema
  adopted_show adopted_sql adopted_store adopted_table adopted_values adopted_views)
waybill_sources_in(waybill_backends src/common/claim claim_passes holding_events new_event_cursor refused_rows
  repetitions saved_cursor write_once_rows)
waybill_sources_in(waybill_backends src/common/inbox memory_inbox)
waybill_sources_in(waybill_backends src/common/rules option_rules)
waybill_sources_in(waybill_backends src/common/schema archive_columns drift drift_findings first_notes init_run
  init_script schema table_facts table_maker table_shape)
waybill_sources_in(waybill_backends src/common/times column_times stored_ages time_zone zone_question zone_watch)
waybill_sources_in(waybill_backends src/common/upkeep block_rollup count_blocks referenced_rows removable_row_finder
  removal_scope scheduled_changes)
waybill_sources_in(waybill_backends src/memory memory_repository memory_subscriptions memory_write_once)
target_include_directories(waybill_backends PRIVATE src)
target_link_libraries(waybill_backends PUBLIC waybill::core)
# Archive and purge heed the subscriptions of a store in every build. Tests need them all.
if(NOT (WAYBILL_WITH_SUBSCRIPTIONS OR WAYBILL_BUILD_TESTS))
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITHOUT_SUBSCRIPTIONS=1)
endif()
if(NOT WAYBILL_WITH_RECONCILE)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITHOUT_RECONCILE=1)
endif()

if(WAYBILL_WITH_SQLITE)
  if(NOT TARGET SQLiteCpp)  # an outer project may have built it
    find_package(SQLiteCpp REQUIRED)
  endif()
  waybill_sources_in(waybill_backends src/sqlite sqlite_claim sqlite_connection sqlite_delivery sqlite_dialect
    sqlite_errors sqlite_options sqlite_outbox sqlite_pace sqlite_queries sqlite_repository sqlite_rollup
    sqlite_statement sqlite_store sqlite_table sqlite_types sqlite_upkeep sqlite_wakeup sqlite_wal sqlite_rules
    sqlite_testing sqlite_write_once sqlite_writer sqlite_batched_io sqlite_files)
  waybill_sources_in(waybill_backends src/sqlite/schema sqlite_own_tables sqlite_schema sqlite_shape)
  waybill_sources_in(waybill_backends src/sqlite/recovery sqlite_backup sqlite_damage sqlite_diagnose sqlite_losses
    sqlite_mark sqlite_recovery sqlite_wal_damage sqlite_kept_copies)
  waybill_sources_in(waybill_backends src/sqlite/salvage sqlite_btree sqlite_dependents sqlite_draft sqlite_lost_rows
    sqlite_raw_file sqlite_rebuild sqlite_salvage sqlite_definitions sqlite_page_check sqlite_plan sqlite_tree_copy)
  waybill_sources_in(waybill_backends src/sqlite/space sqlite_buffer sqlite_drop_order sqlite_file_watch sqlite_reserve
    sqlite_room)
  waybill_sources_in(waybill_backends src/sqlite/times sqlite_clock sqlite_time_forms sqlite_units)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_SQLITE=1)
  target_link_libraries(waybill_backends PRIVATE SQLiteCpp $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_sqlite)
  if(WAYBILL_SMALL)
    find_package(ZLIB REQUIRED)
    target_link_libraries(waybill_backends PRIVATE ZLIB::ZLIB)
  endif()
endif()

if(WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES)
  waybill_sources_in(waybill_backends src/remote aggregate_locks remote_candidates remote_claim remote_clock
    remote_connection remote_delivery remote_dump remote_list remote_locks remote_order remote_queries
    remote_rights remote_rollup remote_sessions remote_store remote_table remote_upkeep remote_watch remote_write_once
    remote_writer)
endif()

if(WAYBILL_WITH_MYSQL)
  find_package(PkgConfig REQUIRED)
  waybill_find_mysql_client(maker)
  set(waybill_mysql_maker ${maker} PARENT_SCOPE)
  waybill_sources_in(waybill_backends src/mysql mysql_application_table mysql_backup mysql_cluster mysql_connection
    mysql_diagnose mysql_dialect mysql_digits mysql_errors mysql_init_lease mysql_list mysql_options mysql_outbox
    mysql_schema mysql_setup mysql_shape mysql_statement mysql_store mysql_times mysql_tls mysql_writer mysql_zone)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_MYSQL=1)
  # PUBLIC: mysql_outbox.hpp takes the caller's MYSQL*.
  target_link_libraries(waybill_backends PUBLIC PkgConfig::WAYBILL_MYSQL PRIVATE $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_mysql)
endif()

if(WAYBILL_WITH_POSTGRES)
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(WAYBILL_POSTGRES REQUIRED IMPORTED_TARGET libpq>=14 openssl)
  waybill_sources_in(waybill_backends src/postgres postgres_access postgres_backup postgres_claim postgres_connection
    postgres_diagnose postgres_dialect postgres_errors postgres_floors postgres_login postgres_options postgres_outbox
    postgres_pipeline postgres_schema postgres_sequences postgres_shape postgres_statement postgres_store postgres_tls)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_POSTGRES=1)
  # PUBLIC: a program that uses postgres_outbox.hpp opens the connection itself.
  target_link_libraries(waybill_backends PUBLIC PkgConfig::WAYBILL_POSTGRES PRIVATE $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_postgres)
endif()

# zstd is loaded at first use. The switch is on where its header is found.
find_path(WAYBILL_ZSTD_INCLUDE_DIR zstd.h DOC "Where zstd.h is (Debian: libzstd-dev)")
if(WAYBILL_WITH_MYSQL AND NOT WAYBILL_ZSTD_INCLUDE_DIR)
  if(WAYBILL_WITH_LOG)
    message(FATAL_ERROR "WAYBILL_WITH_LOG needs zstd.h (Debian: libzstd-dev)")
  endif()
  message(STATUS "waybill: without sources for logs, which need zstd.h (Debian: libzstd-dev)")
elseif(WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES)
  option(WAYBILL_WITH_LOG "Build the sources that follow the log of MySQL, MariaDB or PostgreSQL" ON)
elseif(WAYBILL_WITH_LOG)
  set(WAYBILL_WITH_LOG OFF)
  set(WAYBILL_WITH_LOG OFF PARENT_SCOPE)
endif()
if(WAYBILL_WITH_LOG)
  waybill_sources_in(waybill_backends src/log log_options log_position log_reader log_table log_table_row log_tables
    log_delayed_rows log_members log_scope position_record row_lookup table_read)
  if(WAYBILL_WITH_MYSQL)
    waybill_sources_in(waybill_backends src/mysql/log binlog_columns binlog_events binlog_history binlog_parser
      binlog_position binlog_server binlog_statements binlog_stream binlog_values mysql_log mysql_reader mysql_start
      mysql_deletes stored_programs)
    target_include_directories(waybill_backends SYSTEM PRIVATE ${WAYBILL_ZSTD_INCLUDE_DIR})
    find_package(ZLIB REQUIRED)
    target_link_libraries(waybill_backends PRIVATE ZLIB::ZLIB)
  endif()
  if(WAYBILL_WITH_POSTGRES)
    waybill_sources_in(waybill_backends src/postgres/log postgres_log postgres_reader postgres_sql postgres_start
      replication_connection replication_slot slot_advice wal_history)
    waybill_sources_in(waybill_backends src/postgres/log postgres_shards postgres_read_ahead logged_relations
      attached_partitions)
  endif()
endif()

waybill_sources_in(waybill_backends src/survey driver_zone outbox_table survey)
foreach(store IN ITEMS sqlite mysql postgres)
  string(TOUPPER ${store} switch)
  if(WAYBILL_WITH_${switch})
    waybill_sources_in(waybill_backends src/survey ${store}_survey)
  endif()
endforeach()
if(WAYBILL_WITH_LOG)
  set_property(SOURCE src/survey/survey.cpp APPEND PROPERTY COMPILE_DEFINITIONS WAYBILL_WITH_LOG=1)
endif()

waybill_cold_sources(waybill_backends survey/ binlog_columns binlog_history binlog_server binlog_statements log_options
  log_tables mysql_log mysql_start position_record postgres_log postgres_sql postgres_start replication_slot row_lookup
  _rules slot_advice wal_history backup builtin diagnose drift errors init_run open options /rollup remote_rollup sqlite_rollup schema
  sqlite_kept_copies sqlite_definitions sqlite_plan sqlite_tree_copy log_scope postgres_shards stored_programs
  log_members count_blocks removal_scope referenced_rows attached_partitions
  sqlite_damage sqlite_draft sqlite_lost_rows sqlite_raw_file sqlite_rebuild sqlite_recovery sqlite_salvage
  sqlite_dependents sqlite_wal_damage _dialect adopted_fields adopted_order column_times init_script
  shape adopted_filters adopted_sql adopted_table adopted_views repetitions sql_template table_facts unoffered zone_watch
  mysql_cluster mysql_setup mysql_tls mysql_zone zone_question sqlite_losses sqlite_time_forms
  _clock _upkeep /queries adopted_copies adopted_delivery_key adopted_registration mysql_store
  postgres_access postgres_sequences postgres_store remote_dump remote_locks remote_queries remote_sessions remote_table
  sqlite_drop_order stored_ages archive_columns mysql_application_table table_maker mysql_init_lease remote_rights)
waybill_feature_sources(waybill_backends check
  src/check/check_store.cpp src/check/checked_store.cpp src/check/random_history.cpp)
if(WAYBILL_WITH_MYSQL)
  waybill_feature_sources(waybill_backends mysql_login src/mysql/mysql_certificate.cpp src/mysql/mysql_login.cpp)
endif()
if(WAYBILL_WITH_RECONCILE)
  waybill_feature_sources(waybill_backends reconcile src/reconcile/erasure.cpp src/reconcile/event_walk.cpp
    src/reconcile/inbox_arrivals.cpp)
  if(WAYBILL_LINK_BY_COMPONENT)  # Every store calls the first two, and the last calls every store.
    set_target_properties(waybill_backends_reconcile PROPERTIES UNITY_BUILD OFF)
  endif()
endif()
waybill_list_components(backends)
