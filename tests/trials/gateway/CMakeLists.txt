# A gateway's month: an application that shares its SQLite file with Waybill. `tools/dev/trial gateway` plays all of it.
find_package(SQLiteCpp REQUIRED)
waybill_test(gateway QUICK_UNLESS "[slow]" LIBS waybill::waybill SQLiteCpp nlohmann_json::nlohmann_json SOURCES
  damage_test.cpp
  firmware_test.cpp
  gateway.cpp
  growth_test.cpp
  kit_rules_test.cpp
  kit_test.cpp
  ../../support/process.cpp)
