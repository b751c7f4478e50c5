"""Tests that replayed messages cannot bring back a text that was replaced within the same second."""

import time
from functools import partial
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from tests.kit.chain.competition import BEST
from tests.kit.relayer import register_all, run_relayer, win_prize
from zarathustra.core.errors import Invalid
from zarathustra.relaying import client
from zarathustra.relaying.client import RelayerClient
from zarathustra.relaying.write_ups import put_write_up

pytest_plugins = ["tests.kit.chain.anvil_fixture"]

WORDS, URLS = ("Ann", "Bob"), ("https://one.invalid/", "https://two.invalid/")


async def test_replay_is_refused_but_the_author_can_go_back(contest, monkeypatch):
    monkeypatch.setattr(client, "time", SimpleNamespace(time=partial(int, time.time())))
    async with run_relayer(contest) as running:
        [entrant] = await register_all(running, contest, [BEST])
        await win_prize(running, contest, entrant)
        account, read = entrant.account, running.relayer.context.database.read_value
        for send, (first, second), query in [
            (account.set_name, WORDS, "SELECT name FROM names"),
            (lambda name: account.set_members([name]), WORDS, "SELECT members FROM teams"),
            (partial(account.put_note, 1, [entrant.commitment], bytes(32)), WORDS, "SELECT request FROM notes"),
            (partial(put_write_up, account, 1), WORDS, "SELECT text FROM write_ups"),
            (partial(account.set_code_url, 1), URLS, "SELECT url FROM code_links"),
            (account.subscribe, URLS, "SELECT target FROM subscriptions"),
        ]:
            with patch.object(RelayerClient, "request", autospec=True, side_effect=RelayerClient.request) as spy:
                await send(first)
            await send(second)
            with pytest.raises(Invalid, match="later message"):
                await RelayerClient.request(*spy.call_args.args, **spy.call_args.kwargs)
            assert second in read(query)
            await send(first)
            assert first in read(query)
