#!/usr/bin/env python3
"""Prints Rust code that compiles only while no public enum gains or loses a variant.

    experiments/tests/released/enums.py >>experiments/tests/released/generated/COMMIT.rs

Run it at the commit of a release. It lists every enum that a program can name through a
public crate, those that are generated from the `.proto` files included. An enum with
`#[non_exhaustive]` may grow, so only its present variants must stay.
"""

import json
import os
import subprocess
from pathlib import Path

PUBLIC_CRATES = [
    "tidemark",
    "tidemark_client",
    "tidemark_netfuzz",
    "tidemark_node",
    "tidemark_observer",
    "tidemark_proto",
]


def document_workspace():
    """Returns rustdoc's description of each library of the workspace, by its name."""
    # JSON is an unstable format of rustdoc. The variable allows it on a stable toolchain.
    flags = "-Zunstable-options --output-format=json --document-hidden-items"
    settings = {"RUSTC_BOOTSTRAP": "1", "RUSTDOCFLAGS": flags}
    command = ["cargo", "doc", "--workspace", "--no-deps", "--lib"]
    subprocess.run(command, env=os.environ | settings, check=True)
    metadata = subprocess.check_output(
        ["cargo", "metadata", "--no-deps", "--format-version=1"]
    )
    folder = Path(json.loads(metadata)["target_directory"], "doc")
    return {
        file.stem: json.loads(file.read_text())
        for file in folder.glob("tidemark*.json")
    }


class Workspace:
    """The items of all libraries. An item may be exported by another crate than its own."""

    def __init__(self, crates):
        self.crates = crates
        self.ids = {
            (summary["kind"], *summary["path"]): item_id
            for crate in crates.values()
            for item_id, summary in crate["paths"].items()
            if summary["crate_id"] == 0
        }

    def definition(self, crate, item_id):
        """The crate that defines an item, and the item. None for the item of another project."""
        if str(item_id) in crate["index"]:
            return crate, crate["index"][str(item_id)]
        summary = crate["paths"][str(item_id)]
        owner = self.crates.get(summary["path"][0])
        if owner is None:
            return None
        return owner, owner["index"][self.ids[summary["kind"], *summary["path"]]]

    def exports(self, crate, module, path):
        """Yields the path, the crate and the description of every item below a module."""
        for item_id in module["inner"]["module"]["items"]:
            owner, item = crate, crate["index"][str(item_id)]
            name = item["name"]
            if reexport := item["inner"].get("use"):
                assert not reexport["is_glob"], f"{path} has a glob import"
                if not (definition := self.definition(crate, reexport["id"])):
                    continue
                name = reexport["name"]
                owner, item = definition
            if "module" not in item["inner"]:
                yield f"{path}::{name}", owner, item
            # The modules `compat` are public only for Tidemark's own crates.
            elif name != "compat":
                yield from self.exports(owner, item, f"{path}::{name}")


def match_on(path, crate, enum):
    """A closure whose pattern must cover every variant of the enum."""
    variants = [
        crate["index"][str(variant)] for variant in enum["inner"]["enum"]["variants"]
    ]
    patterns = [f"E::{variant['name']} {{ .. }}" for variant in variants]
    if "non_exhaustive" in enum["attrs"]:
        patterns.append("_")
    return f"const _: () = {{ use {path} as E; |({' | '.join(patterns)}): &E{holes(enum)}| (); }};"


def holes(enum):
    """The arguments of a generic enum."""
    kinds = [
        next(iter(parameter["kind"]))
        for parameter in enum["inner"]["enum"]["generics"]["params"]
    ]
    arguments = ["'_" if kind == "lifetime" else "()" for kind in kinds]
    return f"<{', '.join(arguments)}>" if arguments else ""


workspace = Workspace(document_workspace())
for crate_name in PUBLIC_CRATES:
    public = workspace.crates[crate_name]
    root = public["index"][str(public["root"])]
    for item_path, defining_crate, exported in workspace.exports(
        public, root, crate_name
    ):
        if "enum" in exported["inner"]:
            print(match_on(item_path, defining_crate, exported))
