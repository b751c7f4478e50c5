"""A newcomer's extras and source of ETH for a continuous project. Its page and its brief share them."""

from typing import Final

from zarathustra.chain.public_chains import MAINNET, PUBLIC_CHAINS
from zarathustra.formats.measures import OWN_CODE, Measure

LOCAL_CHAIN_ID: Final = 31_337  # anvil's, the only chain that `devnet fund` works on
FROM_COLLEAGUE: Final = "A colleague can also run `zarathustra account send AMOUNT --to YOUR_ADDRESS`."


def choose_extras(measure: Measure | None, *, converts_torch: bool) -> str:
    """Return pip's extras for training and for a dry run. A Python evaluator may import SciPy."""
    extras = ["torch" if converts_torch else "evaluation"]
    if measure is None or measure.kind == OWN_CODE:
        extras.append("solvers")
    if measure and measure.has_tokenizer:
        extras.append("language")
    return ",".join(extras)


def explain_funding(chain_id: int, *, is_private: bool) -> str:
    """Say how to get ETH on a network. Commands are in backticks."""
    if is_private:
        return (
            "This network is private, so send the address to its administrator, who gives you play money with "
            f"`zarathustra network admit FOLDER YOUR_ADDRESS`. {FROM_COLLEAGUE}"
        )
    if chain_id == MAINNET.chain_id:
        return "This network uses real ETH on Ethereum mainnet. Send it from your wallet or from an exchange."
    if chain_id == LOCAL_CHAIN_ID:
        return (
            "This is a development network. If `zarathustra devnet up` started it, run "
            f"`zarathustra devnet fund YOUR_ADDRESS` on that machine to get play money. {FROM_COLLEAGUE}"
        )
    names = {chain.chain_id: chain.name.capitalize() for chain in PUBLIC_CHAINS.values()}
    if name := names.get(chain_id):
        return (
            f"This network runs on the test chain {name}, whose ETH is free. Paste the address into a {name} faucet, "
            f"a website that gives it away. {FROM_COLLEAGUE}"
        )
    return f"Ask the network's operators how to get ETH on their chain. {FROM_COLLEAGUE}"
