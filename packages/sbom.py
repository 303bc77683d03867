#!/usr/bin/env python3
"""Prints a software bill of materials in CycloneDX 1.5: the crates of some programs, and the Debian packages of an image.

The same source gives the same document, so it has neither a date nor a serial number.
"""

import argparse
import json
import subprocess
import sys
import tomllib
from pathlib import Path
from urllib.parse import quote

ROOT = Path(__file__).resolve().parent.parent
# As in scripts/make/packages.mk.
FEATURES = "jemalloc,eggs-trace/otlp"
# The library of the wheel, which has a workspace of its own.
PYTHON_MODULE = "_native"


def run(*command, cwd=ROOT):
    return subprocess.run(command, cwd=cwd, check=True, stdout=subprocess.PIPE, text=True).stdout


def describe(name, version, url):
    return {"type": "library", "bom-ref": url, "name": name, "version": version, "purl": url}


def describe_crate(crate, checksums):
    name, version = crate["name"], crate["version"]
    component = describe(name, version, f"pkg:cargo/{name}@{quote(version)}")
    if crate["license"]:
        # Old crates write a slash for OR.
        component["licenses"] = [{"expression": " OR ".join(part.strip() for part in crate["license"].split("/"))}]
    if checksum := checksums[name, version]:
        component["hashes"] = [{"alg": "SHA-256", "content": checksum}]
    return component


def find_crates(product, programs):
    """Returns the crates of the programs and their graph, without the dependencies of tests and build scripts, and their folders."""
    host = run("rustc", "--print", "host-tuple").strip()
    workspace, features = (ROOT / "client/python", "") if programs == [PYTHON_MODULE] else (ROOT, FEATURES)
    metadata = json.loads(run("cargo", "metadata", "--locked", "--format-version=1", "--filter-platform", host, "--features", features, cwd=workspace))
    locked = tomllib.loads((workspace / "Cargo.lock").read_text())["package"]
    checksums = {(crate["name"], crate["version"]): crate.get("checksum") for crate in locked}
    crates = {crate["id"]: describe_crate(crate, checksums) for crate in metadata["packages"]}
    needs = {
        node["id"]: [needed["pkg"] for needed in node["deps"] if any(use["kind"] is None for use in needed["dep_kinds"])]
        for node in metadata["resolve"]["nodes"]
    }
    makers = {target["name"]: crate["id"] for crate in metadata["packages"] for target in crate["targets"] if target["kind"] in (["bin"], ["cdylib"])}
    if unknown := set(programs) - set(makers):
        sys.exit(f"sbom.py: no crate builds {', '.join(sorted(unknown))}: name programs of this workspace")
    waiting = [makers[program] for program in programs]
    components, graph = [], {product: {crates[key]["purl"] for key in waiting}}
    while waiting:
        key = waiting.pop()
        if crates[key]["purl"] not in graph:
            components.append(crates[key])
            graph[crates[key]["purl"]] = {crates[needed]["purl"] for needed in needs[key]}
            waiting += needs[key]
    folders = {crates[crate["id"]]["purl"]: Path(crate["manifest_path"]).parent for crate in metadata["packages"] if crate["source"]}
    return components, graph, folders


def print_notices(components, folders):
    """Prints each licence text once, with the crates that have it. Those of C libraries are deeper in their crates."""
    users = {}
    for crate in components:
        if folder := folders.get(crate["purl"]):
            files = [path for path in folder.rglob("*") if path.name.upper().startswith(("LICENSE", "LICENCE", "NOTICE", "COPYING"))]
            texts = [path.read_text(errors="replace").strip() for path in files if path.is_file()]
            for text in texts or [licence["expression"] for licence in crate["licenses"]]:
                users.setdefault(text, set()).add(f"{crate['name']} {crate['version']}")
    print("The programs contain these libraries. Where one offers a choice of licences, EggsFS uses the permissive one.")
    print("They also contain the standard library of Rust (MIT), and libstdc++ and libgcc (GCC Runtime Library Exception).")
    for text, names in sorted(users.items()):
        print("", "=" * 80, *sorted(names), "", text, sep="\n")


def find_debian_packages(root):
    release = (root / "etc/debian_version").read_text().strip()
    listed = run("dpkg-query", f"--admindir={root.resolve()}/var/lib/dpkg", "-Wf", "${Package} ${Version} ${Architecture}\n")
    return [
        describe(name, version, f"pkg:deb/debian/{name}@{quote(version)}?arch={architecture}&distro=debian-{release}")
        for name, version, architecture in map(str.split, listed.splitlines())
    ]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("name", help="of the package or image")
    parser.add_argument("version")
    parser.add_argument("programs", nargs="+", type=Path, help="only their file names count")
    parser.add_argument("--image-root", type=Path, help="the Debian system of an image")
    parser.add_argument("--notices", action="store_true", help="print the licence texts of the crates instead")
    given = parser.parse_args()
    components, graph, folders = find_crates(given.name, [program.name for program in given.programs])
    if given.notices:
        print_notices(components, folders)
        return
    if given.image_root:
        system = find_debian_packages(given.image_root)
        components += system
        graph[given.name] |= {package["purl"] for package in system}
    kind = "container" if given.image_root else "application"
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.5",
        "version": 1,
        "metadata": {"component": {"type": kind, "bom-ref": given.name, "name": given.name, "version": given.version}},
        "components": sorted(components, key=lambda component: component["purl"]),
        "dependencies": [{"ref": key, "dependsOn": sorted(graph[key])} for key in sorted(graph)],
    }
    print(json.dumps(document, indent=1))


if __name__ == "__main__":
    main()
