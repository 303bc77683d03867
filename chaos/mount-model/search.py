"""Draws sequences of calls for a model, and shortens those that fail.

One sequence takes a good part of a second on a real cluster. So shortening only removes calls, and
each sequence uses a random subset of all calls and values (swarm testing, Groce et al. 2012,
https://doi.org/10.1145/2338965.2336763).
"""
import random
import traceback

STEPS = 60


def step(**choices):
    """Marks a method of a model as a step, with the values that each argument may have.

    The argument `which` chooses a descriptor. Such a step is left out while none is open.
    """
    def mark(method):
        method.choices = choices
        return method
    return mark


def draw(model, seed):
    chance = random.Random(seed)
    methods = [each for each in vars(model).values() if hasattr(each, 'choices')]
    weights = [4 if each.__name__ == 'open' else chance.choice([0, 0, 1, 3]) for each in methods]
    subsets = {}

    def choose(values):
        if id(values) not in subsets:
            subsets[id(values)] = chance.sample(values, chance.randint(2, len(values)))
        return chance.choice(subsets[id(values)])

    return [
        (method.__name__, {key: choose(values) for key, values in method.choices.items()})
        for method in chance.choices(methods, weights, k=STEPS)
    ]


def run(begin, steps):
    """Returns None, or why the steps failed and how many of them were made."""
    model, made = begin(), 0
    try:
        for name, arguments in steps:
            made += 1
            if model.descriptors or 'which' not in arguments:
                getattr(model, name)(**arguments)
        model.finish()
        return None
    except (AssertionError, OSError) as error:
        return f'{error!r} in `{traceback.extract_tb(error.__traceback__)[-1].line}`', made
    finally:
        model.abandon()


def shorten(begin, steps, failure):
    """Removes ever smaller runs of steps while the rest still fails."""
    steps = steps[:failure[1]]
    for length in 8, 4, 2, 1, 1:
        for start in reversed(range(0, len(steps), length)):
            rest = steps[:start] + steps[start + length:]
            if start < len(steps) and (again := run(begin, rest)):
                steps, failure = rest[:again[1]], again
    return steps, failure[0]


def as_text(steps):
    calls = (f"{name}({', '.join(map(repr, arguments.values()))})" for name, arguments in steps)
    return '; '.join(calls)
