"""Records the transactions that a sender is about to broadcast."""

from zarathustra.chain.sending.flights import Intent, RecordIntent


def record_into(intents: list[Intent] | None) -> RecordIntent:
    """Return an `on_intent` that adds each intent to the list, if there is one."""

    async def record(intent: Intent) -> None:
        if intents is not None:
            intents.append(intent)

    return record
