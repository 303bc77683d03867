"""Reads the rules for alerts.py: which alerts they have, whether these pass their tests, and which series they need."""
import pathlib
import re
import subprocess
import sys

PARTS = pathlib.Path(__file__).parent.parent / 'monitoring'
RULES = (PARTS / 'rules.yml').read_text()
ALERTS = set(re.findall(r'- alert: (\w+)', RULES))
# A shard exports an outcome only after a request has had it, so a healthy cluster has the label without these values.
LABELS_WITH_LATE_VALUES = {'outcome'}


def require_each_alert(what, covered):
    if covered != ALERTS:
        sys.exit(f'alerts without {what}: {sorted(ALERTS - covered)}; alerts without a rule: {sorted(covered - ALERTS)}')


def run_rule_tests():
    """Runs the rules, with their real times, on the made-up series of tests.yml."""
    expected = re.findall(r"""^ +exp_samples: \[{labels: '{alertname="(\w+)"}'""", (PARTS / 'tests.yml').read_text(), re.MULTILINE)
    require_each_alert('a test in tests.yml', set(expected))
    if subprocess.call(['promtool', 'test', 'rules', 'tests.yml'], cwd=PARTS):
        sys.exit('the rules fail their tests in packages/monitoring/tests.yml')


def find_selectors(expression):
    """Returns the name and the matchers of each metric. In the rules, any other word is a number, an operator, a function or a label."""
    without_labels = re.sub(r'\b(by|on) \(.*?\)|\[.*?\]', '', expression)
    words = re.findall(r'\b([a-z][\w:]*)\b(?!\s*\()(?:{(.*?)})?', re.sub(r'\b(and|or|unless)\b', '+', without_labels))
    assert words, f'no metric in {expression}'
    return words


def cut_operand(text):
    """Returns the text up to the parenthesis that closes its first one."""
    depth = 0
    for index, character in enumerate(text):
        depth += {'(': 1, ')': -1}.get(character, 0)
        if depth == 0:
            return text[:index + 1]
    raise AssertionError(f'a parenthesis is not closed: {text}')


def split_matchers(matchers):
    """Yields one matcher for each value. In `code=~"A|B"`, the series of A would hide that B is misspelt."""
    for label, operator, values in re.findall(r'(\w+)([=!~]+)"(.*?)"', matchers):
        if label in LABELS_WITH_LATE_VALUES:
            yield f'{label}!=""'
        else:
            yield from (f'{label}{operator}"{value}"' for value in values.split('|'))


def list_needed_series():
    """Returns a selector for each metric of the rules, for each value that they match, and for each label that they group or join by."""
    needed = set()
    for expression in re.findall(r'^ +expr: (.*)', RULES, re.MULTILINE):
        for metric, matchers in find_selectors(expression):
            needed |= {metric, *(f'{metric}{{{matcher}}}' for matcher in split_matchers(matchers))}
        for found in re.finditer(r'\b(by|on) \((.*?)\) ', expression):
            # The series behind `unless` only remove others, so they need no label that the result is grouped by.
            scope = cut_operand(expression[found.end():]).split(' unless ')[0] if found[1] == 'by' else expression
            needed |= {f'{metric}{{{label}!=""}}' for metric, _ in find_selectors(scope) for label in found[2].split(', ')}
    return sorted(needed)
