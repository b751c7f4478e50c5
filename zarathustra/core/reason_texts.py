"""Explanations that `Reason.long` returns instead of the ones in the enum's values.

The values of released reasons are public API and must not change, so an explanation is reworded here.
"""

from collections.abc import Mapping
from typing import Final

REWORDED: Final[Mapping[str, str]] = {
    "already_voted": "The slashing-protection database already has a different vote for this attempt.",
    "bad_data": "The data set or base model is malformed, or does not match what the project declares.",
    "bad_graph": "Node ids must be unique, inputs must refer to earlier nodes, and every node must be used.",
    "bad_receipt": "The file is not a receipt, or was modified after it was written.",
    "bad_ticket": "The ticket file is malformed, already exists, or belongs to another account or network.",
    "crash": "The worker process crashed during the evaluation, or the model returned no output.",
    "deep_fork": "A reorg replaced a finalized block. The service halts, and a person must investigate.",
    "drop_box_failed": "The project's upload service rejected the file or did not respond. If the bond is paid, run "
    "`zarathustra submission resume` before the reveal deadline. To use your own IPFS node instead, add "
    "`ipfs_api_url` to the network file.",
    "earlier_contracts": "This network's contracts are from an earlier release that lacks this feature.",
    "file_exists": "Nothing was written. Choose another file name, or a new folder.",
    "lease_lost": "Another replica has become the leader. This one is on standby, and no work is lost.",
    "low_balance": "The account does not have enough ETH, or enough of the project's token. Nothing was sent. Add "
    "funds and try again.",
    "low_fee": "The evaluation fee is below MIN_FEE or MIN_TOKEN_FEES, so this performer skips its attempt.",
    "memory": "This machine ran out of memory during the evaluation. This does not count against the model.",
    "missing_role": "The account lacks the required role, both directly and through a timelock. See "
    "`zarathustra admin roles`.",
    "no_drop_box": "There is nowhere to upload the model, because the project has no upload service. Add your own IPFS "
    "node to the network file as `ipfs_api_url`.",
    "no_gpu": "The project's engine is `cuda`. The operator abstains unless its evaluator has a GPU and `CUDA` is set.",
    "no_reward": "The project cannot pay another winner. Nothing was sent. Choose another project, or ask the owner to "
    "add funds.",
    "not_found": "There is no such page, project, submission, task or operator.",
    "not_scheduled": "This operation is not pending in the timelock. `zarathustra admin operations` lists the pending "
    "ones.",
    "pinning_failed": "The pinning service rejected the request, did not respond, or could not copy the model from "
    "your IPFS node. Run `zarathustra submission resume` before the reveal deadline. To continue without a copy, unset "
    "ZARATHUSTRA_PINNING_URL.",
    "projection_differs": "The portal's data does not match its RPC node. The log shows the values. "
    "`python -m services.portal.rebuild` rebuilds the portal's database.",
    "report_mismatch": "The published report does not match the evaluation.",
    "reverted": "The contract rejected the call with the error that is shown.",
    "sandbox_unavailable": "This machine cannot run models in a sandbox. See the evaluator service's README.",
    "stale_head": "No new block has arrived for too long. Either the RPC nodes or the chain have stalled.",
    "still_running": "The wait timed out, and nothing is lost. Check again with `zarathustra submission watch` or "
    "`project watch`.",
    "timeout": "This machine did not finish the evaluation in time. This does not count against the model.",
    "too_large": "The project's engine is `exact-large`. The operator abstains unless its evaluator sets `LARGE`.",
    "too_many_records": "The operator exceeded its rate limit for records per block.",
    "too_many_requests": "This address exceeded its rate limit. Wait, and try again.",
    "unknown_op": "The model uses an operation that is not supported.",
    "unreadable": "The file is missing, is not a regular file, or you lack permission to access it.",
    "wrong_clock": "The latest block's timestamp is in the future by this machine's clock. Check the clock.",
    "wrong_verdict": "The result on this machine differs from the operators' verdict. Anyone can dispute a verdict "
    "that promoted a model, until its reward is released.",
}
