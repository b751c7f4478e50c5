"""Tests the portal's notice of a deposit stop."""

from services.portal import deposits
from tests.kit.portal.market import MarketChain, publish
from tests.kit.portal.site import SHORT_S, open_site
from tests.kit.waiting import until
from zarathustra.chain.abi import MODEL_SUBMISSION
from zarathustra.chain.contracts import SendingContract

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

NOTICE = "guardian has stopped deposits"


async def test_pages_show_a_deposit_stop_while_it_lasts(market, tmp_path, monkeypatch):
    monkeypatch.setattr(deposits, "POLL_SECONDS", SHORT_S)
    chain, contract = MarketChain(), SendingContract(market.owner, market.deployment.get_contract(MODEL_SUBMISSION))
    chain.mine(*publish())
    async with open_site(tmp_path, chain, deployment=market.deployment, rpc=market.rpc) as site:

        async def has_no_notice() -> bool:
            return NOTICE.encode() not in await site.wait_for("/host", "</html>")

        assert await has_no_notice()
        await contract.send("setDepositsStopped", True)
        for path in ("/", "/host", "/projects/1"):
            await site.wait_for(path, NOTICE)
        await contract.send("setDepositsStopped", False)
        await until(has_no_notice)
