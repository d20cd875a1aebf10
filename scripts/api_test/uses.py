"""Writes Rust items that use a public item in every way that a program can."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace

from printer import Printer, UnnameableError, angled
from rustdoc import Json, tagged

# Stable Rust cannot name these traits.
UNSTABLE_TRAITS = ("Freeze", "StructuralPartialEq", "TrivialClone", "UnsafeUnpin")


@dataclass(frozen=True)
class Generics:
    """The generic parameters and `where` clause of a generated item."""

    parameters: Sequence[str] = ()
    predicates: Sequence[str] = ()

    def extended(self, printer: Printer, generics: Json) -> "Generics":
        """Adds the generics of an item."""
        parameters = [*self.parameters, *printer.parameters(generics)]
        return Generics(parameters, [*self.predicates, *printer.predicates(generics)])

    def names(self, *, lifetimes: bool = True) -> list[str]:
        """Returns the names of the parameters."""
        names = [parameter.removeprefix("const ").split(":")[0] for parameter in self.parameters]
        return [name for name in names if lifetimes or not name.startswith("'")]

    def declare(self, before: str, after: str) -> str:
        """Prints a declaration, such as `fn f<T>(a: T) where T: Copy`."""
        parameters = sorted(self.parameters, key=lambda parameter: not parameter.startswith("'"))
        clause = f" where {', '.join(self.predicates)}" if self.predicates else ""
        return before + angled(parameters) + after + clause


def escaped(field: str) -> str:
    """Returns the name of a field as source code writes it."""
    return f"r#{field}" if field in ("if", "for", "type", "match") else field


def uses(printer: Printer, item: Json, paths: list[str]) -> Iterator[str]:
    """Uses an item through the first of its `paths`."""
    path = paths[0]
    kind, inner = tagged(item["inner"])
    if kind == "function":
        yield call(printer, inner, path, Generics())
    elif kind in ("constant", "static"):
        yield f"fn f() {{ let _: &{printer.type_or_inferred(inner['type'])} = &{path}; }}"
    elif kind == "trait":
        yield from trait(printer, inner, path)
    elif kind in ("struct", "enum", "type_alias"):
        generics = Generics().extended(printer, inner["generics"])
        arguments = angled(generics.names())
        printer = replace(printer, self_type=path + arguments)
        aliases = [other + arguments for other in paths[1:]]
        if kind == "type_alias":
            with suppress(UnnameableError):
                aliases.append(printer.type(inner["type"]))
        elif kind == "struct":
            yield from fields(printer, item, path, generics)
        else:
            yield from variants(printer, item, path, generics)
        if aliases:
            body = " ".join(f"let _: *const {alias} = a;" for alias in aliases)
            yield generics.declare("fn f", f"(a: *const {printer.self_type})") + f" {{ {body} }}"
        yield from implementations(printer, inner.get("impls", []))


def call(printer: Printer, function: Json, path: str, outer: Generics) -> str:
    """Calls a function from one with the same signature."""
    inputs = function["sig"]["inputs"]
    name = path.rsplit("::", 1)[1]
    try:
        generics = outer.extended(printer, function["generics"])
        types = [printer.type(value) for _, value in inputs]
        if inputs and inputs[0][0] == "self" and types[0].startswith("&") and not types[0].startswith("&'"):
            # An elided lifetime in the result is that of `self`.
            types[0] = "&'this " + types[0][1:]
            generics = replace(generics, parameters=["'this", *generics.parameters])
            printer = replace(printer, elided="'this")
        output = f" -> {printer.type(function['sig']['output'])}" if function["sig"]["output"] else ""
    except UnnameableError:
        # Rust cannot name a generic function without a type for each parameter.
        if any("lifetime" not in parameter["kind"] for parameter in function["generics"]["params"]):
            return f"/* {path} is left out, because its bounds or types are not offered. */"
        return outer.declare("fn f", "()") + f" {{ let _ = {path}; }}"
    explicit = Generics(printer.parameters(function["generics"])).names(lifetimes=False)
    parameters = ", ".join(f"a{index}: {name}" for index, name in enumerate(types))
    arguments = ", ".join(f"a{index}" for index in range(len(types)))
    head = generics.declare("const " * function["header"]["is_const"] + "fn f", f"({parameters}){output}")
    path += "::" * bool(explicit) + angled(explicit)
    body = f"{path}({arguments})"
    if inputs and inputs[0][0] == "self":
        method = path[path.rindex(f">::{name}") + len(">::") :]
        body = f"if true {{ {body} }} else {{ a0.{method}({arguments[len('a0, ') :]}) }}"
    return f"{head} {{ {body} }}"


def fields(printer: Printer, item: Json, path: str, generics: Generics) -> Iterator[str]:
    """Builds a struct or a variant from its fields. If a program cannot do that, it reads them."""
    shape, inner = tagged(tagged(item["inner"])[1]["kind"])
    identifiers = inner["fields"] if isinstance(inner, dict) else inner or []
    has_private = None in identifiers or (isinstance(inner, dict) and inner["has_stripped_fields"])
    public = [printer.crate.item(identifier) for identifier in identifiers if identifier is not None]
    types = [printer.type_or_inferred(field["inner"]["struct_field"]) for field in public]
    named = ", ".join(f"{escaped(field['name'])}: a{index}" for index, field in enumerate(public))
    if not has_private and "non_exhaustive" not in item["attrs"]:
        bindings = "".join(f"let a{index}: {name} = any(); " for index, name in enumerate(types))
        positional = ", ".join(f"a{index}" for index in range(len(types)))
        values = "" if inner is None else f"({positional})" if shape == "tuple" else f" {{ {named} }}"
        yield generics.declare("fn f", f"() -> {printer.self_type}") + f" {{ {bindings}{path}{values} }}"
    elif public:
        reads = " ".join(f"let _: *const {name} = a{index};" for index, name in enumerate(types))
        head = generics.declare("fn f", f"(a: &{printer.self_type})")
        yield f"{head} {{ if let {path} {{ {named}, .. }} = a {{ {reads} }} }}"


def variants(printer: Printer, item: Json, path: str, generics: Generics) -> Iterator[str]:
    """Matches an enum, builds its variants and casts them to integers."""
    members = [printer.crate.item(identifier) for identifier in item["inner"]["enum"]["variants"]]
    with_fields = [member for member in members if member["inner"]["variant"]["kind"] != "plain"]
    is_exhaustive = "non_exhaustive" not in item["attrs"]
    patterns = [f"E::{member['name']}" + " { .. }" * (member in with_fields) for member in members]
    arms = " ".join(f"{pattern} => {{}}" for pattern in patterns + ["_"] * (not is_exhaustive))
    yield f"use {path} as E; " + generics.declare("fn f", f"(a: {printer.self_type})") + f" {{ match a {{ {arms} }} }}"
    for member in with_fields:
        yield from fields(printer, member, f"{path}::{member['name']}", generics)
    if members and not with_fields:
        casts = []
        number = -1
        for member in members:
            explicit = member["inner"]["variant"]["discriminant"]
            number = int(explicit["value"]) if explicit else number + 1
            casts.append(f"E::{member['name']} as i64 == {number}")
        yield f"use {path} as E; assert!({' && '.join(casts)});"


def implementations(printer: Printer, identifiers: list[int]) -> Iterator[str]:
    """Calls the methods of `impl` blocks, and requires the traits that they implement, including auto traits."""
    required: dict[str, list[str]] = {}
    for identifier in identifiers:
        block = printer.crate.item(identifier)["inner"]["impl"]
        if block["blanket_impl"] or block["is_negative"]:
            continue
        if block["trait"] and block["trait"]["path"].endswith(UNSTABLE_TRAITS):
            continue
        owner = replace(printer, elided="'owner").type_or_inferred(block["for"])
        if owner == "_":
            continue
        scoped = replace(printer, self_type=owner)
        generics = Generics(["'owner"] * ("'owner" in owner)).extended(scoped, block["generics"])
        if block["is_synthetic"]:
            # Rustdoc omits the bounds that the type itself declares.
            declared = tagged(printer.crate.item(block["for"]["resolved_path"]["id"])["inner"])[1]["generics"]
            predicates = [predicate.replace("?std::marker::Sized", "") for predicate in generics.predicates]
            generics = Generics([], predicates).extended(scoped, declared)
        members = [printer.crate.item(member) for member in block["items"]]
        if block["trait"] is None:
            yield from associated(scoped, members, f"<{owner}>", generics)
            continue
        try:
            bound = replace(scoped, elided="'static").path(block["trait"])
        except UnnameableError:
            continue  # The trait belongs to an internal package.
        if generics.parameters:
            strict = replace(generics, predicates=[*generics.predicates, f"{owner}: {bound}"])
            check = f"g::<{', '.join(generics.names(lifetimes=False))}>(a)"
            signature = f"(a: *const {owner})"
            yield f"{strict.declare('fn g', signature)} {{}} {generics.declare('fn f', signature)} {{ {check} }}"
        else:
            required.setdefault(owner, []).append(bound)
        for member in members:
            if member and "assoc_type" in member["inner"]:
                value = scoped.type_or_inferred(member["inner"]["assoc_type"]["type"])
                signature = f"(_: *const {owner}, a: *const <{owner} as {bound}>::{member['name']})"
                yield generics.declare("fn f", signature) + f" {{ let _: *const {value} = a; }}"
    for owner, bounds in required.items():
        yield f"fn f() where {owner}: {' + '.join(bounds)} {{}}"


def associated(printer: Printer, members: list[Json], owner: str, generics: Generics) -> Iterator[str]:
    """Calls the functions and reads the constants of an `impl` block or a trait."""
    for member in members:
        kind, inner = tagged(member["inner"])
        path = f"{owner}::{member['name']}"
        if kind == "function":
            yield call(printer, inner, path, generics)
        elif kind == "assoc_const":
            yield generics.declare("fn f", "()") + f" {{ let _: {printer.type(inner['type'])} = {path}; }}"


def trait(printer: Printer, inner: Json, path: str) -> Iterator[str]:
    """Calls every method of a trait, and implements it with only its required items."""
    generics = Generics().extended(printer, inner["generics"])
    bound = path + angled(generics.names())
    members = [printer.crate.item(identifier) for identifier in inner["items"]]
    caller = replace(generics, parameters=[*generics.parameters, f"This: {bound}"])
    yield from associated(replace(printer, self_type="This"), members, f"<This as {bound}>", caller)
    if inner["bounds"]:
        supertraits = replace(printer, self_type="This").bounds(inner["bounds"])
        yield f"fn g<This: {supertraits}>() {{}} {caller.declare('fn f', '()')} {{ g::<This>() }}"
    yield from implementations(printer, inner["implementations"])
    if inner["is_dyn_compatible"] and not any("assoc_type" in member["inner"] for member in members):
        yield generics.declare("fn f", f"(_: &dyn {bound})") + " {}"
    blocks = [printer.crate.item(identifier)["inner"]["impl"] for identifier in inner["implementations"]]
    if any("generic" in block["for"] for block in blocks):
        return  # Another implementation would conflict with the one for every type.
    # A program cannot implement a trait whose methods take a type without a public path.
    with suppress(UnnameableError):
        yield minimal_implementation(printer, inner, bound, generics)


def minimal_implementation(printer: Printer, inner: Json, bound: str, generics: Generics) -> str:
    """Implements the required items of a trait."""
    # `Own` is generic, so that its supertraits can be assumed instead of implemented.
    own = ["Any"]
    body = []
    for member in map(printer.crate.item, inner["items"]):
        kind, item = tagged(member["inner"])
        name = member["name"]
        if kind == "assoc_type":
            own.append(f"Own{name}: {printer.bounds(item['bounds'])}")
            body.append(f"type {name} = Own{name};")
        elif kind == "assoc_const" and item["value"] is None:
            body.append(f"const {name}: {printer.type(item['type'])} = panic!();")
        elif kind == "function" and not item["has_body"]:
            inputs = [f"{'self' if n == 'self' else '_'}: {printer.type(value)}" for n, value in item["sig"]["inputs"]]
            output = f" -> {printer.type(item['sig']['output'])}" if item["sig"]["output"] else ""
            signature = f"({', '.join(inputs)}){output}"
            head = Generics().extended(printer, item["generics"]).declare(f"fn {name}", signature)
            body.append(head + " { loop {} }")
    block = Generics([*generics.parameters, *own], [*generics.predicates, f"Self: {printer.bounds(inner['bounds'])}"])
    head = block.declare("impl", f" {bound} for Own<(*const {', *const '.join(Generics(own).names())},)>")
    return f"struct Own<T>(T); {head} {{ {' '.join(body)} }}"
