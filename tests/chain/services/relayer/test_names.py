"""Tests that an administrator can remove an offensive name."""

import pytest

from tests.kit.chain.competition import BEST, GOOD
from tests.kit.relayer import register_all, run_relayer
from tests.kit.runbooks import create_denylist
from zarathustra.core.errors import Invalid

pytest_plugins = ["tests.kit.chain.anvil_fixture"]


async def test_listed_name_disappears_and_cannot_come_back(contest):
    denylist = create_denylist(contest.folder)
    async with run_relayer(contest, denylist_file=denylist) as running:
        rude, other = (one.account for one in await register_all(running, contest, (BEST, GOOD)))
        for account, name in ((rude, "Rude Name"), (other, "Gertrude Name")):
            await account.set_name(name)
            await account.set_members(["Ann", name])
        assert len(await rude.client.fetch_names()) == 2

        denylist.write_text("name rude name  # reported")
        await running.relayer.takedowns.step()
        assert await rude.client.fetch_names() == {other.account: "Gertrude Name"}
        assert (await rude.client.fetch_teams([rude.account, other.account])).keys() == {other.account}
        for request in (other.set_name("RUDE_name"), rude.set_members(["Rude.Name"])):
            with pytest.raises(Invalid, match="does not allow this name"):
                await request

        await rude.set_name("Ruder")
        denylist.write_text(f"name 0x{rude.account.hex().upper()}")
        await running.relayer.takedowns.step()
        assert (await rude.client.fetch_names()).keys() == {other.account}
        with pytest.raises(Invalid, match="does not allow this name"):
            await rude.set_name("Rudest")
