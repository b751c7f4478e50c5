"""A script that reads a workbook from stdin under a memory limit, and writes its rows to stdout as a pickle.

calamine allocates the whole rectangle between a sheet's outermost cells, and aborts its process if that fails. This
script imports nothing else, so that it starts quickly and its limit measures only the workbook.
"""

import pickle
import sys
from io import BytesIO
from typing import Any

Sheets = dict[str, list[tuple[int, list[Any]]]]


def read_sheets(content: bytes) -> Sheets | str:
    """Return each visible sheet's filled rows with their numbers, or calamine's message if the file is unreadable."""
    import python_calamine as calamine

    sheets: Sheets = {}
    try:
        workbook = calamine.CalamineWorkbook.from_filelike(BytesIO(content))
        for about in workbook.sheets_metadata:
            if about.visible == calamine.SheetVisibleEnum.Visible and about.typ == calamine.SheetTypeEnum.WorkSheet:
                sheet = workbook.get_sheet_by_name(about.name)
                rows = enumerate(sheet.to_python(), start=(sheet.start or (0, 0))[0] + 1)
                sheets[about.name] = [(line, values) for line, values in rows if any(map(_is_filled, values))]
    except calamine.CalamineError as error:
        if "Cell limit" in str(error):
            raise MemoryError from error
        return str(error)
    return sheets


def _is_filled(value: object) -> bool:
    return not isinstance(value, str) or bool(value.strip())


if __name__ == "__main__":
    if sys.platform == "linux":  # other systems lack the limit, or do not enforce it
        import resource

        _, hard_limit = resource.getrlimit(resource.RLIMIT_AS)
        limit = int(sys.argv[1]) if hard_limit == resource.RLIM_INFINITY else min(int(sys.argv[1]), hard_limit)
        resource.setrlimit(resource.RLIMIT_AS, (limit, hard_limit))
    pickle.dump(read_sheets(sys.stdin.buffer.read()), sys.stdout.buffer)
