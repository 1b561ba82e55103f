add_library(waybill_otlp INTERFACE)
add_library(waybill::otlp ALIAS waybill_otlp)
target_compile_definitions(waybill_otlp INTERFACE WAYBILL_WITH_OTLP=1)
