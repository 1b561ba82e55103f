"""Turns what an application knows its database by into a URL for the program `waybill`."""

import os
import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote, unquote, urlencode, urlsplit

from ._drivers import is_django
from ._errors import WaybillError

# These options only concern the application's own connections. Any other goes to the program, which refuses what it
# does not know, so that no option of security is dropped in silence.
_OF_SQLITE3 = {"uri", "timeout", "isolation_level", "detect_types", "check_same_thread", "cached_statements", "cache",
               "mode"}
_OF_DJANGO = {"pool", "isolation_level", "server_side_binding", "cursor_factory", "prepare_threshold", "init_command",
              "sql_mode"}
_IN_MEMORY = "memory:"


def store_url(store: Any, owner: str) -> str:
    """Returns the URL. `owner` is what an error calls the caller, such as "test"."""
    if isinstance(store, str | os.PathLike):
        url = _from_text(os.fspath(store))
    elif is_django(store):
        url = _from_django(store.vendor, store.settings_dict)
    else:
        # A sessionmaker has an engine, and an engine has a URL.
        engine = getattr(store, "kw", {}).get("bind", store)
        url = _from_alchemy(getattr(engine, "url", engine))
    if re.search(":memory:|^memory:|mode=memory", url):
        raise WaybillError(f"the program cannot open a database in this process's memory; give the {owner} a file")
    return url


def _from_text(text: str) -> str:
    # What may be a connection string stays as it is, since the program hides passwords in a URL but not in a path.
    if not re.search("[:=]", text) or os.path.isfile(text):
        return _file_url(text, [])
    parts = re.fullmatch(r"sqlite(\+\w+)?://(?:/([^?]*))?(?:\?(.*))?", text)
    if not parts:
        return text
    driver, path, query = parts.groups("")
    path = unquote(path)
    if not driver and _lacks_root(path):
        path = "/" + path
    return _from_sqlite3(path, query)


def _lacks_root(path: str) -> bool:
    """Tells whether `sqlite:///PATH` means /PATH, as it does to Waybill, and not PATH, as it does to SQLAlchemy."""
    if os.path.isabs(path):
        return False
    if os.path.isfile("/" + path):
        return True
    folder = os.path.dirname(path)
    if os.path.isfile(path) or not folder or path.startswith(("./", "../", "file:")):
        return False
    if not os.path.isdir(folder):
        return True
    if os.path.isdir("/" + folder) and not os.path.samefile(folder, "/" + folder):
        raise WaybillError(f"the URL may mean the new file /{path} or ./{path}; pass the path or the engine instead")
    return False


def _from_sqlite3(name: str, query: str) -> str:
    if not name or "mode=memory" in name + query:
        return _IN_MEMORY
    path = unquote(urlsplit(name).path) if name.startswith("file:") else name
    options = [option for option in query.split("&") if option and option.partition("=")[0] not in _OF_SQLITE3]
    return _file_url(path, options)


def _file_url(path: str, options: list[str]) -> str:
    # Two slashes would begin a host's name.
    escaped = re.sub("^/+", "/", path).replace("%", "%25").replace("?", "%3F").replace("#", "%23")
    return f"sqlite:{escaped}?{'&'.join(options)}".removesuffix("?")


def _query(options: Mapping[str, object]) -> str:
    return urlencode(options, doseq=True, quote_via=quote)


def _from_alchemy(url: Any) -> str:
    if not hasattr(url, "get_backend_name"):
        raise TypeError("the store must be a URL, a path, an engine, bound sessionmaker or URL of SQLAlchemy, "
                        f"or a connection of Django, not {type(url).__name__}")
    scheme = url.get_backend_name()
    if scheme == "sqlite":
        return _from_sqlite3(url.database or "", _query(url.query))
    return _server_url(scheme, [url.username, url.password, url.host, url.port, url.database], dict(url.query))


def _from_django(vendor: str, settings: Mapping[str, Any]) -> str:
    if vendor == "sqlite":
        return _from_sqlite3(os.fspath(settings["NAME"]), "")
    options = {name: value for name, value in settings["OPTIONS"].items() if name not in _OF_DJANGO}
    return _server_url(vendor, [settings[name] for name in ("USER", "PASSWORD", "HOST", "PORT", "NAME")], options)


def _server_url(scheme: str, parts: list[object], options: dict[str, object]) -> str:
    user, password, host, port, database = (str(part or "") for part in parts)
    if host.startswith("/"):
        options["host" if scheme == "postgresql" else "socket"], host = host, "localhost"
    login = f"{quote(user, safe='')}:{quote(password, safe='')}".removesuffix(":")
    address = (f"[{host}]" if ":" in host else host) + (port and f":{port}")
    return f"{scheme}://{login and login + '@'}{address}/{quote(database, safe='')}?{_query(options)}".removesuffix("?")
