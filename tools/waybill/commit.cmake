# cmake -DSOURCE=FOLDER -DOUTPUT=FILE -P commit.cmake: writes the source file that names the commit for `--version`.
# The file is touched only when its text changes, so that a build without changes does nothing.
set(commit "")
# Without a repository of its own, git would name the commit of a project that has copied this one.
if(EXISTS "${SOURCE}/.git")
  execute_process(COMMAND git rev-parse --short=8 HEAD
    WORKING_DIRECTORY "${SOURCE}" OUTPUT_VARIABLE commit OUTPUT_STRIP_TRAILING_WHITESPACE ERROR_QUIET)
  execute_process(COMMAND git --no-optional-locks status --porcelain --untracked-files=no
    WORKING_DIRECTORY "${SOURCE}" OUTPUT_VARIABLE changes ERROR_QUIET)
  if(NOT changes STREQUAL "")
    string(APPEND commit "-modified")
  endif()
endif()
file(CONFIGURE OUTPUT "${OUTPUT}" CONTENT [[
namespace waybill::cli {
const char* source_commit() { return "@commit@"; }
}
]] @ONLY)
