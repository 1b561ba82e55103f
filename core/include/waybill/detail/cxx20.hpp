#pragma once
// Gives a compiler that is set to an older standard one error instead of hundreds. Every public header comes here
// before its first declaration. A missing file ends the compilation, which #error does not.

#if __cplusplus <= 201703L
#include "Waybill needs C++20: compile with -std=c++20"
#elif !defined(__cpp_rtti) && !defined(__GXX_RTTI)  // The device build has RTTI, but undefines the first.
// The library asks for the types of objects whose virtual tables a program's files supply, and would crash.
#include "Waybill needs RTTI: compile the files that include it with -frtti"
#endif
