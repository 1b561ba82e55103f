"""Waybill's C++ libraries for Conan 2. The libraries that they need are the system's."""

import re
from pathlib import Path

from conan import ConanFile  # type: ignore[import-not-found]
from conan.tools import build, cmake, files  # type: ignore[import-not-found]


class Waybill(ConanFile):  # type: ignore[misc]
    name = "waybill"
    description = "Transactional outbox and event delivery"
    license = "MIT"
    package_type = "static-library"
    settings = "os", "arch", "compiler", "build_type"
    options = {"components": ["ANY"]}
    default_options = {"components": "sqlite"}
    options_description = {"components": "The stores and transports to build, with commas: sqlite,zmq"}

    def set_version(self) -> None:
        header = Path(self.recipe_folder).parents[2] / "core/include/waybill/version.hpp"
        self.version = re.findall(r'#define WAYBILL_VERSION "(.+)"', header.read_text())[0]

    def export_sources(self) -> None:
        root, target = Path(self.recipe_folder).parents[2], Path(self.export_sources_folder)
        for folder in ("core", "backends", "transports", "sql", "tools/cmake"):
            files.copy(self, "*", str(root / folder), str(target / folder))
        for name in ("CMakeLists.txt", "LICENSE"):
            (target / name).write_bytes((root / name).read_bytes())

    def validate(self) -> None:
        if self.settings.get_safe("compiler.cppstd"):  # type: ignore[attr-defined]
            build.check_min_cppstd(self, 20)

    def layout(self) -> None:
        cmake.cmake_layout(self)

    def generate(self) -> None:
        toolchain = cmake.CMakeToolchain(self)
        components = str(self.options.components)  # type: ignore[attr-defined]
        toolchain.cache_variables.update(
            WAYBILL_COMPONENTS=components.replace(",", ";"), WAYBILL_LINK_BY_COMPONENT="," in components,
            WAYBILL_BUILD_COMMAND=False, WAYBILL_BUILD_TESTS=False, WAYBILL_STRICT=False)
        toolchain.generate()

    def build(self) -> None:
        project = cmake.CMake(self)
        project.configure()
        project.build()

    def package(self) -> None:
        cmake.CMake(self).install()
        files.copy(self, "LICENSE", self.source_folder, str(Path(self.package_folder, "licenses")))

    def package_info(self) -> None:
        # Waybill's own CMake package finds the system's libraries, and knows how to link a component.
        self.cpp_info.set_property("cmake_find_mode", "none")
        self.cpp_info.builddirs = ["lib/cmake/waybill"]
