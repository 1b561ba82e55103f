# Installed beside waybill-config.cmake, for which it makes the components' targets.

# Imports the file of waybill::ARCHIVE once more, as a target that links the further arguments instead of all that the
# archive may need.
function(waybill_import_archive target archive)
  add_library(${target} STATIC IMPORTED)
  get_target_property(configurations waybill::${archive} IMPORTED_CONFIGURATIONS)
  set_target_properties(${target} PROPERTIES
    IMPORTED_CONFIGURATIONS "${configurations}" INTERFACE_LINK_LIBRARIES "${ARGN}")
  foreach(configuration IN LISTS configurations)
    get_target_property(file waybill::${archive} IMPORTED_LOCATION_${configuration})
    set_target_properties(${target} PROPERTIES IMPORTED_LOCATION_${configuration} "${file}")
  endforeach()
endfunction()

# Makes waybill::NAME for a component of the module. The further arguments are its libraries.
function(waybill_import_component name module)
  if(TARGET waybill::${name} OR NOT name IN_LIST waybill_wanted)
    return()
  elseif(NOT TARGET waybill::named)  # The build had no WAYBILL_LINK_BY_COMPONENT.
    add_library(waybill::${name} INTERFACE IMPORTED)
    set_target_properties(waybill::${name} PROPERTIES INTERFACE_LINK_LIBRARIES waybill::waybill)
    return()
  elseif(name STREQUAL "memory")
    set(base waybill::memory_transports)
    waybill_import_archive(${base} transports waybill::core)
    set(demand -Wl,-u,waybill_backends_components,-u,waybill_transports_components)
  else()
    set(base waybill::memory)
    set(demand -Wl,-u,waybill_component_${name})
    # The module's target keeps all its components in a program that also names some.
    set_property(TARGET waybill::${module} APPEND PROPERTY INTERFACE_LINK_LIBRARIES ${demand})
  endif()
  # The archive `named` stands first, so that its lists of components replace those of the modules.
  waybill_import_archive(waybill::${name}_${module} ${module} ${base} ${ARGN})
  waybill_import_archive(waybill::${name} named waybill::${name}_${module} ${demand})
endfunction()

# The two client libraries have functions of the same names, but different structures, so one can't stand in for the
# other. Only a program that links the MySQL store fails.
function(waybill_require_mysql_client built_with)
  waybill_find_mysql_client(found)
  string(TOUPPER ${built_with} upper)
  # mysql_outbox.hpp checks this, for a program that finds its client library in another way.
  set_property(TARGET PkgConfig::WAYBILL_MYSQL APPEND PROPERTY INTERFACE_COMPILE_DEFINITIONS WAYBILL_MYSQL_OF_${upper})
  if(NOT found STREQUAL built_with)
    message(WARNING "This Waybill was built with ${built_with}'s client library for MySQL, but pkg-config finds "
      "${found}'s (${WAYBILL_MYSQL_MODULE_NAME} ${WAYBILL_MYSQL_VERSION}). A program can have only one of them.\n"
      "To keep ${found}'s, build Waybill with it: use FetchContent with set(WAYBILL_COMPONENTS mysql).\n"
      "To use ${built_with}'s, install it, and configure a new build folder with its pkg-config module in "
      "WAYBILL_MYSQL_CLIENT (libmariadb or mysqlclient), or with its folder in PKG_CONFIG_PATH.")
    set_property(TARGET PkgConfig::WAYBILL_MYSQL PROPERTY INTERFACE_LINK_LIBRARIES
      waybill::needs_the_client_library_of_${built_with})
  endif()
endfunction()
