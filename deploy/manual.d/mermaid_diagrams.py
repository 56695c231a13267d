"""Draws Mermaid's flowcharts and state diagrams with Graphviz. Mermaid itself would add megabytes of scripts to the book."""

from __future__ import annotations

import re
import subprocess

NODE = r"(\[\*\]|\w+)(\(\[.*?\]\)|\[.*?\])?"
EDGE = re.compile(rf"{NODE} (?:-- (.*) )?--> {NODE}(?:: (.*))?")
STYLE = """graph [fontname=Helvetica fontsize=13 color=gray60 nodesep=0.3 ranksep=0.4 pad=0.1]
node [fontname=Helvetica fontsize=12 shape=box style=filled fillcolor=aliceblue height=0.4]
edge [fontname=Helvetica fontsize=11]"""


def node(name: str, shape: str | None, end: str) -> tuple[str, str]:
    """The name of a node, and its declaration. `[*]` is one node where arrows begin, and another where they end."""
    if name == "[*]":
        return f'"[{end}]"', f'"[{end}]" [shape=point height=0.15 fillcolor=black]'
    if not shape:
        return f'"{name}"', ""
    label = re.sub(r"^\(?\[|\]\)?$", "", shape).replace('"', "")
    style = "filled,rounded" if shape.startswith("(") else "filled"
    return f'"{name}"', f'"{name}" [label="{label}" style="{style}"]'


def statement(line: str) -> str:
    if match := re.fullmatch(r"flowchart (TB|BT|LR|RL)|flowchart TD|stateDiagram-v2", line):
        return f"rankdir={match[1] or 'TB'}"
    if match := re.fullmatch(r"subgraph (\w+) \[(.*)\]", line):
        return f'subgraph cluster_{match[1]} {{ label="{match[2]}"'
    if line == "end":
        return "}"
    if match := EDGE.fullmatch(line):
        tail, first = node(match[1], match[2], "start")
        head, second = node(match[4], match[5], "end")
        return f'{first}\n{second}\n{tail} -> {head} [label=" {match[3] or match[6] or ""} "]'
    if match := re.fullmatch(NODE, line):
        name, declaration = node(match[1], match[2], "start")
        return declaration or name
    raise ValueError(f"deploy/manual.d/mermaid_diagrams.py cannot draw the line `{line}`")


def svg(diagram: str) -> bytes:
    statements = [statement(line.strip()) for line in diagram.splitlines() if line.strip()]
    graph = "\n".join(["digraph diagram {", STYLE, *statements, "}"])
    return subprocess.run(["dot", "-Tsvg"], input=graph.encode(), stdout=subprocess.PIPE, check=True).stdout
