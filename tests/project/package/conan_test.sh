#!/usr/bin/env bash
# Usage: conan_test.sh FOLDER-WITH-CONAN
# Creates the smallest Conan package, unoptimised and without a remote, and runs the recipe's test program with it.
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
export PYTHONPATH=$1 PATH=$1/bin:$PATH CONAN_HOME=$folder/home PYTHONDONTWRITEBYTECODE=1

conan profile detect
conan create "$(dirname "${BASH_SOURCE[0]}")/../../../tools/packaging/conan" --no-remote \
  -o 'waybill/*:components=memory' -s compiler.cppstd=20 -s build_type=Debug \
  -c "tools.build:jobs=${CMAKE_BUILD_PARALLEL_LEVEL:-2}" -c "tools.cmake.cmake_layout:test_folder=$folder/test" \
  -c 'tools.cmake.cmaketoolchain:extra_variables={"CMAKE_CXX_FLAGS_DEBUG": "-O0", "CMAKE_UNITY_BUILD_BATCH_SIZE": 0}'
