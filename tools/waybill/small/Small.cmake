# What the device presets tell GCC, for every target; docs/contributing/devices.md says what each part is for.
set(WAYBILL_SMALL ON)
if(NOT CMAKE_CXX_COMPILER_ID STREQUAL GNU OR CMAKE_CXX_COMPILER_VERSION VERSION_LESS 12)
  return()
endif()

string(REPLACE -Os -Oz CMAKE_CXX_FLAGS_MINSIZEREL "${CMAKE_CXX_FLAGS_MINSIZEREL}")
add_compile_options(
  # Without the macro, std::function keeps no name of each lambda's type. dynamic_cast and typeid go on working.
  -U__cpp_rtti
  # Functions that differ only in the types behind their pointers can then be folded into one.
  -fno-strict-aliasing
  # Each of these trades size for a little speed.
  -fno-caller-saves
  -fno-sized-deallocation
  -fno-shrink-wrap
  -fno-thread-jumps
  -fno-move-loop-invariants
  # A function also costs an entry in the unwind tables, which the inliner does not know.
  --param=uninlined-function-insns=5)
# In one partition, each caller knows whether its callee throws and which registers it leaves alone.
add_link_options(-flto-partition=one)
# Otherwise the code is padded to a page at both ends. On ARM this is the default.
add_link_options(-Wl,-z,noseparate-code)
if(CMAKE_SYSTEM_PROCESSOR STREQUAL x86_64)
  # Long texts would each be padded to 32 bytes.
  add_compile_options(-malign-data=abi)
endif()
if(CMAKE_SYSTEM_PROCESSOR MATCHES "^(x86_64|aarch64)$")
  # The assembler writes unwind tables for all functions, GCC itself only for those that an exception can pass. The
  # assembler shortens GCC's only in the form of DWARF 2.
  add_link_options(-fno-dwarf2-cfi-asm -fexceptions -gdwarf-2 -g0)
endif()
