add_subdirectory(release)

# What makes a service of the command: units, their user, a configuration to begin with.
install(FILES systemd/waybill-relay@.service DESTINATION lib/systemd/system COMPONENT command)
if(WAYBILL_WITH_SERVE)
  install(FILES systemd/waybill-serve@.service DESTINATION lib/systemd/system COMPONENT command)
endif()
install(FILES systemd/waybill.conf DESTINATION lib/sysusers.d COMPONENT command)
install(FILES monitoring/alerts.yml monitoring/grafana.json DESTINATION share/waybill/monitoring COMPONENT command)
# The alerts lead here.
install(DIRECTORY "${PROJECT_SOURCE_DIR}/docs" DESTINATION share/doc/waybill COMPONENT command)
install(FILES "${PROJECT_SOURCE_DIR}/CHANGELOG.md" DESTINATION share/doc/waybill COMPONENT command)

# Decided when installing, since `cmake --install --prefix` and cpack have prefixes of their own: /etc belongs to /usr
# alone, and a file that is there may have been edited.
install(CODE "set(waybill_default \"${CMAKE_CURRENT_SOURCE_DIR}/etc/default.toml\")" CODE [[
  string(REGEX REPLACE "^/usr/?$" "" waybill_root "${CMAKE_INSTALL_PREFIX}")
  if(NOT EXISTS "$ENV{DESTDIR}${waybill_root}/etc/waybill/default.toml")
    file(INSTALL "${waybill_default}" DESTINATION "${waybill_root}/etc/waybill")
  endif()]] COMPONENT command)
