"""All checks with their policies, by `module.function[policy]`. Those that wait longest come first."""
from . import (acls, closing, direct, durable, following, growing, inodes, locks, mappings, merging, modes, names,
               ownership, quotas, refusals, system_calls)

CHECKS = {
    f'{module.__name__.split(".")[-1]}.{name}[{edit}]': (function, edit)
    for module in (acls, durable, following, quotas, refusals, modes, merging, growing, closing, inodes, locks, mappings,
                   names, ownership, direct, system_calls)
    for name, function in vars(module).items() for edit in getattr(function, 'policies', ())
}
