"""Replaces the wheel in a folder by those of its jars that the AWS SDK for Java needs."""

import sys
import zipfile
from pathlib import Path

NEEDED = ("-2.29.52.jar", "commons-codec-", "commons-logging-", "eventstream-", "httpclient-", "httpcore-", "reactive-streams-", "slf4j-api-")

folder = Path(sys.argv[1])
[wheel] = folder.glob("*.whl")
with zipfile.ZipFile(wheel) as archive:
    for path in map(Path, archive.namelist()):
        if path.suffix == ".jar" and any(part in path.name for part in NEEDED):
            (folder / path.name).write_bytes(archive.read(str(path)))
wheel.unlink()
