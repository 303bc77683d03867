"""Files of an EggsFS cluster, without a mount.

>>> import eggsfs
>>> fs = eggsfs.connect()                         # or connect("127.0.0.1:10001", "/path/of/the/secret")
>>> with fs.open("/greeting", "w") as file:       # visible, whole, once the block ends without an exception
...     file.write("hello")
>>> fs.open("/greeting").read()
'hello'
"""

from ._filesystem import DirEntry, FileSystem, connect
from ._readers import FileReader, TextReader
from ._snapshots import Snapshot
from ._writers import FileWriter, TextWriter

__all__ = ["DirEntry", "FileReader", "FileSystem", "FileWriter", "Snapshot", "TextReader", "TextWriter", "connect"]
__version__ = "0.4.0"
