# What only PostgreSQL has, through the library. The contract suite and tests/stores/postgres_operation have the rest.
if(NOT WAYBILL_WITH_POSTGRES)
  return()
endif()
waybill_test(postgres QUICK LIBS waybill::backends SOURCES
  ../../support/postgres_server.cpp
  administration_test.cpp
  claim_test.cpp
  outbox_changes_test.cpp
  outbox_test.cpp)
target_compile_definitions(waybill_postgres_tests PRIVATE WAYBILL_WITH_POSTGRES=1)
