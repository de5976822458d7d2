"""Lists the public API from rustdoc's JSON, and compares it with the committed list.

    api.py JSON      fails if the list differs, or if users cannot name a type in a signature

With SPLITBRAIN_BLESS=1 it rewrites the list instead, so that a review shows each change of the API.
"""

import difflib
import json
import os
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

LIST = Path(__file__).resolve().parents[1] / "tests/golden/api.txt"
TYPE_KINDS = ("struct", "enum", "trait", "type_alias")
# Derives implement these, but users cannot name them.
COMPILER_TRAITS = ("StructuralPartialEq", "TrivialClone")

Json = Any


def kind_of(item: Json) -> str:
    kind: str = next(iter(item["inner"]))
    return kind


def has_attribute(item: Json, text: str) -> bool:
    return any(text in str(attribute) for attribute in item["attrs"])


def is_documented(item: Json) -> bool:
    """Variants and the items of traits have the visibility "default"."""
    return item["visibility"] in ("public", "default") and not has_attribute(item, "doc(hidden)")


def crate_types_in(value: Json, index: Json) -> Iterator[Json]:
    """Yields the crate's types and traits that a part of a signature mentions."""
    if isinstance(value, dict):
        if "path" in value and (item := index.get(str(value["id"]))) and item["crate_id"] == 0:
            yield item
        value = list(value.values())
    if isinstance(value, list):
        for part in value:
            yield from crate_types_in(part, index)


def format_path(path: Json) -> str:
    name: str = path["path"].rpartition("::")[2]
    match path["args"]:
        case {"angle_bracketed": {"args": arguments, "constraints": constraints}}:
            parts = [format_type(it["type"]) for it in arguments if "type" in it]
            for constraint in constraints:
                value = format_type(constraint["binding"]["equality"]["type"])
                parts.append(f"{constraint['name']} = {value}")
            return f"{name}<{', '.join(parts)}>" if parts else name
        case {"parenthesized": {"inputs": inputs, "output": output}}:
            return name + format_call(inputs, output)
    return name


def format_call(inputs: Json, output: Json) -> str:
    result = f" -> {format_type(output)}" if output else ""
    return f"({', '.join(map(format_type, inputs))}){result}"


def format_function(function: Json) -> str:
    signature = function["sig"]
    return format_call([it for _, it in signature["inputs"]], signature["output"])


def format_bounds(bounds: Json) -> str:
    return " + ".join(
        format_path(it["trait_bound"]["trait"]) for it in bounds if "trait_bound" in it
    )


def format_type(node: Json) -> str:
    """Omits lifetimes."""
    match node:
        case {"primitive": str(name)} | {"generic": str(name)}:
            return name
        case {"resolved_path": path}:
            return format_path(path)
        case {"borrowed_ref": {"is_mutable": is_mutable, "type": target}}:
            return ("&mut " if is_mutable else "&") + format_type(target)
        case {"tuple": parts}:
            return format_call(parts, None)
        case {"slice": element}:
            return f"[{format_type(element)}]"
        case {"array": {"type": element, "len": length}}:
            return f"[{format_type(element)}; {length}]"
        case {"impl_trait": bounds}:
            return f"impl {format_bounds(bounds)}"
        case {"dyn_trait": {"traits": traits}}:
            return "dyn " + " + ".join(format_path(it["trait"]) for it in traits)
        case {"function_pointer": function}:
            return "fn" + format_function(function)
        case {"qualified_path": {"self_type": owner, "name": name}}:
            return f"{format_type(owner)}::{name}"
    raise ValueError(f"rustdoc's JSON has a new kind of type: {node}")


def describe(path: str, item: Json) -> str:
    """Returns an item's line of the list."""
    kind = kind_of(item)
    inner = item["inner"][kind]
    match kind:
        case "function":
            required = "" if inner["has_body"] else " (required)"
            return f"fn {path}{format_function(inner)}{required}"
        case "struct_field":
            return f"field {path}: {format_type(inner)}"
        case "constant" | "assoc_const":
            return f"const {path}: {format_type(inner['type'])}"
        case "type_alias":
            return f"type {path} = {format_type(inner['type'])}"
        case "trait" | "assoc_type":
            name = "trait" if kind == "trait" else "type"
            return f"{name} {path}: {format_bounds(inner['bounds'])}".removesuffix(": ")
    return f"{kind} {path}" + (" (non-exhaustive)" if has_attribute(item, "non_exhaustive") else "")


class Api:
    """The documented items of a crate, which rustdoc has described with its hidden ones."""

    def __init__(self, crate: Json) -> None:
        self.index = crate["index"]
        self.exports = sorted(self.walk("", self.index[str(crate["root"])]), key=lambda it: it[0])
        self.exported_ids = {item["id"] for _, item in self.exports}

    def items(self, ids: Json) -> list[Json]:
        return [self.index[str(it)] for it in ids if str(it) in self.index]

    def walk(self, prefix: str, module: Json) -> Iterator[tuple[str, Json]]:
        for item in filter(is_documented, self.items(module["inner"]["module"]["items"])):
            if kind_of(item) == "module":
                yield from self.walk(f"{prefix}{item['name']}::", item)
            elif kind_of(item) == "use":
                export = item["inner"]["use"]
                yield prefix + export["name"], self.index[str(export["id"])]
            else:
                yield prefix + item["name"], item

    def implementations(self, item: Json) -> list[Json]:
        if kind_of(item) not in ("struct", "enum"):
            return []
        found = [it["inner"]["impl"] for it in self.items(item["inner"][kind_of(item)]["impls"])]
        return [it for it in found if not it["is_synthetic"] and not it["blanket_impl"]]

    def members(self, item: Json) -> list[Json]:
        """Returns fields and variants in their order, and then methods and constants by name."""
        match item["inner"][kind_of(item)]:
            case {
                "kind": {"plain": {"fields": ids}} | {"struct": {"fields": ids}} | {"tuple": ids}
            }:
                parts = self.items(ids)
            case {"variants": ids} | {"items": ids}:
                parts = self.items(ids)
            case _:
                parts = []
        inherent = [it for it in self.implementations(item) if not it["trait"]]
        methods = [method for it in inherent for method in self.items(it["items"])]
        methods = [it for it in methods if it["visibility"] == "public"]
        return list(filter(is_documented, parts + sorted(methods, key=lambda it: it["name"])))

    def with_members(self, path: str, item: Json) -> Iterator[tuple[str, Json]]:
        yield path, item
        for member in self.members(item):
            yield from self.with_members(f"{path}::{member['name']}", member)

    def unnameable(self, signature: Json) -> set[str]:
        used = crate_types_in(signature, self.index)
        return {it["name"] for it in used if it["id"] not in self.exported_ids}

    def trait_names(self, item: Json) -> list[str]:
        traits = [it["trait"] for it in self.implementations(item) if it["trait"]]
        names = {format_path(it) for it in traits if not self.unnameable(it)}
        return sorted(names.difference(COMPILER_TRAITS))

    def lines(self) -> Iterator[str]:
        for path, item in self.exports:
            yield describe(path, item)
            if traits := self.trait_names(item):
                yield f"    impl {', '.join(traits)}"
            for member in self.members(item):
                for name, part in self.with_members(member["name"], member):
                    yield f"    {describe(name, part)}"

    def problems(self) -> Iterator[str]:
        documented = [it for export in self.exports for it in self.with_members(*export)]
        documented_ids = {item["id"] for _, item in documented}
        for path, item in documented:
            for name in sorted(self.unnameable(item["inner"])):
                yield f"{path} uses {name}; export that type, or hide this item"
            for target in self.items(item["links"].values()):
                if target["crate_id"] == 0 and target["id"] not in documented_ids:
                    yield f"the comment of {path} links to {target['name']}, which is hidden"


def main(description: str) -> int:
    api = Api(json.loads(Path(description).read_text()))
    lines = [f"{line}\n" for line in api.lines()]
    if os.environ.get("SPLITBRAIN_BLESS"):
        LIST.write_text("".join(lines))

    errors = list(api.problems())
    committed = LIST.read_text().splitlines(keepends=True)
    if lines != committed:
        sys.stdout.writelines(difflib.unified_diff(committed, lines, "committed", "now"))
        errors.append("the API has changed; to accept that, run: SPLITBRAIN_BLESS=1 .ci/run api")
    for error in errors:
        print(f"error: {error}", file=sys.stderr)

    types = sum(kind_of(item) in TYPE_KINDS for _, item in api.exports)
    items = sum(1 for export in api.exports for _ in api.with_members(*export))
    print(f"The API has {types} types, and {items} items with their members.")
    return 1 if errors else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1]))
