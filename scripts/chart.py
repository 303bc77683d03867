#!/usr/bin/python3
"""Draws the chart of the README from the saved results. Debian's Python has matplotlib."""

from matplotlib.figure import Figure

from figures import CHART, SavedRun, collect_main_times, format_figure

figure = Figure(figsize=(9, 4), layout="constrained")
jobs = collect_main_times(SavedRun("bench-jobs"))
for axes, (job, times) in zip(figure.subplots(3, 4, sharey=True).flat, jobs.items(), strict=True):
    bars = axes.barh(list(times), times.values(), color=["#d98e04", "0.55", "0.75"])
    axes.bar_label(bars, [format_figure(seconds, "s") for seconds in times.values()], padding=3, fontsize=9)
    axes.set(xticks=[], xlim=(0, 1.45 * max(times.values())), ylim=(len(times) - 0.5, -0.5))
    axes.set_title(job.replace(": ", ":\n"), loc="left", fontsize=10)
    axes.spines[["top", "right", "bottom"]].set_visible(False)
    axes.tick_params(length=0)
figure.savefig(CHART, dpi=150)
