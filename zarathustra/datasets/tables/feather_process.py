"""A script that converts a file in Feather's first version on stdin to an Arrow IPC stream on stdout.

Arrow does not verify the metadata of that version, so a damaged file can crash the process that reads it.
"""

import sys

import pyarrow as pa
from pyarrow import feather

if __name__ == "__main__":
    content = sys.stdin.buffer.read()
    table = feather.read_table(pa.BufferReader(content))
    table.validate(full=True)
    if sum(column.nbytes for column in table.columns) > len(content):  # that version has no compression
        sys.exit("the columns overlap")
    with pa.ipc.new_stream(sys.stdout.buffer, table.schema) as writer:
        writer.write_table(table)
