"""Reads the parts of a script from its source, so that a new part becomes a test without being listed again."""
import ast, pathlib, re

import pytest

FOLDER = pathlib.Path(__file__).resolve().parents[1]


def cases(script):
    """Returns the labels of `case $part in` in a shell script."""
    labels = re.findall(r"(?m)^ +(\w[\w |-]*)\)", (FOLDER / script).read_text().partition("case $part in")[2])
    return list(dict.fromkeys(name.strip() for label in labels for name in label.split("|")))


def table(script, name="PARTS"):
    """Returns the keys of a table in a Python script. Importing the script would run it."""
    module = ast.parse((FOLDER / script).read_text())
    tables = {ast.unparse(line.targets[0]): line.value for line in module.body if isinstance(line, ast.Assign)}

    def keys(node):
        match node:
            case ast.Constant():
                return [node.value]
            case ast.Name():  # Another table, or a function.
                return keys(tables[node.id]) if node.id in tables else [node.id]
            case ast.List() | ast.Tuple():
                return [key for element in node.elts for key in keys(element)]
            case ast.Dict():  # `**other` has no key.
                return [each for key, value in zip(node.keys, node.values) for each in keys(key or value)]
            case ast.DictComp():
                return keys(node.generators[0].iter)
            case ast.Call(func=ast.Attribute(attr="fromkeys")):
                return keys(node.args[0])
        raise ValueError(f"{script}:{node.lineno}: cannot read the parts from {ast.unparse(node)}")
    return keys(tables[name])


def each(parts, **markers):
    """Makes a test of each `part`. An argument such as root="sick amplify" marks some of them."""
    if unknown := set(" ".join(markers.values()).split()) - set(parts):
        raise ValueError(f"unknown parts {sorted(unknown)}: the script has {parts}")
    return pytest.mark.parametrize("part", [
        pytest.param(part, marks=[getattr(pytest.mark, marker) for marker, names in markers.items() if part in names.split()])
        for part in parts])
