# `cpack -G DEB` in a build folder: the Debian packages waybill and libwaybill-dev.
set(CPACK_PACKAGE_NAME waybill)
set(CPACK_PACKAGE_CONTACT "The makers of Waybill <root@localhost>")
set(CPACK_RESOURCE_FILE_LICENSE "${PROJECT_SOURCE_DIR}/LICENSE")
set(CPACK_STRIP_FILES ON)
set(CPACK_COMPONENTS_ALL command development)

set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
set(CPACK_DEBIAN_COMMAND_PACKAGE_NAME waybill)
set(CPACK_DEBIAN_COMMAND_PACKAGE_SECTION database)
set(CPACK_DEBIAN_COMMAND_PACKAGE_DEPENDS ca-certificates)  # libcurl only recommends it, and no https: works without
set(CPACK_DEBIAN_COMMAND_PACKAGE_RECOMMENDS tzdata)  # for time_zone=NAME
# Each is loaded when its broker is first used.
set(CPACK_DEBIAN_COMMAND_PACKAGE_SUGGESTS "librdkafka1, librabbitmq4, libnats3.4, libmosquitto1, libhiredis0.14")
set(CPACK_DEBIAN_COMMAND_DESCRIPTION "transactional outbox and event delivery
 Keeps events beside the data they tell of, in SQLite, MySQL or PostgreSQL, and
 delivers each of them at least once: over HTTP or ZeroMQ, to a message broker
 or to a program.")
set(CPACK_DEBIAN_COMMAND_PACKAGE_CONTROL_EXTRA "${PROJECT_SOURCE_DIR}/tools/packaging/debian/conffiles"
  "${PROJECT_SOURCE_DIR}/tools/packaging/debian/postinst" "${PROJECT_SOURCE_DIR}/tools/packaging/debian/prerm"
  "${PROJECT_SOURCE_DIR}/tools/packaging/debian/postrm")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_NAME libwaybill-dev)
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEVELOPMENT_DESCRIPTION "transactional outbox and event delivery: headers and libraries
 For C++ programs that put events in, deliver them, or subscribe.")
set(CPACK_DEBIAN_DEVELOPMENT_PACKAGE_DEPENDS "nlohmann-json3-dev, libsimdjson-dev, libsqlitecpp-dev, libsqlite3-dev, \
default-libmysqlclient-dev, libpq-dev, \
libcurl4-openssl-dev, libssl-dev, libzmq3-dev, cppzmq-dev, zlib1g-dev, libcsv-dev, \
pkg-config")

# Debian wants each package's licence in /usr/share/doc/PACKAGE/copyright.
foreach(component IN LISTS CPACK_COMPONENTS_ALL)
  string(TOUPPER ${component} upper)
  install(FILES LICENSE RENAME copyright DESTINATION share/doc/${CPACK_DEBIAN_${upper}_PACKAGE_NAME}
    COMPONENT ${component} EXCLUDE_FROM_ALL)
endforeach()
include(CPack)
