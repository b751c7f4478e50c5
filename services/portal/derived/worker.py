"""The worker process: reads one `Job` from standard input, and writes its result to standard output.

The files are untrusted, and a small one can describe a huge result. The kernel therefore limits memory and CPU time.
"""

import resource
import sys
from typing import Final

import msgspec

from services.portal.derived.schema import REJECTED, Job, Output
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.model_file import read_model
from zarathustra.formats.open_architecture import parse_any_architecture
from zarathustra.formats.preprocessing import parse_preprocessing

MIB: Final = 1024 * 1024
LIMITS: Final = {resource.RLIMIT_DATA: 640 * MIB, resource.RLIMIT_CPU: 30, resource.RLIMIT_CORE: 0}
MAX_OUTPUT_BYTES: Final = {**dict.fromkeys(Output, 65 * MIB), Output.PREVIEW: MIB}


def main() -> int:
    for kind, limit in LIMITS.items():
        resource.setrlimit(kind, (limit, limit))
    try:
        sys.stdout.buffer.write(compute(msgspec.msgpack.decode(sys.stdin.buffer.read(), type=Job)))
    except Invalid as error:
        sys.stdout.buffer.write(error.message[:200].encode(errors="replace"))
        return REJECTED
    return 0


def compute(job: Job) -> bytes:
    """Compute the data preview or converted file that a job asks for. Raises Invalid if its files are unusable.

    Each kind of job imports only the libraries that it needs, because they are slow to load.
    """
    if job.output is Output.PREVIEW:
        from services.portal.derived.preview import build_preview

        result = msgspec.msgpack.encode(build_preview(job))
    elif job.output is Output.TABLE:
        from zarathustra.kinds.table.files import write_table

        (result,) = write_table(job.content, job.preprocessing).values()
    elif job.output in (Output.CSV, Output.TEST_CSV):
        from services.portal.derived.tables import write_csv

        result = write_csv(job.content, job.preprocessing)
    else:
        from zarathustra.kinds.export import export_model

        model = read_model(parse_any_architecture(job.architecture), job.content, job.base)
        result = export_model(*model, parse_preprocessing(job.preprocessing) if job.preprocessing else None)
    if len(result) > MAX_OUTPUT_BYTES[job.output]:
        raise Invalid(Reason.OVERSIZE, f"the result is larger than {MAX_OUTPUT_BYTES[job.output] // MIB} MiB")
    return result


if __name__ == "__main__":
    sys.exit(main())
