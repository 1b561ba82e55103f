# Toolchain file: Debian's cross compiler for WAYBILL_TRIPLET, with the libraries under CMAKE_SYSROOT.
# It serves Waybill and the programs that link it; docs/operating/devices.md shows how.
list(APPEND CMAKE_TRY_COMPILE_PLATFORM_VARIABLES WAYBILL_TRIPLET)
if(NOT EXISTS "${CMAKE_SYSROOT}/usr/lib/${WAYBILL_TRIPLET}")
  message(FATAL_ERROR "No libraries for ${WAYBILL_TRIPLET} in ${CMAKE_SYSROOT}; `tools/sysroot ARCH` fetches them")
endif()

set(CMAKE_SYSTEM_NAME Linux)
string(REGEX REPLACE "-.*" "" CMAKE_SYSTEM_PROCESSOR "${WAYBILL_TRIPLET}")
set(CMAKE_LIBRARY_ARCHITECTURE ${WAYBILL_TRIPLET})
set(CMAKE_C_COMPILER ${WAYBILL_TRIPLET}-gcc)
set(CMAKE_CXX_COMPILER ${WAYBILL_TRIPLET}-g++)
set(CMAKE_CROSSCOMPILING_EMULATOR qemu-${CMAKE_SYSTEM_PROCESSOR} -L "${CMAKE_SYSROOT}")

# A prefix that the user names holds libraries for the target, though it is outside the sysroot.
list(APPEND CMAKE_FIND_ROOT_PATH ${CMAKE_PREFIX_PATH})
set(CMAKE_FIND_ROOT_PATH_MODE_PROGRAM NEVER)
foreach(kind LIBRARY INCLUDE PACKAGE)
  set(CMAKE_FIND_ROOT_PATH_MODE_${kind} ONLY)
endforeach()
set(ENV{PKG_CONFIG_SYSROOT_DIR} "${CMAKE_SYSROOT}")
set(ENV{PKG_CONFIG_LIBDIR} "${CMAKE_SYSROOT}/usr/lib/${WAYBILL_TRIPLET}/pkgconfig:${CMAKE_SYSROOT}/usr/share/pkgconfig")
