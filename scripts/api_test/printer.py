"""Prints rustdoc's types, bounds and generics as Rust source that compiles outside the workspace."""

from dataclasses import dataclass

from rustdoc import Crate, Json, Workspace, tagged


class UnnameableError(Exception):
    """A signature has a type without a public path."""


def external_path(definition: tuple[str, ...]) -> str:
    """Returns the public path of a dependency's item, given the path of its definition, which can be private."""
    crate, *modules, name = definition
    if crate in ("core", "alloc", "std"):
        return "::".join(["std", *modules[: 2 if "atomic" in modules or "mpsc" in modules else 1], name])
    if crate == "serde_core":
        return f"serde::{modules[0]}::{name}"
    if crate == "parquet":
        return "::".join(definition)
    if crate == "granit_parser":
        return f"serde_saphyr::granit_parser::{name}"
    return f"{crate}::{name}"


def angled(parts: list[str]) -> str:
    """Returns `<A, B>`, or nothing for an empty list."""
    return f"<{', '.join(parts)}>" if parts else ""


@dataclass(frozen=True)
class Printer:
    """Prints the types of one crate."""

    workspace: Workspace
    crate: Crate
    self_type: str = "Self"
    # The lifetime that replaces an elided one.
    elided: str = ""

    def type(self, value: Json) -> str:
        """Prints a type."""
        kind, inner = tagged(value)
        match kind:
            case "resolved_path":
                return self.path(inner)
            case "generic" | "primitive":
                return {"Self": self.self_type, "never": "!"}.get(inner, str(inner))
            case "tuple":
                return f"({', '.join(map(self.type, inner))}{',' if len(inner) == 1 else ''})"
            case "slice":
                return f"[{self.type(inner)}]"
            case "array":
                return f"[{self.type(inner['type'])}; {inner['len']}]"
            case "borrowed_ref":
                words = [inner["lifetime"] or self.elided, "mut" * inner["is_mutable"], self.type(inner["type"])]
                return "&" + " ".join(filter(None, words))
            case "impl_trait":
                return f"(impl {self.bounds(inner)})"
            case "dyn_trait":
                lifetimes = [self._lifetime(inner["lifetime"])] if inner["lifetime"] else []
                return f"(dyn {' + '.join([*map(self._trait, inner['traits']), *lifetimes])})"
            case "function_pointer":
                inputs = [value for _, value in inner["sig"]["inputs"]]
                return f"{self._binder(inner)}fn{self._call(inputs, inner['sig']['output'])}"
            case "qualified_path":
                owner = self.type(inner["self_type"])
                if inner["trait"] and inner["trait"]["path"]:
                    owner = f"<{owner} as {self.path(inner['trait'])}>"
                return f"{owner}::{inner['name']}"
        raise ValueError(f"unsupported type: {value}")

    def type_or_inferred(self, value: Json) -> str:
        """Prints a type, or `_` if a program cannot name it."""
        try:
            return self.type(value)
        except UnnameableError:
            return "_"

    def path(self, value: Json) -> str:
        """Prints the path of a type or trait, with its arguments."""
        key = self.crate.key(value["id"])
        if key[1] not in self.workspace.crates:
            return external_path(key[1:]) + self._arguments(value["args"])
        if key not in self.workspace.paths:
            raise UnnameableError("::".join(key[1:]))
        return self.workspace.path(key) + self._arguments(value["args"])

    def bounds(self, values: list[Json]) -> str:
        """Prints `A + B + 'c`."""
        parts = []
        for kind, inner in map(tagged, values):
            if kind == "trait_bound":
                parts.append("?" * (inner["modifier"] == "maybe") + self._trait(inner))
            elif kind == "use":
                captured = [self._lifetime(tagged(name)[1]) for name in inner]
                parts.append(f"use<{', '.join(captured)}>")
            else:
                parts.append(self._lifetime(inner))
        return " + ".join(parts)

    def parameters(self, generics: Json) -> list[str]:
        """Prints the declarations of generic parameters."""
        parts = []
        for parameter in generics["params"]:
            kind, inner = tagged(parameter["kind"])
            if kind == "const":
                parts.append(f"const {parameter['name']}: {self.type(inner['type'])}")
            elif not inner.get("is_synthetic") and parameter["name"] != "'_":
                bounds = self.bounds(inner["bounds"]) if kind == "type" else " + ".join(inner["outlives"])
                parts.append(parameter["name"] + (f": {bounds}" if bounds else ""))
        return parts

    def predicates(self, generics: Json) -> list[str]:
        """Prints the entries of a `where` clause."""
        parts = []
        for kind, inner in map(tagged, generics["where_predicates"]):
            if kind == "bound_predicate":
                parts.append(f"{self._binder(inner)}{self.type(inner['type'])}: {self.bounds(inner['bounds'])}")
            else:
                parts.append(f"{inner['lifetime']}: {' + '.join(inner['outlives'])}")
        return parts

    def _lifetime(self, name: str) -> str:
        return self.elided if name == "'_" and self.elided else name

    def _binder(self, value: Json) -> str:
        names = [parameter["name"] for parameter in value["generic_params"]]
        return f"for{angled(names)} " if names else ""

    def _trait(self, value: Json) -> str:
        return self._binder(value) + self.path(value["trait"])

    def _call(self, inputs: list[Json], output: Json) -> str:
        # A function type has its own scope for elided lifetimes.
        inner = Printer(self.workspace, self.crate, self.self_type)
        return f"({', '.join(map(inner.type, inputs))})" + (f" -> {inner.type(output)}" if output else "")

    def _arguments(self, value: Json) -> str:
        if value is None:
            return ""
        kind, inner = tagged(value)
        if kind == "parenthesized":
            return self._call(inner["inputs"], inner["output"])
        parts = []
        for kind, argument in map(tagged, inner["args"]):
            if kind == "type":
                parts.append(self.type(argument))
            else:
                parts.append(self._lifetime(argument) if kind == "lifetime" else argument["expr"])
        for constraint in inner["constraints"]:
            kind, binding = tagged(constraint["binding"])
            bound = f" = {self.type(binding['type'])}" if kind == "equality" else f": {self.bounds(binding)}"
            parts.append(constraint["name"] + bound)
        return angled(parts)
