"""All checks with their policies, by `module.function[policy]`. Those that wait longest come first."""
from . import durable, merging, growing, closing, inodes, locks, mappings, modes, names, system_calls

CHECKS = {
    f'{module.__name__.split(".")[-1]}.{name}[{edit}]': (function, edit)
    for module in (durable, modes, merging, growing, closing, inodes, locks, mappings, names, system_calls)
    for name, function in vars(module).items() for edit in getattr(function, 'policies', ())
}
