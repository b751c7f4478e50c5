"""Submits a model through your own web3.py instance. It needs the extra `web3`.

      python examples/web3/enter.py NODE_URL PROJECT MODEL

This example signs with an eth_account key from the keystore in ZARATHUSTRA_KEY_FILE. Any object with `address` and
`sign_transaction` works, such as a hardware wallet. If you pass only an address, your middleware or node signs.
"""

import argparse
import json
import os
from getpass import getpass
from pathlib import Path

from eth_account import Account
from web3 import HTTPProvider, Web3

import zarathustra


def main() -> None:
    parser = argparse.ArgumentParser(description="Enter a model with web3.py.")
    parser.add_argument("node", help="the URL of your RPC node")
    parser.add_argument("project", type=int)
    parser.add_argument("model", type=Path)
    arguments = parser.parse_args()

    keystore = json.loads(Path(os.environ["ZARATHUSTRA_KEY_FILE"]).read_text(encoding="utf-8"))
    signer = Account.from_key(Account.decrypt(keystore, getpass()))
    w3 = Web3(HTTPProvider(arguments.node))  # add your middleware to it
    project = zarathustra.Zarathustra.from_web3(w3, signer).project(arguments.project)
    trial = project.dry_run(arguments.model)  # free, whereas a worse model costs a fee
    if trial.outcome in (zarathustra.Outcome.WORSE, zarathustra.Outcome.INVALID):
        raise SystemExit(repr(trial))
    submission = project.submit(arguments.model, wait=True)  # its price is half of that dry run's reward
    print(submission.status)


if __name__ == "__main__":
    main()
