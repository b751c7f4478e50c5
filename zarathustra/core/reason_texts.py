"""The current wording of reason codes, which `Reason.short` and `Reason.long` return.

The values of released reasons are public API and must not change, so their texts are reworded here.
"""

from collections.abc import Mapping
from typing import Final

# Never reword the summary of a model's failure: Python evaluators can read it, so operators would disagree.
SUMMARIES: Final[Mapping[str, str]] = {
    "unknown_type": "unknown record type",
    "bad_envelope": "envelope missing or invalid",
    "bad_key": "invalid key",
    "too_many_records": "sender over its rate limit",
    "too_many_failures": "retries exhausted",
    "wrong_attempt": "not the current attempt",
    "no_seed": "seed block not confirmed",
    "low_fee": "fee below the operator's minimum",
    "wrong_verdict": "verdict not reproduced",
    "rpc_error": "node returned an error",
    "stale_head": "no recent block",
    "no_effect": "transaction had no effect",
    "bad_ticket": "invalid ticket",
    "bad_receipt": "invalid receipt",
    "bad_terms": "invalid terms",
    "not_scheduled": "operation not scheduled",
    "low_balance": "insufficient balance",
    "incomplete_request": "incomplete request",
    "not_found": "not found",
    "too_many_requests": "rate limit exceeded",
    "no_drop_box": "nowhere to upload the entry",
    "drop_box_failed": "upload failed",
    "file_exists": "file already exists",
    "not_active": "operator not active",
    "bad_setting": "missing or invalid setting",
    "projection_differs": "website differs from the chain",
}

EXPLANATIONS: Final[Mapping[str, str]] = {
    "too_expensive": (
        "Parameters, FLOPs, activations or total work exceed the limit, or a Python evaluator needs more calls or "
        "samples for this entry than its CALLS and SAMPLES allow."
    ),
    "relayer_failed": "The relayer is down or busy. Try again later. An entrant who has ETH can submit with "
    "`free=False` (--pay).",
    "relayer_declined": (
        "The relayer has reached a limit, or does not serve this competition. You do not need it: send ETH to your "
        "account, and pay for the entry yourself."
    ),
    "oversize": "The file exceeds its size limit. Check that it is the right file, or make it smaller.",
    "cid_mismatch": "The downloaded bytes do not hash to the requested CID.",
    "unavailable": "A file or its server is unavailable, so try again later. Your own IPFS node must pin your files.",
    "bad_format": "This release does not support the file's `format`.",
    "unknown_op": "The architecture uses an op that its format does not support.",
    "bad_argument": "An argument is missing, unknown or out of range.",
    "bad_graph": "Nodes must have unique ids, take only earlier nodes as inputs, and contribute to an output.",
    "not_finite": "A weight or an output is not a finite number.",
    "out_of_range": "A weight or a score is outside its allowed range.",
    "bad_evaluator": "The evaluator is malformed, or does not fit the project's architecture or data.",
    "bad_data": "The project's data set or another of its files is malformed, or does not match its declaration.",
    "unstable": "The score depends on rounding, so different machines would disagree.",
    "timeout": "This machine did not finish the evaluation in time. This is not a verdict on the entry.",
    "memory": "This machine has too little memory for the evaluation. This is not a verdict on the entry.",
    "crash": "The worker process died during the evaluation, or stopped responding.",
    "evaluator_busy": "The evaluator service's queue is full. The job will be retried.",
    "evaluator_unreachable": "The evaluator service does not respond.",
    "no_torch": "This needs PyTorch. In a clone of Zarathustra's repository, run `pip install '.[evaluation]'`.",
    "no_scipy": "The project's evaluator needs SciPy. In a clone of Zarathustra's repository, run "
    "`pip install '.[solvers]'`.",
    "no_gpu": "The project's engine is `cuda`, but this evaluator service has no GPU enabled. The operator abstains "
    "unless `CUDA` is set.",
    "too_large": "The project's engine is `float32-large` or `exact-large`, which this evaluator service has not "
    "enabled. The operator abstains unless `LARGE` is set.",
    "sandbox_unavailable": (
        "The sandbox needs Linux, and operators also need Landlock: see the evaluator service's README. On other "
        "systems, a check and a dry run can do without it, with `trust_owner=True` (--trust-owner)."
    ),
    "unparsable": "The record does not match its topic's schema.",
    "unknown_type": "The record's `type` header is not a message type of its topic.",
    "earlier_record_waits": "An earlier record with the same key has to be retried first.",
    "too_many_records": "The operator sent more records in one block than the rate limit allows.",
    "unknown_task": "The operator's RPC node does not know the task.",
    "retracted": "A chain reorg removed the block that opened the task.",
    "wrong_input": "The proposal is for different artefacts or a different seed.",
    "out_of_time": "This operator did not finish evaluating before the attempt ended.",
    "no_seed": "The seed block does not have enough confirmations on the operator's RPC node yet.",
    "report_mismatch": "The published report does not match the evaluation.",
    "score_mismatch": "The attester's scores differ from the performer's by more than the tolerance.",
    "already_voted": "The slashing-protection database already holds a different vote for this attempt.",
    "low_fee": "The evaluation fee is below MIN_FEE or MIN_TOKEN_FEES, so this performer skips its attempt.",
    "still_running": "The wait timed out, but nothing is lost. Keep watching with `zarathustra submission watch` or "
    "`project watch`.",
    "wrong_verdict": "This machine's result differs from the one that the operators certified. Anyone can dispute a "
    "verdict that promoted an entry until its reward is released.",
    "not_disputable": "Only a winning verdict can be disputed, once, and only while its reward is withheld.",
    "rpc_unreachable": "No configured RPC endpoint responds.",
    "rpc_error": "The RPC endpoint rejected the request.",
    "rpc_timeout": "The RPC endpoint did not respond before the request timed out.",
    "rate_limited": "The RPC endpoint is rate-limiting requests. The request is retried later.",
    "stale_head": "No new block has arrived within the service's limit. Either the RPC nodes or the chain have "
    "stalled.",
    "reverted": "The contract rejected the call. The message says why.",
    "gas_cap": "The project's gate or token makes the call need more gas than a keeper pays. Anyone else can send it.",
    "no_effect": "The call succeeded in simulation but not on chain. Someone else was first, or a gate or token "
    "misbehaves.",
    "bad_ticket": "The ticket file is missing or malformed, already exists, or belongs to another account or network. "
    "See the message.",
    "bad_receipt": "The file is not a receipt, or has been modified.",
    "deep_fork": "The chain forked below a finalized block. The service halts, and an operator must investigate.",
    "wrong_deployment": "The contracts on chain do not match the deployment file. Get the file again from a source "
    "that you trust.",
    "earlier_contracts": "This network runs an earlier release of the contracts, which lacks this feature. Everything "
    "else still works.",
    "missing_role": "The account lacks the required role, both directly and through a timelock. See `zarathustra "
    "admin roles`.",
    "not_scheduled": "The timelock has no such pending operation. List them with `zarathustra admin operations`.",
    "too_early": "The timelock's delay has not passed yet. Try again at the time shown.",
    "low_balance": "The account has too little ETH, or too little of the project's token. Nothing was sent. Add funds "
    "and try again. On a private network, ask its administrator for play money from `zarathustra network admit`.",
    "no_reward": "The project cannot pay another winner. Nothing was sent. Choose another project, or wait until "
    "this one has more funds.",
    "not_approved": "The token accepted the approval but did not grant the allowance, so it cannot be used.",
    "bus_unreachable": "The Kafka brokers do not respond.",
    "lease_lost": "Another replica holds the lease. This one is on standby, and nothing is lost.",
    "signer_unreachable": "The operator's signer does not respond, so votes are delayed. Start it, or correct "
    "SIGNER_URLS.",
    "incomplete_request": "The request body was cut off, arrived too slowly or is malformed. Send it again.",
    "database_unreachable": "The website's database does not respond. The request will be retried.",
    "projection_differs": "The website's data does not match its RPC node. The log shows the values. Run `python -m "
    "services.portal.rebuild` to rebuild the database.",
    "not_found": "Check the address or number. Something new can take a few blocks to appear.",
    "too_many_requests": "This address sent too many requests or too much data. Wait and try again.",
    "webhook_failed": "The receiver rejected the webhook or message, or did not respond.",
    "no_drop_box": "Too few operators have published a gateway, and there is no upload service. Get a newer network "
    "file, or add `ipfs_api_url` to yours. A competition needs gateways or an `upload_url`.",
    "drop_box_failed": "The operators' gateways or the upload service rejected the file or did not respond. If you "
    "paid the bond, run `zarathustra submission resume` before the reveal deadline. Otherwise, run the same "
    "command later.",
    "pinning_failed": "The pinning service rejected the request, did not respond, or could not copy the entry from "
    "your IPFS node. Run `zarathustra submission resume` before the reveal deadline. Unset ZARATHUSTRA_PINNING_URL to "
    "continue without a copy.",
    "unreadable": "The file is missing, is not a regular file, or is not readable. See the message.",
    "file_exists": "Nothing was written. Choose another file name or a new folder.",
    "not_active": "The operator is unregistered, jailed, leaving, or not in the latest sealed set. See the message.",
    "wrong_clock": "The latest block's timestamp is in the future according to this machine's clock.",
}
