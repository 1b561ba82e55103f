# waybill beside the programs that others use. Node's packages come from the npm registry, as package-lock.json has them.
if(NOT (TARGET waybill_command AND WAYBILL_WITH_SQLITE))
  return()
endif()

set(node_folder "${CMAKE_CURRENT_BINARY_DIR}/node")
function(waybill_interop name)
  add_test(NAME interop.${name} COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/${name}_interop_test.py)
  set_tests_properties(interop.${name} PROPERTIES
    ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>;WAYBILL_INTEROP_NODE=${node_folder}" TIMEOUT 600 COST 50)
endfunction()

if(WAYBILL_WITH_HTTP)
  waybill_npm_packages(interop ${node_folder})
  waybill_interop(http)
endif()

waybill_interop(prometheus)
if(WAYBILL_WITH_NATS AND WAYBILL_WITH_MQTT)
  waybill_interop(alerts)
endif()

if(WAYBILL_WITH_OTLP)
  set(python_folder "${CMAKE_CURRENT_BINARY_DIR}/python")
  waybill_python_packages(otlp ${python_folder})
  waybill_interop(otlp)
  set_property(TEST interop.otlp PROPERTY ENVIRONMENT_MODIFICATION PYTHONPATH=path_list_prepend:${python_folder})
endif()

if(WAYBILL_WITH_ZMQ)
  add_test(NAME interop.zmq_python
    COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/zmq_interop_test.py $<TARGET_FILE:waybill_command>)
  set_tests_properties(interop.zmq_python PROPERTIES TIMEOUT 300)
  set(fan_out_stores sqlite)
  if(WAYBILL_WITH_MYSQL)
    list(APPEND fan_out_stores mariadb)
  endif()
  foreach(store IN LISTS fan_out_stores)
    add_test(NAME interop.zmq_fan_out.${store}
      COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/zmq_fan_out_trial.py --store ${store} --seed 1)
    set_tests_properties(interop.zmq_fan_out.${store} PROPERTIES
      ENVIRONMENT "WAYBILL_COMMAND=$<TARGET_FILE:waybill_command>" TIMEOUT 600 COST 40)
  endforeach()
endif()
