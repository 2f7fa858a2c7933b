"""Finds the modules that a user wrote for a protocol, and gives each node its own."""

from __future__ import annotations

import ast
import functools
import linecache
import marshal
import os
import pkgutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import suppress
from importlib import import_module
from importlib.machinery import ModuleSpec
from importlib.util import decode_source, resolve_name
from pathlib import Path
from types import ModuleType
from typing import Any

MAIN = "__protocol__"
FINDERS, PATH = list(sys.meta_path), list(sys.path)


class Modules:
    """One node's modules. It imports them from their texts, whatever is on disk."""

    def __init__(self, sources: list[list[str]]) -> None:
        self.sources = {name: (file, text) for name, file, text in sources}
        self.folder = os.path.dirname(self.sources[MAIN][0])
        self.path = [self.folder, *PATH]
        # The protocol's own module, while another node is active.
        self.main: ModuleType | None = None
        # The user's other modules while another node is active, and otherwise those
        # that they hide.
        self.aside: dict[str, ModuleType] = {}

    def activate(self) -> None:
        """Takes the place of the previous node's modules."""
        previous, FINDER.active = FINDER.active, self
        if previous is self:
            return
        # This runs for most inputs. Most protocols are a single file, and need no `swap`.
        if previous is None:
            sys.meta_path.insert(0, FINDER)
        else:
            previous.path, previous.main = sys.path, sys.modules.pop(MAIN, None)
            if len(previous.sources) > 1:
                previous.swap()
        sys.path = self.path
        if self.main is not None:
            sys.modules[MAIN] = self.main
        if len(self.sources) > 1:
            self.swap()

    def swap(self) -> None:
        """Exchanges the modules that are set aside with the loaded ones of their names."""
        taken = {}
        for name in self.sources:
            if name != MAIN and name in sys.modules:
                taken[name] = sys.modules.pop(name)
        sys.modules.update(self.aside)
        self.aside = taken

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        if name not in self.sources:
            if (file := self.users_file(name, path)) is None:
                return None
            self.add(name, file)
        loader: Any = self
        spec = ModuleSpec(name, loader, origin=self.sources[name][0])
        spec.has_location, spec.submodule_search_locations = True, self.below(name)
        return spec

    def create_module(self, spec: ModuleSpec) -> None:
        return None

    def exec_module(self, module: ModuleType) -> None:
        # Python tunes code to the globals and classes that it meets. Those differ from node
        # to node, so each node gets a copy of the code.
        code = marshal.loads(compiled(*self.sources[module.__name__]))
        exec(code, vars(module))  # noqa: S102

    def add(self, name: str, file: Path) -> None:
        raise ModuleNotFoundError(
            f"{file} is not among the protocol's sources; name it in an import statement"
        )

    def below(self, name: str) -> list[str] | None:
        """The search path of a package; None for any other module."""
        folder, file = os.path.split(self.sources[name][0])
        return [folder] if file == "__init__.py" and name != MAIN else None

    def users_file(self, name: str, path: Sequence[str] | None) -> Path | None:
        """The file of a module; None if it is missing, compiled or installed."""
        if "." in name and name.rpartition(".")[0] not in self.sources:
            return None
        spec = next(filter(None, (it.find_spec(name, path) for it in FINDERS)), None)
        if spec is None:
            return None
        folder = next(iter(spec.submodule_search_locations or []), "")
        file = Path(spec.origin or f"{folder}/__init__.py").absolute()
        root = file.parent.parent if folder else file.parent
        is_installed = str(root) != self.folder and is_library(root)
        return file if file.suffix == ".py" and not is_installed else None


class ActiveFinder:
    """Passes each import on to the modules of the node that is running."""

    def __init__(self) -> None:
        self.active: Modules | None = None

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: object = None
    ) -> ModuleSpec | None:
        return self.active.find_spec(name, path) if self.active else None


FINDER = ActiveFinder()


class Collector(Modules):
    """Reads the user's modules from disk."""

    def add(self, name: str, file: Path) -> None:
        # A namespace package has no file.
        text = file.read_bytes().decode("latin-1") if file.exists() else ""
        self.sources[name] = (str(file), text)

    def collect(self) -> list[list[str]]:
        """All that the protocol imports when it is loaded, or may import later."""
        self.activate()
        import_module(MAIN)
        scanned: set[str] = set()
        while names := sorted(self.sources.keys() - scanned):
            scanned.update(names)
            for name in names:
                # A broken module is an error only once it is imported.
                with suppress(SyntaxError, ValueError):
                    for imported in self.imports(name):
                        self.look_up(imported)
        order = sorted(scanned, key=lambda it: (it != MAIN, it))
        return [[it, *self.sources[it]] for it in order]

    def imports(self, name: str) -> Iterator[str]:
        text, below = self.sources[name][1], self.below(name)
        yield from (it.name for it in pkgutil.iter_modules(below or [], f"{name}."))
        computes_names = "import_module" in text or "__import__" in text
        if computes_names:
            yield from (it.name for it in pkgutil.iter_modules([self.folder]))
        package = name if below else name.rpartition(".")[0]
        for node in ast.walk(ast.parse(text.encode("latin-1"))):
            if isinstance(node, ast.Import):
                yield from (it.name for it in node.names)
            elif isinstance(node, ast.ImportFrom):
                with suppress(ImportError):
                    base = resolve_name("." * node.level + (node.module or ""), package)
                    yield from (f"{base}.{it.name}" for it in node.names)
            elif computes_names and isinstance(node, ast.Constant):
                yield str(node.value)

    def look_up(self, name: str) -> None:
        parent, dot, last = name.rpartition(".")
        if dot:
            self.look_up(parent)
        path = self.below(parent) if parent in self.sources else None
        if last.isidentifier() and name not in sys.modules and (path or not dot):
            # Python looks up the parent of a namespace package.
            if path and parent not in sys.modules:
                sys.modules[parent] = ModuleType(parent)
                sys.modules[parent].__path__ = path
            self.find_spec(name, path)


@functools.cache
def is_library(folder: Path) -> bool:
    """Whether a folder holds the standard library or installed packages."""
    is_site = not {"site-packages", "dist-packages"}.isdisjoint(folder.parts)
    is_standard = folder == Path(ast.__file__).parent
    return is_site or is_standard or any(folder.glob("*.dist-info"))


@functools.cache
def compiled(file: str, source: str) -> bytes:
    """The code of a module, as `marshal` writes it."""
    text = decode_source(source.encode("latin-1"))
    linecache.cache[file] = (len(text), None, text.splitlines(True), file)
    return marshal.dumps(compile(text, file, "exec", dont_inherit=True))
