"""Writes the report of a run as one HTML file."""
import io
import itertools
import statistics
from html import escape

import matplotlib
from matplotlib.figure import Figure

from measures import LATENCY, TOLERANCES

STYLE = """body { font: 15px/1.5 sans-serif; max-width: 70em; margin: 2em auto; padding: 0 1em } svg { width: 100%; height: auto }
td, th { padding: .2em 1.5em .2em 0; text-align: left; vertical-align: top; white-space: pre-wrap }"""


def summarize_minutes(series, summary):
    def group(points):
        return itertools.groupby(points, lambda point: int(point[0]))

    return {name: [(minute + 0.5, summary([value for _, value in some])) for minute, some in group(points)] for name, points in sorted(series.items())}


def draw_plot(series, faults, minutes, scale):
    """The processes of one program share a colour."""
    matplotlib.rcParams['svg.fonttype'] = 'none'
    figure, colours = Figure(figsize=(11, 2.8)), {}
    figure.subplots_adjust(0.06, 0.17, 0.86, 0.96)
    axes = figure.subplots()
    for began, ended, *_ in faults:
        axes.axvspan(began, max(ended, began + minutes / 1000), color='0.88', linewidth=0)
    for name, points in sorted(series.items()):
        kind = name.split(' on ')[0]
        label = None if kind in colours else kind
        axes.plot(*zip(*points), linewidth=1, label=label, color=colours.setdefault(kind, f'C{len(colours)}'))
    axes.set(xlabel='minutes', xlim=(0, minutes), yscale=scale)
    if scale == 'linear':
        axes.set_ylim(bottom=0)
    axes.legend(loc='upper left', bbox_to_anchor=(1, 1.04), frameon=False, fontsize=9)
    figure.savefig(text := io.StringIO(), format='svg', metadata={'Creator': None})
    return text.getvalue()[text.getvalue().index('<svg'):]


def format_table(header, rows):
    lines = [('th', header), *(('td', row) for row in rows)]
    return '<table>' + '\n'.join('<tr>' + ''.join(f'<{tag}>{escape(str(cell))}' for cell in row) for tag, row in lines) + '</table>'


def write_report(path, facts, verdicts, timeline):
    """`verdicts` has a list of failures for each check. It is empty while the run lasts."""
    title = f'Soak test of EggsFS: {"FAILED" if any(verdicts.values()) else "passed" if verdicts else "still running"}'
    results = [(check, '\n'.join([f'FAILED ({len(found)})', *found[:10]]) if found else 'passed') for check, found in verdicts.items()]
    parts = [f'<!DOCTYPE html><html lang="en"><meta charset="utf-8"><title>{title}</title><style>{STYLE}</style><h1>{title}</h1>',
             format_table([], facts.items()), '<h2>Checks</h2>', format_table(['check', 'result'], results),
             '<h2>Over time</h2><p>Grey bands are faults. Growth compares the level of the last quarter of the load with that of the second.',
             'The level is the first decile for memory, and otherwise the median.']
    for measure, series in timeline.series.items():
        parts.append('<h3>{}</h3><p>The limit is {} times the earlier level, plus {}.'.format(measure, *TOLERANCES[measure]))
        if measure != LATENCY:
            parts.append(draw_plot(series, timeline.faults, timeline.now(), 'linear'))
            continue
        for name, summary in ('median', statistics.median), ('maximum', max):
            parts += f'<p>The {name} of each minute:', draw_plot(summarize_minutes(series, summary), timeline.faults, timeline.now(), 'log')
    faults = [(f'{began:.1f}', f'{(ended - began) * 60:.0f}', *rest) for began, ended, *rest in timeline.faults]
    parts += '<h2>Faults</h2>', format_table(['minute', 'seconds', 'fault', 'of'], faults)
    path.write_text('\n'.join(parts))
