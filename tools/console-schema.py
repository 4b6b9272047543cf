"""Prints the TypeScript types of the API. `tools/console` stores them in console/src/api/schema.ts.

The document is the outline that tests/tests/repository/golden/openapi_outline.rs writes.

usage: python3 tools/console-schema.py DOCUMENT
"""

import copy
import json
import re
import sys
from typing import Any

Object = dict[str, Any]

HEAD = "/** Types of the API. `tools/console` generates this file from `tests/golden/openapi.json`. Do not edit. */"
SCALARS = {"string": "string", "integer": "number", "number": "number", "boolean": "boolean", "null": "null"}


def join(operator: str, types: list[str]) -> str:
    """Returns a union or an intersection, in parentheses if it has several members."""
    distinct = list(dict.fromkeys(types))
    return distinct[0] if len(distinct) == 1 else f"({f' {operator} '.join(distinct)})"


def bare(text: str) -> str:
    """Removes parentheses that enclose a whole type."""
    depth = 0
    for character in text[:-1]:
        depth += (character == "(") - (character == ")")
        if depth == 0:
            return text
    return text[1:-1] or text


def fields(schema: Object) -> list[str]:
    """Returns the properties of an object as members of a TypeScript type."""
    members = []
    for name, value in schema.get("properties", {}).items():
        key = name if re.fullmatch(r"[A-Za-z_]\w*", name) else json.dumps(name)
        mark = "" if name in schema.get("required", []) else "?"
        members.append(f"{key}{mark}: {bare(type_of(value))}")
    return members


def of_kind(kind: str, schema: Object) -> str:
    """Returns the type for one value of the keyword `type`."""
    if kind == "array":
        if "prefixItems" in schema:
            return f"[{', '.join(bare(type_of(item)) for item in schema['prefixItems'])}]"
        return f"{type_of(schema.get('items', True))}[]"
    if kind != "object":
        return SCALARS[kind]
    members, others = fields(schema), schema.get("additionalProperties", True)
    parts = [f"{{ {'; '.join(members)} }}"] if members else []
    # Beside named fields, a record of unknown values would let the use of a renamed field compile.
    if not members or (isinstance(others, dict) and type_of(others) != "unknown"):
        parts.append(f"Record<string, {bare(type_of(others))}>")
    return join("&", parts)


def type_of(schema: Object | bool) -> str:
    """Returns the type of the values that a JSON schema accepts."""
    if isinstance(schema, bool):
        return "unknown" if schema else "never"
    if "const" in schema:
        return json.dumps(schema["const"])
    if "enum" in schema:
        return join("|", [json.dumps(value) for value in schema["enum"]])
    parts = [schema["$ref"].rsplit("/", 1)[1]] if "$ref" in schema else []
    parts += [type_of(part) for part in schema.get("allOf", [])]
    parts += [join("|", [type_of(part) for part in schema[key]]) for key in ("anyOf", "oneOf") if key in schema]
    if "type" in schema and ("properties" in schema or not parts):
        kinds = schema["type"] if isinstance(schema["type"], list) else [schema["type"]]
        parts.append(join("|", [of_kind(kind, schema) for kind in kinds]))
    return join("&", parts or ["unknown"])


def interface(name: str, members: list[str]) -> str:
    return "\n".join([f"export interface {name} {{", *(f"    {member};" for member in members), "}"])


def declaration(name: str, schema: Object) -> str:
    text = bare(type_of(schema))
    members = fields(schema)
    is_plain_object = text == f"{{ {'; '.join(members)} }}"
    return interface(name, members) if is_plain_object else f"export type {name} = {text};"


def expanded(schema: Object | bool, shared: Object) -> Object | bool:
    """Puts the item type of a response back into its shared envelope."""
    if isinstance(schema, bool) or "envelope" not in schema:
        return schema
    envelope: Object = copy.deepcopy(shared[schema["envelope"]])
    envelope["properties"]["data"]["properties"]["affected_items"]["items"] = schema["items"]
    return envelope


def response(operation: Object, shared: Object) -> str:
    """Returns the type of a successful JSON response. It is `never` if the operation returns no JSON."""
    contents = [value.get("content", {}) for status, value in operation["responses"].items() if status[0] == "2"]
    schemas = [content["application/json"]["schema"] for content in contents if "application/json" in content]
    types = [type_of(expanded(schema, shared)) for schema in schemas]
    return bare(join("|", types or ["never"]))


def query(operation: Object, shared: Object) -> str:
    """Returns the type of the query parameters, without those that all operations accept."""
    parameters = [shared[name] for name in operation["parameters"]]
    own = [it for it in parameters if it["in"] == "query" and it["name"] not in ("pretty", "wait_for_complete")]
    members = [
        f"{it['name']}: {bare(type_of(it['schema']))}"
        if it["required"]
        else f"{it['name']}?: {bare(type_of(it['schema']))} | undefined"
        for it in own
    ]
    return f"{{ {'; '.join(members)} }}" if members else ""


def main(path: str) -> None:
    with open(path, encoding="utf-8") as file:
        document = json.load(file)
    shared = document.get("shared", {})
    operations = {
        f'"{method.upper()} {route}"': operation
        for route, methods in document["paths"].items()
        for method, operation in methods.items()
    }
    responses = [f"{name}: {response(operation, shared)}" for name, operation in operations.items()]
    queries = [f"{name}: {text}" for name, it in operations.items() if " /v1/" in name and (text := query(it, shared))]
    declarations = [declaration(name, schema) for name, schema in document["components"]["schemas"].items()]
    tables = [
        "/** JSON response of each operation. */\n" + interface("Responses", responses),
        "/** Query parameters of the operations below `/v1` that have any. */\n" + interface("Queries", queries),
    ]
    print(HEAD, *declarations, *tables, sep="\n\n")


if __name__ == "__main__":
    main(sys.argv[1])
