"""Takes the SQL and the licence in from the repository, so that git holds no second copy of them."""

from pathlib import Path
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface


class RepositoryFiles(BuildHookInterface):
    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        root = Path(self.root)
        # An sdist has the files already, and an editable install reads them where they are.
        if (root / "PKG-INFO").exists() or version == "editable":
            return
        if self.target_name == "sdist":
            sql, licence = "src/waybill/sql", "LICENSE"
        else:
            sql, licence = "waybill/sql", f"waybill-{self.metadata.version}.dist-info/licenses/LICENSE"
        build_data["force_include"][str(root.parent / "go" / "sql")] = sql
        build_data["force_include"][str(root.parents[2] / "LICENSE")] = licence
