# The preset `oracle`: Oracle's libmysqlclient instead of MariaDB's, which Debian 12 has under that name. It comes with
# the server that `tools/mysql-server install mysql9` fetches and, like that one, runs with the C library of its tree.
set(cache "$ENV{HOME}/.cache/waybill")
if(DEFINED ENV{WAYBILL_CACHE})
  set(cache "$ENV{WAYBILL_CACHE}")
elseif(DEFINED ENV{XDG_CACHE_HOME})
  set(cache "$ENV{XDG_CACHE_HOME}/waybill")
endif()
set(libraries "${cache}/mysql9/usr/lib/${CMAKE_LIBRARY_ARCHITECTURE}")
file(GLOB loader "${libraries}/ld-linux-*")
if(NOT EXISTS "${libraries}/libmysqlclient.so")
  message(FATAL_ERROR "Oracle's libmysqlclient is not in ${libraries}; run: tools/mysql-server install mysql9")
endif()

# Its headers, without those of that C library beside them.
file(COPY "${cache}/mysql9/usr/include/mysql" DESTINATION "${CMAKE_BINARY_DIR}/oracle")
file(WRITE "${CMAKE_BINARY_DIR}/oracle/mysqlclient.pc" "Name: mysqlclient
Description: Oracle's client library
Version: 9
Cflags: -I${CMAKE_BINARY_DIR}/oracle -I${CMAKE_BINARY_DIR}/oracle/mysql
Libs: -L${libraries} -lmysqlclient
")
set(ENV{PKG_CONFIG_PATH} "${CMAKE_BINARY_DIR}/oracle")
add_link_options("LINKER:--dynamic-linker=${loader},-rpath,${libraries},--disable-new-dtags,--allow-shlib-undefined")
