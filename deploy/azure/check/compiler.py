#!/usr/bin/env python3
"""Compiles main.bicep to a Resource Manager template. `compiler.py --write` updates azuredeploy.json.

It follows the Bicep compiler for the subset used here: names become resourceId(), runtime properties become
reference(), and references become dependencies.
"""

import json
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))
import bicep  # noqa: E402

HERE = Path(__file__).resolve().parent.parent
SCHEMA = "https://schema.management.azure.com/schemas/2019-04-01/deploymentTemplate.json#"
PARTS_BESIDE = ("parent", "scope", "dependsOn", "name")


def quoted(text):
    return "'" + text.replace("'", "''") + "'"


class Compiler:
    """Translates the declarations of one Bicep file."""

    def __init__(self, source, folder):
        self.folder, self.files = folder, {}
        self.all = bicep.read(source)
        self.params = {d.name: d for d in self.all if d.kind == "param"}
        self.vars = {d.name: d for d in self.all if d.kind == "var"}
        self.resources = {d.name: d for d in self.all if d.kind == "resource"}
        self.loops = {}

    # --- expressions, inside [ ] ---

    def expression(self, e):
        return getattr(self, "on_" + e[0])(*e[1:])

    def on_number(self, number):
        return str(number)

    def on_text(self, parts):
        if all(isinstance(part, str) for part in parts):
            return quoted("".join(parts))
        form, values = "", []
        for part in parts:
            if isinstance(part, str):
                form += part.replace("{", "{{").replace("}", "}}")
            else:
                form += "{%d}" % len(values)
                values.append(self.expression(part))
        return f"format({quoted(form)}, {', '.join(values)})"

    def on_word(self, name):
        if name in self.loops:
            return self.loops[name]
        if name in ("true", "false", "null"):
            return name + "()"
        if name in self.params:
            return f"parameters('{name}')"
        if name in self.vars:
            # Runtime values are not allowed in variables, so they are inlined.
            late = self.is_late(self.vars[name].value)
            return self.expression(self.vars[name].value) if late else f"variables('{name}')"
        raise bicep.ParseError(f"{name} is not declared, or is a resource and needs a property")

    def on_call(self, name, arguments):
        if name == "loadTextContent":
            path = arguments[0][1][0]
            variable = self.files.setdefault(path, f"$fxv#{len(self.files)}")
            return f"variables('{variable}')"
        return f"{name}({', '.join(self.expression(a) for a in arguments)})"

    def on_member(self, of, name):
        if of[0] == "word" and of[1] in self.resources:
            node = self.resources[of[1]]
            if name == "id":
                return self.id(node)
            if name == "name":
                return self.names(node)[-1]
            if name == "properties":
                return f"reference({self.id(node)}, {quoted(node.type.split('@')[1])})"
            raise bicep.ParseError(f"{of[1]}.{name} is not understood: id, name and properties are")
        return f"{self.expression(of)}.{name}"

    def on_index(self, of, at):
        return f"{self.expression(of)}[{self.expression(at)}]"

    def on_not(self, what):
        return f"not({self.expression(what)})"

    def on_same(self, a, b):
        return f"equals({self.expression(a)}, {self.expression(b)})"

    def on_choice(self, condition, then, otherwise):
        return f"if({self.expression(condition)}, {self.expression(then)}, {self.expression(otherwise)})"

    def on_list(self, items):
        return f"createArray({', '.join(self.expression(item) for item in items)})"

    def on_object(self, pairs):
        result = [self.expression(one) for pair in pairs for one in pair]
        return f"createObject({', '.join(result)})"

    # --- resources ---

    def property(self, node, name):
        return next((value for key, value in node.value[1] if key[1] == [name]), None)

    def names(self, node):
        parent = self.property(node, "parent")
        own = self.expression(self.property(node, "name"))
        return (self.names(self.resources[parent[1]]) if parent else []) + [own]

    def id(self, node):
        return f"resourceId({quoted(node.type.split('@')[0])}, {', '.join(self.names(node))})"

    def mentioned(self, e):
        """The resources that an expression names, through variables too."""
        if isinstance(e, list):
            return set().union(*(self.mentioned(one) for one in e)) if e else set()
        if not isinstance(e, tuple):
            return set()
        if e[0] == "word":
            if e[1] in self.resources:
                return {e[1]}
            return self.mentioned(self.vars[e[1]].value) if e[1] in self.vars else set()
        return self.mentioned(list(e[1:]))

    def is_late(self, e):
        if isinstance(e, list):
            return any(self.is_late(one) for one in e)
        if not isinstance(e, tuple):
            return False
        if e[0] == "member" and e[1][0] == "word" and e[1][1] in self.resources:
            return e[2] == "properties"
        if e[0] == "word" and e[1] in self.vars:
            return self.is_late(self.vars[e[1]].value)
        return self.is_late(list(e[1:]))

    def dependencies(self, node):
        found = self.mentioned([value for _, value in node.value[1]])
        if node.condition:
            found |= self.mentioned(node.condition)
        order = [name for name in self.resources if name in found - {node.name}]
        return ["[" + self.id(self.resources[name]) + "]" for name in order]

    def resource(self, node):
        kind, version = node.type.split("@")
        result = {"condition": self.value(node.condition)} if node.condition else {}
        names = self.names(node)
        name = f"[format('{'/'.join('{%d}' % i for i in range(len(names)))}', {', '.join(names)})]"
        result |= {"type": kind, "apiVersion": version}
        scope = self.property(node, "scope")
        if scope:
            result["scope"] = "[" + self.id(self.resources[scope[1]]) + "]"
        result["name"] = self.value(self.property(node, "name")) if len(names) == 1 else name
        for key, value in node.value[1]:
            if key[1][0] not in PARTS_BESIDE:
                result[key[1][0]] = self.value(value)
        depends = self.dependencies(node)
        return result | ({"dependsOn": depends} if depends else {})

    # --- values, as JSON ---

    def value(self, e):
        if e[0] == "text" and all(isinstance(part, str) for part in e[1]):
            text = "".join(e[1])
            return "[" + text if text.startswith("[") else text
        if e[0] == "number":
            return e[1]
        if e[0] == "word" and e[1] in ("true", "false", "null"):
            return {"true": True, "false": False, "null": None}[e[1]]
        if e[0] == "list":
            return [self.value(item) for item in e[1]]
        if e[0] == "object":
            return self.object(e[1])
        return "[" + self.expression(e) + "]"

    def object(self, pairs):
        result, copies = {}, []
        for key, value in pairs:
            name = self.value(key)
            if value[0] == "each":
                copies.append(self.copy(name, *value[1:]))
            else:
                result[name] = self.value(value)
        return ({"copy": copies} if copies else {}) | result

    def copy(self, name, item, index, of, body):
        of = self.expression(of)
        self.loops = {item: f"{of}[copyIndex('{name}')]", index: f"copyIndex('{name}')"}
        node = {"name": name, "count": f"[length({of})]", "input": self.value(body)}
        self.loops = {}
        return node

    def parameter(self, node):
        marks = node.decorators
        result = {"type": "secure" + node.type.capitalize() if "secure" in marks else node.type}
        if node.value:
            result["defaultValue"] = self.value(node.value)
        for word in ("minValue", "maxValue", "minLength", "maxLength"):
            if word in marks:
                result[word] = self.value(marks[word][0])
        if "allowed" in marks:
            result["allowedValues"] = self.value(marks["allowed"][0])
        return result | self.metadata(node)

    def metadata(self, node):
        return {"metadata": {"description": self.value(node.decorators["description"][0])}}

    def template(self):
        outputs = {
            node.name: {"type": node.type, "value": self.value(node.value)} | self.metadata(node)
            for node in self.all if node.kind == "output"
        }
        resources = [self.resource(node) for node in self.resources.values()]
        variables = {
            name: self.value(node.value) for name, node in self.vars.items() if not self.is_late(node.value)
        }
        files = {name: (self.folder / path).read_text() for path, name in self.files.items()}
        return {
            "$schema": SCHEMA,
            "contentVersion": "1.0.0.0",
            "parameters": {name: self.parameter(node) for name, node in self.params.items()},
            "variables": files | variables,
            "resources": resources,
            "outputs": outputs,
        }


def compile_source(source, folder=HERE):
    """The template, as a tree."""
    return Compiler(source, folder).template()


def main():
    tree = compile_source((HERE / "main.bicep").read_text())
    text = json.dumps(tree, indent=2, ensure_ascii=False) + "\n"
    if sys.argv[1:] == ["--write"]:
        (HERE / "azuredeploy.json").write_text(text)
    else:
        sys.stdout.write(text)


if __name__ == "__main__":
    main()
