"""Reads the part of Bicep that main.bicep is written in; anything else is refused, with its line.

An expression is a tuple whose first word says what it is: ("text", parts), ("number", n), ("word", name),
("call", name, arguments), ("member", of, name), ("index", of, at), ("not", what), ("same", a, b),
("choice", condition, then, otherwise), ("list", items), ("object", pairs), ("each", item, index, of, body).
"""

import re
from dataclasses import dataclass, field

SPACE = re.compile(r"(?:[ \t]+|//[^\n]*)*")
NAME = re.compile(r"[A-Za-z_]\w*")
NUMBER = re.compile(r"\d+")
ESCAPES = {"n": "\n", "t": "\t", "'": "'", "\\": "\\", "$": "$"}


class ParseError(Exception):
    """Invalid or unsupported Bicep."""


@dataclass
class Declared:
    """One param, var, resource or output."""

    kind: str
    name: str
    type: str = ""
    value: tuple | None = None
    condition: tuple | None = None
    decorators: dict = field(default_factory=dict)


class Reader:
    """A recursive-descent parser."""

    def __init__(self, text):
        self.text, self.at = text, 0

    def fail(self, wanted):
        line = self.text.count("\n", 0, self.at) + 1
        raise ParseError(f"line {line}: {wanted} expected at {self.text[self.at:self.at + 30]!r}")

    def space(self, lines=False):
        while True:
            self.at = SPACE.match(self.text, self.at).end()
            if not (lines and self.text.startswith("\n", self.at)):
                return
            self.at += 1

    def peek(self, mark):
        self.space()
        return self.text.startswith(mark, self.at)

    def accept(self, mark):
        if not self.peek(mark):
            return False
        self.at += len(mark)
        return True

    def expect(self, mark):
        if not self.accept(mark):
            self.fail(mark)

    def match(self, pattern, wanted):
        self.space()
        found = pattern.match(self.text, self.at)
        if not found:
            self.fail(wanted)
        self.at = found.end()
        return found.group()

    def name(self):
        return self.match(NAME, "a name")

    def end_of_line(self):
        self.space()
        if self.at < len(self.text) and self.text[self.at] != "\n":
            self.fail("the end of the line")

    # --- expressions ---

    def expression(self):
        condition = self.comparison()
        if not self.accept("?"):
            return condition
        then = self.expression()
        self.expect(":")
        return ("choice", condition, then, self.expression())

    def comparison(self):
        left = self.single()
        return ("same", left, self.single()) if self.accept("==") else left

    def single(self):
        if self.accept("!"):
            return ("not", self.single())
        value = self.atom()
        while True:
            if self.accept("."):
                value = ("member", value, self.name())
            elif self.accept("["):
                value = ("index", value, self.expression())
                self.expect("]")
            else:
                return value

    def atom(self):
        self.space()
        mark = self.text[self.at:self.at + 1]
        if mark == "'":
            return self.string()
        if mark == "[":
            return self.list()
        if mark == "{":
            return self.object()
        if mark == "(":
            self.expect("(")
            inner = self.expression()
            self.expect(")")
            return inner
        if mark.isdigit():
            return ("number", int(self.match(NUMBER, "a number")))
        name = self.name()
        return ("call", name, self.arguments()) if self.peek("(") else ("word", name)

    def arguments(self):
        self.expect("(")
        found = []
        while not self.accept(")"):
            if found:
                self.expect(",")
            found.append(self.expression())
        return found

    def string(self):
        self.expect("'")
        parts, piece = [], ""
        while True:
            mark = self.text[self.at:self.at + 1]
            if mark in ("", "\n"):
                self.fail("the end of the string")
            self.at += 1
            if mark == "'":
                return ("text", [part for part in parts + [piece] if part != ""])
            if mark == "\\":
                piece += ESCAPES[self.text[self.at]]
                self.at += 1
            elif mark == "$" and self.text.startswith("{", self.at):
                self.at += 1
                parts += [piece, self.expression()]
                piece = ""
                self.expect("}")
            else:
                piece += mark

    def list(self):
        self.expect("[")
        if re.match(r"\s*for\b", self.text[self.at:]):
            return self.each()
        items = []
        while True:
            self.space(lines=True)
            if self.accept("]"):
                return ("list", items)
            items.append(self.expression())
            self.accept(",")

    def each(self):
        self.expect("for")
        index = None
        if self.accept("("):
            item = self.name()
            self.expect(",")
            index = self.name()
            self.expect(")")
        else:
            item = self.name()
        self.expect("in")
        of = self.expression()
        self.expect(":")
        body = self.expression()
        self.expect("]")
        return ("each", item, index, of, body)

    def object(self):
        self.expect("{")
        pairs = []
        while True:
            self.space(lines=True)
            if self.accept("}"):
                return ("object", pairs)
            key = self.string() if self.peek("'") else ("text", [self.name()])
            self.expect(":")
            pairs.append((key, self.expression()))
            if not self.peek("}"):
                self.end_of_line()

    # --- declarations ---

    def declaration(self):
        decorators = {}
        while self.accept("@"):
            word = self.name()
            decorators[word] = self.arguments()
            self.end_of_line()
            self.space(lines=True)
        node = Declared(self.name(), self.name(), decorators=decorators)
        if node.kind in ("param", "output"):
            node.type = self.name()
            node.value = self.expression() if self.accept("=") else None
        elif node.kind == "var":
            self.expect("=")
            node.value = self.expression()
        elif node.kind == "resource":
            node.type = self.string()[1][0]
            self.expect("=")
            if self.accept("if"):
                self.expect("(")
                node.condition = self.expression()
                self.expect(")")
            node.value = self.object()
        else:
            raise ParseError(f"{node.kind} {node.name}: only param, var, resource and output are read")
        self.end_of_line()
        return node


def read(text):
    """All declarations, in their order."""
    reader, found = Reader(text), []
    while True:
        reader.space(lines=True)
        if reader.at >= len(text):
            return found
        found.append(reader.declaration())
