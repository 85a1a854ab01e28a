"""Checks of the compiled template that the compiler cannot make.

Bicep follows references by symbolic name. An id that is put together with resourceId() is only text
to it: it neither looks for the subnet or probe of that name nor adds a dependency on its parent.
"""

import expressions

TYPES = {"string": str, "securestring": str, "int": int, "array": list, "object": dict, "bool": bool}
# Child resources that are declared inline, and the property that lists them.
INSIDE = {
    "Microsoft.Network/virtualNetworks/subnets": "subnets",
    "Microsoft.Network/loadBalancers/frontendIPConfigurations": "frontendIPConfigurations",
    "Microsoft.Network/loadBalancers/backendAddressPools": "backendAddressPools",
    "Microsoft.Network/loadBalancers/probes": "probes",
}


class Template:
    """Checks one template and collects the errors in `errors`."""

    def __init__(self, tree):
        self.tree, self.errors = tree, []
        self.made = {self.key(r["type"], self.name(r)): r for r in tree["resources"]}
        if len(self.made) != len(tree["resources"]):
            self.errors.append("two resources have one name")

    def name(self, resource):
        """The segments of a resource's name."""
        name = resource["name"]
        if not expressions.is_expression(name):
            return [("text", part) for part in name.split("/")]
        e = expressions.read(name)
        if resource["type"].count("/") > 1 and e[:2] == ("call", "format"):
            return e[2][1:]
        return [e]

    @staticmethod
    def key(kind, names):
        return (kind, tuple(map(repr, names)))

    def check(self):
        try:
            for e in expressions.all_in(self.tree):
                if e[:2] == ("call", "resourceId"):
                    self.resource_id(e)
            for resource in self.tree["resources"]:
                self.resource(resource)
            self.descriptions()
        except expressions.ParseError as error:
            self.errors.append(str(error))
        return self.errors

    def descriptions(self):
        for name, parameter in self.tree["parameters"].items():
            if not parameter.get("metadata", {}).get("description"):
                self.errors.append(f"parameter {name} has no description")

    def resource_id(self, e):
        """Resolves a resourceId() to its resource or the inline child's parent; records an error if there is none."""
        kind, names = e[2][0][1], e[2][1:]
        found = self.made.get(self.key(kind, names))
        if found or kind not in INSIDE:
            if not found:
                self.errors.append(f"resourceId('{kind}', …) is of nothing that is made here")
            return found
        parent = self.made.get(self.key(kind.rsplit("/", 1)[0], names[:-1]))
        inner = [part["name"] for part in parent["properties"].get(INSIDE[kind], [])] if parent else []
        if names[-1][1] not in inner:
            self.errors.append(f"there is no {names[-1][1]!r} among the {INSIDE[kind]} of what is made here")
        return parent

    def through_variables(self, tree):
        for e in expressions.all_in(tree):
            yield e
            if e[:2] == ("call", "variables"):
                yield from self.through_variables(self.tree["variables"].get(e[2][0][1]))

    def needs(self, resource):
        """Returns the other resources that a resource refers to."""
        body = {key: value for key, value in resource.items() if key not in ("dependsOn", "name")}
        ids = [e for e in self.through_variables(body) if e[:2] == ("call", "resourceId")]
        found = [self.resource_id(e) for e in ids]
        parent = resource["type"].rsplit("/", 1)[0]
        found.append(self.made.get(self.key(parent, self.name(resource)[:-1])))
        return [one for one in found if one is not None and one is not resource]

    def depends(self, resource):
        # The other form, extensionResourceId(), names a role assignment, which nothing refers to.
        named = [expressions.read(one) for one in resource.get("dependsOn", [])]
        return [self.resource_id(e) for e in named if e[:2] == ("call", "resourceId")]

    def resource(self, resource):
        what = f"{resource['type']} {resource['name']}"
        given = self.depends(resource)
        for needed in self.needs(resource):
            if not any(needed is one for one in given):
                self.errors.append(f"{what} mentions {needed['type']} {needed['name']} and does not depend on it")


def check_values(tree, values):
    """Validates a parameter file against a template."""
    errors, given = [], values["parameters"]
    for name, parameter in tree["parameters"].items():
        if name not in given:
            if "defaultValue" not in parameter:
                errors.append(f"the example lacks {name}")
            continue
        value = given[name]["value"]
        if not isinstance(value, TYPES[parameter["type"]]):
            errors.append(f"the example's {name} is no {parameter['type']}")
            continue
        size = value if isinstance(value, int) else len(value)
        low = parameter.get("minValue", parameter.get("minLength", size))
        high = parameter.get("maxValue", parameter.get("maxLength", size))
        if not low <= size <= high or value not in parameter.get("allowedValues", [value]):
            errors.append(f"the example's {name} is outside of what is allowed")
    errors += [f"the example has {name}, which is no parameter" for name in given if name not in tree["parameters"]]
    return errors
