# tools/race is a command of its own. This tests what it computes, checks and draws, without a server.
add_test(NAME race.results COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/results_test.py)
waybill_quick(race.results)
