"""Entry point of the notifier: `python -m services.notifier`, or with `test RULE` to try a rule's channel."""

import asyncio
import os
import sys

from services.notifier.settings import Settings
from services.notifier.wiring import start, test_rule
from zarathustra.core.errors import ZarathustraError
from zarathustra.runtime.lifecycle import run_service
from zarathustra.runtime.settings import load_settings


def main() -> None:
    """Run the notifier, or send a test message if the arguments are `test RULE`."""
    match sys.argv[1:]:
        case []:
            run_service("notifier", Settings, start)
        case ["test", rule]:
            try:
                asyncio.run(test_rule(load_settings(Settings, os.environ), rule))
            except ZarathustraError as error:
                sys.exit(f"notifier: {error}")
            sys.stdout.write("the channel took the message\n")
        case _:
            sys.exit("usage: python -m services.notifier [test RULE]")


if __name__ == "__main__":
    main()
