"""The state that the parts of the record exchange share."""

from services.gateway.records.log import RecordLog
from services.gateway.records.tasks import ActiveTasks
from zarathustra.core.digests import Domain
from zarathustra.runtime.lifecycle import Runtime

ACCEPTED, DUPLICATE = "accepted", "duplicate"  # the other results of a record are reason codes


class Site:
    """One gateway's active tasks, record log, and traffic counters."""

    def __init__(self, domain: Domain, tasks: ActiveTasks, runtime: Runtime) -> None:
        self.domain = domain
        self.tasks = tasks
        self.runtime = runtime
        self.log = RecordLog()
        metrics = runtime.metrics
        self.results = metrics.counter("records", "Records from the broker and from peers", ["source", "result"])
        self.traffic = metrics.counter("record_bytes", "Bytes of the pages of records", ["direction"])
        self.failures = metrics.counter("peer_failures", "Polls of peers that failed", ["reason"])
        metrics.gauge("held_records", "Records that peers can poll").set_function(lambda: len(self.log))
