"""All tools by name, in the order of the table."""
from . import arrays, checkpoints, commands, tables, training
from .tool import Tool


def find(kind=Tool):
    """Every class with a name is a tool."""
    for below in kind.__subclasses__():
        if below.name:
            yield below.name, below()
        yield from find(below)


TOOLS = dict(sorted(find(), key=lambda pair: pair[0].lower()))
