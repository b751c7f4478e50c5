"""`python -m devnet.smoke_test`: the testnet's `helm test`, which submits a model and waits for its payment.

Each run has a new project and new accounts, so an earlier payment cannot make it pass.
"""

import argparse
import asyncio
import secrets
import sys
from pathlib import Path

from devnet.contributor import collect_reward, open_account, publish_example, submit_model, through_store
from devnet.testnet import wait_until_answered
from zarathustra.sdk.network.config import Network, load_network_file
from zarathustra.sdk.network.polling import POLL_SECONDS, wait_for_project_open
from zarathustra.telemetry.log import configure_logging


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m devnet.smoke_test", description=__doc__)
    parser.add_argument("--network", type=Path, required=True, help="the network file that `devnet.testnet` wrote")
    parser.add_argument("--after-example", action="store_true", help="leave project 1 to `devnet.contributor`")
    arguments = parser.parse_args()
    configure_logging("smoke-test", level="WARNING", stream=sys.stdout)
    network = through_store(load_network_file(arguments.network))
    asyncio.run(wait_until_answered(lambda: earn_reward(network, is_after_example=arguments.after_example)))


async def earn_reward(network: Network, *, is_after_example: bool) -> None:
    """Publish a project and win its reward. Exits unless the contributor ends up with more than it had."""
    async with open_account(network, secrets.token_hex()) as owner:
        while is_after_example and not await owner.reader.market.fetch_project_ids():
            await asyncio.sleep(POLL_SECONDS)
        project_id = await publish_example(owner, network)
    print(f"Published project {project_id}. The operators evaluate its initial weights.")
    async with open_account(network, secrets.token_hex()) as contributor:
        before = await contributor.reader.market.fetch_balance(contributor.address)
        await wait_for_project_open(contributor.reader, project_id)
        await collect_reward(contributor, project_id, await submit_model(contributor, project_id))
        if await contributor.reader.market.fetch_balance(contributor.address) <= before:
            sys.exit("The reward did not arrive in the contributor's account.")


if __name__ == "__main__":
    main()
