#!/usr/bin/env python3
"""Prints the licence notices of the crates in the released program for one platform.

    .ci/notices.py x86_64-unknown-linux-gnu > sdk/python/LICENSE-THIRD-PARTY

It copies the crates' own files, including those of bundled code, and prints equal texts once. A
crate under MIT without such a file gets the standard text; under any other licence, it is an error.
The list has macros and optional dependencies too, so it is a superset of what is linked.
"""

import argparse
import json
import re
import subprocess
import sys
from collections import defaultdict
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[1]
NOTICE_NAME = re.compile(r"(un)?licen[cs]e|copying|copyright|notice", re.IGNORECASE)
RULE = "=" * 80

#: An entry of `packages` in the output of `cargo metadata`.
Crate = dict[str, Any]


def dependencies(target: str) -> list[Crate]:
    """Returns the direct and indirect dependencies, without those of tests and build scripts."""
    command = ["cargo", "metadata", "--format-version=1", "--locked", "--all-features"]
    command += [f"--manifest-path={ROOT / 'Cargo.toml'}", f"--filter-platform={target}"]
    metadata = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    edges = {node["id"]: node["deps"] for node in metadata["resolve"]["nodes"]}
    reached, pending = set[str](), [metadata["resolve"]["root"]]
    while pending:
        for edge in edges[pending.pop()]:
            is_normal = any(use["kind"] is None for use in edge["dep_kinds"])
            if is_normal and edge["pkg"] not in reached:
                reached.add(edge["pkg"])
                pending.append(edge["pkg"])
    return [crate for crate in metadata["packages"] if crate["id"] in reached]


def notice_texts(crate: Crate) -> list[str]:
    texts = [
        path.read_text(encoding="utf-8").strip("\n")
        for path in sorted(Path(crate["manifest_path"]).parent.rglob("*"))
        if NOTICE_NAME.match(path.name) and path.suffix != ".rs" and path.is_file()
    ]
    # A single line is the name of a licence, or what remains of a symbolic link.
    if texts := [text for text in texts if "\n" in text]:
        return texts
    if crate["license"] != "MIT":
        sys.exit(f"error: {crate['name']} has no licence file; add its text in {__file__}")
    ours = (ROOT / "LICENSE-MIT").read_text(encoding="utf-8").strip()
    authors = ", ".join(crate["authors"]) or f"The {crate['name']} authors"
    return [f"MIT License\n\nAuthors: {authors}\n\n{ours[ours.index('Permission') :]}"]


def notices(crates: list[Crate]) -> str:
    lines = ["splitbrain is built with these crates. Their licences follow the list.", ""]
    owners = defaultdict[str, list[str]](list)
    for crate in crates:
        name, repository = f"{crate['name']} {crate['version']}", crate["repository"]
        lines.append(f"{name}: {crate['license']}" + (f", {repository}" if repository else ""))
        for text in notice_texts(crate):
            owners[text].append(name)
    for text, names in owners.items():
        lines += ["", RULE, *names, RULE, "", text]
    return "\n".join(lines) + "\n"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("target", help="the platform, as a Rust target triple")
    # As bytes, because the default encoding on Windows is not UTF-8.
    sys.stdout.buffer.write(notices(dependencies(parser.parse_args().target)).encode())


if __name__ == "__main__":
    main()
