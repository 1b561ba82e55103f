# One export set for all modules: find_package(waybill) gives waybill::waybill and its parts.
# The component `command` is what runs, `development` what others build with.
include(CMakePackageConfigHelpers)
include(GNUInstallDirs)
set(CMAKE_INSTALL_DEFAULT_COMPONENT_NAME development)

set(waybill_cmake_dir "${CMAKE_INSTALL_LIBDIR}/cmake/waybill")
set(archives waybill_backends waybill_transports waybill_subscriber waybill_core)  # in the linker's order
if(NOT TARGET waybill_subscriber)
  list(REMOVE_ITEM archives waybill_subscriber)
endif()
# It is no part of waybill::waybill, so that programs without sources need none of its libraries.
set(sources_archive "")
if(TARGET waybill_sources)
  set(sources_archive waybill_sources)
endif()
install(TARGETS waybill_libraries ${archives} ${sources_archive} EXPORT waybill
  ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR} INCLUDES DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
if(WAYBILL_LINK_BY_COMPONENT)
  waybill_library(named SOURCES
    "${PROJECT_BINARY_DIR}/backends/named_backends.cpp" "${PROJECT_BINARY_DIR}/transports/named_transports.cpp")
  set_target_properties(waybill_named PROPERTIES UNITY_BUILD OFF)  # A program may take one of the two.
  add_dependencies(waybill_backends waybill_named)  # Whoever has built the command can install.
  install(TARGETS waybill_named EXPORT waybill ARCHIVE DESTINATION ${CMAKE_INSTALL_LIBDIR})
endif()

# The test readme.headers holds include/ to the headers that the manual names, and to those that they include. It
# installs the component `headers` for that.
set(headers core/include/ backends/include/ transports/include/)
install(DIRECTORY ${headers} DESTINATION ${CMAKE_INSTALL_INCLUDEDIR})
install(DIRECTORY ${headers} DESTINATION ${CMAKE_INSTALL_INCLUDEDIR} COMPONENT headers EXCLUDE_FROM_ALL)

install(EXPORT waybill NAMESPACE waybill:: DESTINATION ${waybill_cmake_dir} FILE waybill-targets.cmake)
configure_package_config_file(tools/cmake/waybill-config.cmake.in "${PROJECT_BINARY_DIR}/waybill-config.cmake"
  INSTALL_DESTINATION ${waybill_cmake_dir})
# A program written for an earlier minor version still builds, so a request for that version is satisfied.
write_basic_package_version_file("${PROJECT_BINARY_DIR}/waybill-config-version.cmake" COMPATIBILITY SameMajorVersion)
install(FILES "${PROJECT_BINARY_DIR}/waybill-config.cmake" "${PROJECT_BINARY_DIR}/waybill-config-version.cmake"
  tools/cmake/WaybillImport.cmake tools/cmake/WaybillMysqlClient.cmake DESTINATION ${waybill_cmake_dir})
include(WaybillPkgConfig)
waybill_install_pkg_config(${archives})
# A component of its own: Debian's packages have it under another name.
install(FILES LICENSE DESTINATION ${CMAKE_INSTALL_DATAROOTDIR}/doc/waybill COMPONENT licence)
if(TARGET waybill_command)
  install(TARGETS waybill_command RUNTIME DESTINATION ${CMAKE_INSTALL_BINDIR} COMPONENT command)
endif()
if(TARGET waybill_manual)
  install(FILES "${PROJECT_BINARY_DIR}/manual/waybill.1" DESTINATION ${CMAKE_INSTALL_MANDIR}/man1 COMPONENT command)
  install(FILES "${PROJECT_BINARY_DIR}/manual/waybill.bash" RENAME waybill
    DESTINATION ${CMAKE_INSTALL_DATADIR}/bash-completion/completions COMPONENT command)
  install(FILES "${PROJECT_BINARY_DIR}/manual/_waybill"
    DESTINATION ${CMAKE_INSTALL_DATADIR}/zsh/vendor-completions COMPONENT command)
  install(FILES "${PROJECT_BINARY_DIR}/manual/waybill.fish"
    DESTINATION ${CMAKE_INSTALL_DATADIR}/fish/vendor_completions.d COMPONENT command)
endif()
