# tools/dev/guards is a command of its own. This tests how it finds guards and takes them out.
add_test(NAME guards.finder COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/finder_test.py)
waybill_quick(guards.finder)
