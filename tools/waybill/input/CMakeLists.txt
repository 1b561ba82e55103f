find_package(ZLIB REQUIRED)
find_package(Iconv REQUIRED)
find_path(WAYBILL_CSV_INCLUDE_DIR csv.h REQUIRED DOC "libcsv's header (Debian: libcsv-dev)")
find_library(WAYBILL_CSV_LIBRARY csv REQUIRED DOC "libcsv (Debian: libcsv-dev)")

add_library(waybill_input STATIC
  calendar.cpp
  compression.cpp
  encoding.cpp
  event_reader.cpp
  input_file.cpp
  json_framing.cpp
  message_reader.cpp
  source.cpp
  spelling.cpp
  table_framing.cpp
  table_rows.cpp)
add_library(waybill::input ALIAS waybill_input)
waybill_target(waybill_input)
# Included as "input/event_reader.hpp".
target_include_directories(waybill_input PUBLIC "${CMAKE_CURRENT_SOURCE_DIR}/..")
target_include_directories(waybill_input SYSTEM PRIVATE "${WAYBILL_CSV_INCLUDE_DIR}")
target_link_libraries(waybill_input PUBLIC waybill::core waybill::transports PRIVATE
  ZLIB::ZLIB Iconv::Iconv "${WAYBILL_CSV_LIBRARY}" nlohmann_json::nlohmann_json)
