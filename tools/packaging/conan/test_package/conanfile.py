"""`conan create` builds and runs this program with the new package."""

from conan import ConanFile
from conan.tools import build, cmake


class WaybillTest(ConanFile):
    settings = "os", "arch", "compiler", "build_type"
    generators = "CMakeDeps"

    def requirements(self) -> None:
        self.requires(self.tested_reference_str)

    def layout(self) -> None:
        cmake.cmake_layout(self)

    def generate(self) -> None:
        toolchain = cmake.CMakeToolchain(self)
        toolchain.user_presets_path = False  # That file would be written into the source tree.
        toolchain.generate()

    def build(self) -> None:
        project = cmake.CMake(self)
        project.configure()
        project.build()

    def test(self) -> None:
        if build.can_run(self):
            self.run(f"{self.cpp.build.bindir}/deliver", env="conanrun")
