# No static object may have a destructor: a service in a global of the host program would outlive it.
add_compile_options($<$<CXX_COMPILER_ID:Clang>:-Wexit-time-destructors>)

waybill_library(backends)
waybill_sources(waybill_backends src COLD builtin open)
waybill_sources(waybill_backends src/common HOT requests)
waybill_sources(waybill_backends src/memory HOT memory_inbox memory_repository memory_write_once)
waybill_sources(waybill_backends src/sql
  HOT consuming counters owed_events positions raw_value scheduled_changes statements
  COLD deletion option_rules queries referenced_rows removal_scope sql_template)
waybill_sources(waybill_backends src/sql/claim
  HOT claim_passes holding_events new_event_cursor refused_rows saved_cursor write_once_rows
  COLD repetitions scheduled_order)
waybill_sources(waybill_backends src/sql/schema
  COLD archive_columns drift drift_findings first_notes init_run init_script schema table_facts table_maker table_shape)
waybill_sources(waybill_backends src/sql/times HOT time_zone COLD stored_ages zone_question zone_watch)
waybill_sources(waybill_backends src/repository COLD remote_table)
waybill_sources(waybill_backends src/features/adopted
  HOT adopted_key_reuse adopted_store
  COLD adopted_copies adopted_delivery_key adopted_filters adopted_order adopted_schema adopted_table column_times)
waybill_sources(waybill_backends src/features/backup
  COLD backups mysql_backup postgres_backup remote_dump sqlite_backup)
waybill_sources(waybill_backends src/features/health
  COLD mysql_cluster mysql_diagnose mysql_setup postgres_diagnose postgres_sequences sqlite_diagnose)
waybill_sources(waybill_backends src/features/retention
  HOT block_rollup removable_row_finder
  COLD count_blocks remote_rollup remote_upkeep rollup sqlite_rollup sqlite_upkeep)
waybill_sources(waybill_backends src/features/setup
  COLD driver_zone mysql_survey outbox_table postgres_survey sqlite_survey survey)
if(WAYBILL_WITH_SUBSCRIPTIONS OR WAYBILL_BUILD_TESTS)  # The contract of stores includes them.
  waybill_sources(waybill_backends src/features/subscriptions HOT memory_subscriptions sql_subscriptions)
else()
  waybill_sources(waybill_backends src/features/subscriptions COLD left_out)
endif()
target_include_directories(waybill_backends PRIVATE src)
target_link_libraries(waybill_backends PUBLIC waybill::core)
if(NOT WAYBILL_WITH_RECONCILE)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITHOUT_RECONCILE=1)
endif()

if(WAYBILL_WITH_SQLITE)
  if(NOT TARGET SQLiteCpp)  # an outer project may have built it
    find_package(SQLiteCpp REQUIRED)
  endif()
  waybill_sources(waybill_backends src/sqlite
    HOT sqlite_batched_io sqlite_claim sqlite_connection sqlite_delivery sqlite_files sqlite_outbox sqlite_pace
      sqlite_queries sqlite_repository sqlite_statement sqlite_store sqlite_table sqlite_testing sqlite_types
      sqlite_wakeup sqlite_wal sqlite_write_once sqlite_writer
    COLD sqlite_changes sqlite_dialect sqlite_errors sqlite_options sqlite_rules)
  waybill_sources(waybill_backends src/sqlite/recovery
    HOT sqlite_mark
    COLD sqlite_damage sqlite_kept_copies sqlite_losses sqlite_recovery sqlite_wal_damage)
  waybill_sources(waybill_backends src/sqlite/schema COLD sqlite_own_tables sqlite_schema sqlite_shape)
  waybill_sources(waybill_backends src/sqlite/space
    HOT sqlite_buffer sqlite_file_watch sqlite_reserve sqlite_room
    COLD sqlite_drop_order)
  waybill_sources(waybill_backends src/sqlite/times HOT sqlite_units COLD sqlite_clock sqlite_time_forms)
  waybill_sources(waybill_backends src/features/salvage
    HOT sqlite_btree sqlite_page_check
    COLD sqlite_definitions sqlite_dependents sqlite_draft sqlite_lost_rows sqlite_plan sqlite_raw_file sqlite_rebuild
      sqlite_salvage sqlite_tree_copy)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_SQLITE=1)
  target_link_libraries(waybill_backends PRIVATE SQLiteCpp $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_sqlite)
  if(WAYBILL_SMALL)
    find_package(ZLIB REQUIRED)
    target_link_libraries(waybill_backends PRIVATE ZLIB::ZLIB)
  endif()
endif()

if(WAYBILL_WITH_MYSQL OR WAYBILL_WITH_POSTGRES)
  waybill_sources(waybill_backends src/sql/remote
    HOT aggregate_locks remote_candidates remote_claim remote_connection remote_delivery remote_list remote_order
      remote_store remote_watch remote_write_once remote_writer
    COLD remote_changes remote_clock remote_locks remote_queries remote_rights remote_sessions)
endif()

if(WAYBILL_WITH_MYSQL)
  find_package(PkgConfig REQUIRED)
  waybill_find_mysql_client(maker)
  set(waybill_mysql_maker ${maker} PARENT_SCOPE)
  waybill_sources(waybill_backends src/mysql
    HOT mysql_connection mysql_digits mysql_list mysql_outbox mysql_statement mysql_times mysql_writer
    COLD mysql_application_table mysql_dialect mysql_errors mysql_init_lease mysql_options mysql_schema mysql_shape
      mysql_store mysql_tls mysql_zone)
  target_compile_definitions(waybill_backends PRIVATE WAYBILL_WITH_MYSQL=1)
  # PUBLIC: mysql_outbox.hpp takes the caller's MYSQL*.
  target_link_libraries(waybill_backends PUBLIC PkgConfig::WAYBILL_MYSQL PRIVATE $<BUILD_INTERFACE:waybill::sql>)
  add_dependencies(waybill_backends waybill_sql_mysql)
endif()

if(WAYBILL_WITH_POSTGRES)
  find_package(PkgConfig REQUIRED)
  pkg_check_modules(WAYBILL_POSTGRES REQUIRED IMPORTED_TARGET libpq>=14 openssl)
  waybill_sources(waybill_backends src/postgres
    HOT postgres_claim postgres_connection postgres_floors postgres_outbox postgres_pipeline postgres_statement
      postgres_tls
    COLD postgres_access postgres_dialect postgres_errors postgres_login postgres_options postgres_schema
      postgres_shape postgres_store)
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
  waybill_sources(waybill_backends src/features/log
    HOT log_position log_reader log_table log_table_row table_read
    COLD log_options log_tables position_record row_lookup)
  set_property(SOURCE src/features/setup/survey.cpp APPEND PROPERTY COMPILE_DEFINITIONS WAYBILL_WITH_LOG=1)
  if(WAYBILL_WITH_MYSQL)
    waybill_sources(waybill_backends src/features/log/mysql
      HOT binlog_events binlog_parser binlog_position binlog_stream binlog_values mysql_reader
      COLD binlog_columns binlog_history binlog_server binlog_statements mysql_log stored_programs)
    target_include_directories(waybill_backends SYSTEM PRIVATE ${WAYBILL_ZSTD_INCLUDE_DIR})
    find_package(ZLIB REQUIRED)
    target_link_libraries(waybill_backends PRIVATE ZLIB::ZLIB)
  endif()
  if(WAYBILL_WITH_POSTGRES)
    waybill_sources(waybill_backends src/features/log/postgres
      HOT logged_relations postgres_reader replication_connection
      COLD attached_partitions postgres_log postgres_sql replication_slot slot_advice wal_history)
  endif()
endif()

waybill_split_hot_and_cold(waybill_backends)
waybill_own_unit(waybill_backends check src/features/store_check check_store checked_store random_history)
if(WAYBILL_WITH_MYSQL)
  waybill_own_unit(waybill_backends mysql_login src/mysql mysql_certificate mysql_login)
endif()
if(WAYBILL_WITH_RECONCILE)
  waybill_own_unit(waybill_backends reconcile src/features/reconcile erasure event_walk inbox_arrivals)
  if(WAYBILL_LINK_BY_COMPONENT)  # Every store calls the first two, and the last calls every store.
    set_target_properties(waybill_backends_reconcile PROPERTIES UNITY_BUILD OFF)
  endif()
endif()
waybill_list_components(backends)
