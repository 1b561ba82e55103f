#pragma once
// The version of Waybill, as macros, so that `#if` can ask for it. The build and the client packages take it from here.

#include "waybill/detail/cxx20.hpp"

#define WAYBILL_VERSION_MAJOR 0
#define WAYBILL_VERSION_MINOR 6
#define WAYBILL_VERSION_PATCH 0

/// The three numbers as one text. The build fails if they differ.
#define WAYBILL_VERSION "0.6.0"
