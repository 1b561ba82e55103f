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
# Users keep copies of older alerts, whose paths and anchors must still lead to the runbooks.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS "${PROJECT_SOURCE_DIR}/docs/moved.md")
file(STRINGS "${PROJECT_SOURCE_DIR}/docs/moved.md" moved_pages REGEX "^\\| `")
foreach(row IN LISTS moved_pages)
  string(REGEX MATCH "`(.+)`.*\\((.+)\\)" row "${row}")
  set(old "${CMAKE_MATCH_1}")
  set(new "${CMAKE_MATCH_2}")
  cmake_path(GET old PARENT_PATH folder)
  file(RELATIVE_PATH link "/docs/${folder}" "/docs/${new}")
  set(pointer "This page has moved to [${new}](${link}).\n")
  file(STRINGS "${PROJECT_SOURCE_DIR}/docs/${new}" runbooks REGEX "^## Waybill[A-Za-z]+$")
  list(TRANSFORM runbooks REPLACE "^## " "")
  foreach(alert IN LISTS runbooks)
    string(TOLOWER "${alert}" anchor)
    string(APPEND pointer "\n## ${alert}\n\nSee [its runbook](${link}#${anchor}).\n")
  endforeach()
  file(WRITE "${CMAKE_CURRENT_BINARY_DIR}/moved/${old}" "${pointer}")
endforeach()
install(DIRECTORY "${CMAKE_CURRENT_BINARY_DIR}/moved/" DESTINATION share/doc/waybill/docs COMPONENT command)

# Decided when installing, since `cmake --install --prefix` and cpack have prefixes of their own: /etc belongs to /usr
# alone, and a file that is there may have been edited.
install(CODE "set(waybill_default \"${CMAKE_CURRENT_SOURCE_DIR}/etc/default.toml\")" CODE [[
  string(REGEX REPLACE "^/usr/?$" "" waybill_root "${CMAKE_INSTALL_PREFIX}")
  if(NOT EXISTS "$ENV{DESTDIR}${waybill_root}/etc/waybill/default.toml")
    file(INSTALL "${waybill_default}" DESTINATION "${waybill_root}/etc/waybill")
  endif()]] COMPONENT command)
