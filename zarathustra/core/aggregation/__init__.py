"""The aggregator's state machine, which turns a task's attestations into a BLS quorum certificate.

    EvaluationAccepted ─┐                        ┌─▶ VerifySignatures ──(interpreter)──▶ SignaturesVerified ─┐
    AttestationAccepted ├─▶ fold(state, change) ─┼─▶ IssueCertificate, ReportStall, ReportConflict, …         │
    AbstentionAccepted  │      ▲                 └─▶ new state                                                │
    TaskRead ───────────┘      └─────────────────────────────────────────────────────────────────────────────┘

`fold` is a pure reducer. The caller performs its effects first and saves the state afterwards, so after a crash the
same change, or the next `TaskRead`, produces the lost effects again.

Attestations are grouped by vote into ballots, and an operator counts once per ballot. Signatures are verified in
batches, and only when a ballot has enough stake to decide its vote, so invalid signatures that could not matter cost
nothing. Conflicting votes by one operator are verified too, because they are the evidence for slashing it.

    a vote's ballot:   collecting ──claimed stake decides──▶ verify ──good stake decides──▶ wait for more (briefly)
                           ▲                                   │                                    │
                           └──── bad signatures left out ──────┘             issue ◀────────────────┘
                                                                               └─ still open later: issue again
"""
