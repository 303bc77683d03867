#!/usr/bin/env python3
"""Writes the Grafana boards: boards.py DIRECTORY.

A board is a list of panels, and a panel is one line here. Grafana 9 and newer import the JSON; it asks for the data source.
In a query, @ stands for the cluster that is chosen at the top of the board.
"""

import json
import pathlib
import sys

SERVERS = 'program=~"eggs(shuckle|shard|cdc|blocks|gc)"'
METADATA = 'program=~"eggs(shuckle|shard|cdc)"'


def quantiles(metric, by="", legend=""):
    """The median and the 99th percentile of a histogram."""
    labels = f"le{by and ', ' + by}"
    rate = f"sum by ({labels}) (rate({metric}_bucket{{@}}[$__rate_interval]))"
    return [(f"histogram_quantile({q}, {rate})", f"{legend} {name}".strip()) for q, name in ((0.5, "median"), (0.99, "p99"))]


def rate(metric, by="", legend="", more=""):
    """What a counter gains each second."""
    grouped = f"sum by ({by})" if by else "sum"
    return (f"{grouped} (rate({metric}{{@{more and ', ' + more}}}[$__rate_interval]))", legend or f"{{{{{by}}}}}")


def resources(programs, by="node"):
    """Processor time and memory of some programs."""
    return [
        ("timeseries", "Processors in use", "short", 12, [rate("process_cpu_seconds_total", by, more=programs)]),
        ("timeseries", "Memory", "bytes", 12, [(f"sum by ({by}) (process_resident_memory_bytes{{@, {programs}}})", f"{{{{{by}}}}}")]),
    ]


# type, title, unit, width of 24, [(query, legend)]
BOARDS = {
    "overview": [
        ("stat", "Health", "health", 6, [("max(eggs_registry_health_severity{@})", "")]),
        ("stat", "Alerts that fire", "alarm", 6, [('count(ALERTS{@, alertname=~"Eggsfs.+", alertstate="firing"}) or vector(0)', "")]),
        ("stat", "Processes down", "alarm", 6, [('max(eggs_registry_nodes_count{@, state="down"})', "")]),
        ("stat", "Space left", "percentunit", 6, [("min by (class) (cluster_class:eggs_available:ratio{@})", "{{class}}")]),
        ("state-timeline", "Findings", "health", 24, [("max by (code) (eggs_registry_finding_severity{@}) > 0", "{{code}}")]),
        ("timeseries", "Content", "Bps", 12, [rate("eggs_blocks_read_bytes_total", legend="read"), rate("eggs_blocks_written_bytes_total", legend="written")]),
        ("timeseries", "Metadata requests", "reqps", 12, [rate("eggs_shard_queries_total", legend="queries"), rate("eggs_shard_changes_total", legend="changes")]),
        ("timeseries", "Space in use", "bytes", 12, [("max by (class) (eggs_registry_used_bytes{@})", "{{class}}"), ("max by (class) (eggs_registry_capacity_bytes{@})", "{{class}} disks")]),
        ("timeseries", "Blocks to be rebuilt", "short", 12, [("sum(eggs_gc_unrepaired_blocks{@})", "lost"), ("sum(eggs_blocks_damaged_blocks{@})", "damaged")]),
        *resources(SERVERS, "program"),
    ],
    "metadata": [
        ("timeseries", "Groups by condition", "short", 12, [("max by (state) (eggs_registry_groups_count{@})", "{{state}}")]),
        ("timeseries", "Groups that each process leads", "short", 12, [("max by (node) (eggs_meta_led_groups{@})", "{{node}}")]),
        ("timeseries", "Time to answer a query", "s", 12, quantiles("eggs_shard_query_seconds")),
        ("timeseries", "Time to answer a change", "s", 12, quantiles("eggs_shard_change_seconds")),
        ("timeseries", "Queries by outcome", "reqps", 12, [rate("eggs_shard_queries_total", "outcome")]),
        ("timeseries", "Changes by outcome", "reqps", 12, [rate("eggs_shard_changes_total", "outcome")]),
        ("timeseries", "Changes across directories", "reqps", 12, [rate("eggs_cdc_requests_total", "outcome")]),
        ("timeseries", "Time of changes across directories", "s", 12, quantiles("eggs_cdc_request_seconds")),
        ("timeseries", "Running transactions", "short", 12, [("sum(eggs_cdc_running_transactions{@})", "running"), rate("eggs_cdc_locked_steps_total", legend="waits for a name, per second")]),
        ("timeseries", "Age of the registry's state", "s", 12, [("max by (node) (eggs_registry_state_age_seconds{@})", "{{node}}")]),
        *resources(METADATA),
    ],
    "storage": [
        ("timeseries", "Disks by state", "short", 12, [("max by (state) (eggs_registry_disks_count{@})", "{{state}}")]),
        ("timeseries", "Space left", "percentunit", 12, [("min by (class) (cluster_class:eggs_available:ratio{@})", "{{class}}")]),
        ("timeseries", "Bytes read", "Bps", 12, [rate("eggs_blocks_read_bytes_total", "node")]),
        ("timeseries", "Bytes written", "Bps", 12, [rate("eggs_blocks_written_bytes_total", "node")]),
        ("timeseries", "Time to answer by kind of request", "s", 12, quantiles("eggs_blocks_request_seconds", "kind", "{{kind}}")),
        ("timeseries", "Refusals by reason", "reqps", 12, [rate("eggs_blocks_refusals_total", "reason")]),
        ("timeseries", "Read latency of disks, p95", "µs", 12, [("max by (node, disk) (eggs_blocks_read_p95_microseconds{@})", "{{node}} {{disk}}")]),
        ("timeseries", "Write latency of disks, p95", "µs", 12, [("max by (node, disk) (eggs_blocks_write_p95_microseconds{@})", "{{node}} {{disk}}")]),
        ("timeseries", "Disks out of order", "short", 12, [("sum(eggs_blocks_fenced_disks{@})", "failed"), ("sum(eggs_blocks_left_out_disks{@})", "missing"), ("max(eggs_registry_slow_disks_count{@})", "slow"), ("sum(eggs_blocks_io_errors{@})", "I/O errors")]),
        ("timeseries", "Blocks to be rebuilt", "short", 12, [("sum(eggs_gc_unrepaired_blocks{@})", "lost"), ("sum(eggs_blocks_damaged_blocks{@})", "damaged"), ("sum(eggs_gc_extents_beyond_repair{@})", "extents beyond repair")]),
        ("timeseries", "Work of the collector", "Bps", 12, [rate("eggs_gc_repaired_bytes_total", legend="rebuilt"), rate("eggs_gc_erased_bytes_total", legend="erased"), rate("eggs_gc_scrubbed_bytes_total", legend="verified")]),
        ("timeseries", "Time since", "s", 12, [("time() - max(eggs_gc_last_pass_timestamp_seconds{@} > 0)", "the last pass of the collector"), ("time() - max(eggs_gc_last_scrub_timestamp_seconds{@} > 0)", "all blocks were verified"), ("max(eggs_registry_mirror_lag_seconds{@})", "the snapshot of the slowest mirror")]),
        *resources('program="eggsblocks"'),
    ],
    "clients": [
        ("timeseries", "Bytes read by mounts", "Bps", 12, [rate("eggs_mount_read_bytes_total", "instance")]),
        ("timeseries", "Bytes written by mounts", "Bps", 12, [rate("eggs_mount_written_bytes_total", "instance")]),
        ("timeseries", "Requests that failed", "reqps", 12, [rate("eggs_mount_failures_total", "instance")]),
        ("timeseries", "What shards answer to clients", "percentunit", 12, [("cluster_outcome:eggs_shard_requests:rate5m{@} / on (cluster) group_left sum by (cluster) (cluster_outcome:eggs_shard_requests:rate5m{@})", "{{outcome}}")]),
        ("timeseries", "Reads that the cache on disk answers", "percentunit", 12, [("sum by (instance) (rate(eggs_cache_hits_total{@}[$__rate_interval])) / (sum by (instance) (rate(eggs_cache_hits_total{@}[$__rate_interval])) + sum by (instance) (rate(eggs_cache_misses_total{@}[$__rate_interval])))", "{{instance}}")]),
        ("timeseries", "Cache on disk in use", "bytes", 12, [("sum by (instance) (eggs_cache_used_bytes{@})", "{{instance}}")]),
        *resources('program="eggsfuse"', "instance"),
    ],
}

SOURCE = {"type": "prometheus", "uid": "${source}"}


def steps(*colours):
    """Colours from a value on."""
    return {"mode": "absolute", "steps": [{"color": colour, "value": value} for value, colour in colours]}


def field(kind, unit):
    """How the values of a panel look."""
    if unit == "health":
        words = {"0": ("ok", "green"), "1": ("degraded", "orange"), "2": ("down", "red")}
        options = {value: {"text": text, "color": colour, "index": int(value)} for value, (text, colour) in words.items()}
        thresholds = steps((None, "green"), (1, "orange"), (2, "red"))
        return {"mappings": [{"type": "value", "options": options}], "thresholds": thresholds, "color": {"mode": "thresholds"}}
    if unit == "alarm":
        return {"unit": "short", "thresholds": steps((None, "green"), (1, "red")), "color": {"mode": "thresholds"}}
    if kind == "stat":
        return {"unit": unit, "thresholds": steps((None, "red"), (0.1, "green")), "color": {"mode": "thresholds"}}
    limits = {"min": 0, "max": 1} if unit == "percentunit" else {"min": 0}
    return {"unit": unit, "color": {"mode": "palette-classic"}, "custom": {"fillOpacity": 10, "showPoints": "never"}, **limits}


def panel(number, place, definition):
    """One panel."""
    kind, title, unit, _, queries = definition
    options = {
        "stat": {"reduceOptions": {"calcs": ["lastNotNull"], "fields": "", "values": False}, "colorMode": "background"},
        "state-timeline": {"showValue": "never", "mergeValues": True, "legend": {"showLegend": False, "displayMode": "list", "placement": "bottom"}},
        "timeseries": {"legend": {"showLegend": True, "displayMode": "list", "placement": "bottom"}, "tooltip": {"mode": "multi", "sort": "desc"}},
    }
    targets = [
        {"refId": chr(ord("A") + at), "datasource": SOURCE, "expr": query.replace("@", 'cluster="$cluster"'), "legendFormat": legend, "range": True}
        for at, (query, legend) in enumerate(queries)
    ]
    return {
        "id": number,
        "type": kind,
        "title": title,
        "gridPos": place,
        "datasource": SOURCE,
        "targets": targets,
        "fieldConfig": {"defaults": field(kind, unit), "overrides": []},
        "options": options[kind],
    }


def board(name, definitions):
    """A board, with its panels from left to right."""
    panels, x, y, height = [], 0, 0, 0
    for number, definition in enumerate(definitions, 1):
        width = definition[3]
        if x + width > 24:
            x, y = 0, y + height
        height = 4 if definition[0] == "stat" else 8
        panels.append(panel(number, {"x": x, "y": y, "w": width, "h": height}, definition))
        x += width
    cluster = {"query": "label_values(eggs_registry_map_epoch, cluster)", "refId": "clusters"}
    variables = [
        {"name": "source", "label": "Data source", "type": "datasource", "query": "prometheus"},
        {"name": "cluster", "label": "Cluster", "type": "query", "datasource": SOURCE, "query": cluster, "refresh": 2, "sort": 1},
    ]
    return {
        "uid": f"eggsfs-{name}",
        "title": f"EggsFS {name}",
        "tags": ["eggsfs"],
        "schemaVersion": 37,
        "editable": True,
        "refresh": "30s",
        "time": {"from": "now-6h", "to": "now"},
        "templating": {"list": variables},
        "links": [{"type": "dashboards", "title": "EggsFS", "tags": ["eggsfs"], "asDropdown": False, "includeVars": True, "keepTime": True}],
        "panels": panels,
    }


def main():
    """Writes one file for each board."""
    if len(sys.argv) != 2:
        sys.exit("usage: boards.py DIRECTORY")
    directory = pathlib.Path(sys.argv[1])
    directory.mkdir(parents=True, exist_ok=True)
    for name, definitions in BOARDS.items():
        text = json.dumps(board(name, definitions), indent=2, ensure_ascii=False)
        (directory / f"{name}.json").write_text(text + "\n", encoding="utf-8")


if __name__ == "__main__":
    main()
