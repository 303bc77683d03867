"""All checks, by `module.function`. Those that wait longest come first."""
from . import durable, merging, growing, closing, inodes, locks, mappings, names, system_calls

CHECKS = {
    f'{module.__name__.split(".")[-1]}.{name}': function
    for module in (durable, merging, growing, closing, inodes, locks, mappings, names, system_calls)
    for name, function in vars(module).items() if hasattr(function, 'edit')
}
