"""The headings under which --help lists commands and options. Short lists need none."""

from collections.abc import Mapping
from typing import Final

Sections = Mapping[str, str]  # each heading with its names, separated by spaces

COMMANDS: Final[Mapping[str, Sections]] = {
    "": {
        "Publish and enter projects": "project submission verify",
        "Set up this machine": "account config network base completion",
        "Run a network": "devnet operator run topics admin",
        "Investigate a failure": "reason dead-letters",
    },
    "account": {
        "Set up and back up": "join set-name backup restore",
        "Manage your money": "show history withdraw send",
    },
    "admin": {
        "Deploy contracts": "deploy check deploy-gateways deploy-market admit-market",
        "Choose the operators": "admit expel eject open-registration close-registration",
        "Set up restaking": "deploy-adapter set-avs-metadata set-stake-source",
        "Govern the network": "roles params operations execute cancel",
        "Handle incidents": "pause unpause stop-deposits resume-deposits resolve",
    },
    "network": {
        "Use a network": "add list",
        "Run your own network": "create admit allow set-address upgrade add-market",
    },
    "operator": {
        "Set up and check": "check-server init doctor status",
        "Set up step by step, without init": "keygen fund register set-gateway seal export-env",
        "Manage stake and fees": "top-up claim unjail",
        "Use restaked stake": "back read-backing share-fees slash-backing",
        "Replace a key or a server": "rotate publish-key export-votes import-votes",
        "Leave the network": "deregister withdraw-stake release-slot",
    },
    "project": {
        "Find and follow projects": "list show pull leaderboard updates watch notify",
        "Create a project": "init check publish",
        "Run a competition or a class": "invite extend release-test-set grades",
        "Change a published project": "announce set-forum set-metadata gate sponsor",
        "Add or take back funds": "top-up close withdraw",
        "Use the champion": "predict export",
        "Finish an interrupted publication": "pay-relayers leave-test-set start-leaderboard",
    },
    "submission": {
        "Test and submit": "quote dry-run submit resume",
        "Follow your submissions": "list show watch notify write-up",
        "Finish a competition": "choose deliver refund",
        "Handle a missing or wrong verdict": "extend dispute",
        "Let another account pay or reveal": "sign-entry pay-entry sign-reveal send-reveal",
    },
}

OPTIONS: Final[Mapping[str, Sections]] = {
    "admin deploy": {
        "Chain and account": "--rpc-url --chain-id --key-file --password-file",
        "Files to write": "--out --network-out --force",
        "Contents of the network file": "--ipfs-api-url --upload-url --format --engine",
    },
    "network create": {
        "Any network": "--chain --image --other-server",
        "TLS and reverse proxy": "--certificate --certificate-key --behind-proxy --port",
        "Public chain": "--operator --public-rpc-url --rpc-url-file --preset --parameters --usdc",
        "Paying for the deployment": "--key-file --password-file --yes",
    },
    "operator init": {
        "Network and account": "--network --allow-private-network --key-file --password-file",
        "Stake and gas": "--stake --restake --gas",
        "Services": "--for --domain --kafka --image --namespace --set",
        "Checks and prompts": "--no-check --other-server --wait --yes",
    },
    "project grades": {
        "Students": "--names --count --key --accept --force",
        "Files to write": "--output --save-entries",
        "Scoring": "--late --test-set --folder",
        "Network and account": "--network --key-file --password-file",
    },
    "project init": {
        "A continuous project from your PyTorch model": (
            "--module --evaluator --packages --weights --part --goal --higher-is-better --best --reward --duration"
        ),
        "A language model": "--max-new-tokens --rank",
        "A Gymnasium environment as its test": "--env --vec-normalize --episodes --max-steps --sample-actions "
        "--differs-from-training",
        "A competition for your PyTorch model": (
            "--test --validation --loss --call --class-name --labels --ignore-index --ordered --unproven --hosted-at "
            "--force"
        ),
        "A competition or a class from your data": "--data --target --deadline --invited --entries --after",
        "Prize": "--prize --guaranteed --full-gain",
        "Hidden test set": "--holdout --group --time",
        "Reading the data": "--extra-target --classes --drop --keep --decimal --tokenizer --image-size",
        "Scoring": "--metric --positive-class --weight --python",
        "Baseline and allowed models": "--baseline --model --fixed-architecture --architecture",
        "Prediction files as entries": "--predictions --solution --id --extra-id --link",
        "Publication": "--licence --drop-box --accept",
    },
    "project invite": {
        "Students": "--names --count --key --accept --force",
        "Links": "--website --replace --output",
        "Network and account": "--network --key-file --password-file",
    },
    "submission submit": {
        "Checking the entry": "--fitted-on --part --accept --force",
        "A continuous project": "--min-reward",
        "Entering a competition": "--pay-to --join --free --notify --leave-with-relayer",
        "Records and leaderboards": "--name --note --hide-scores",
        "Waiting for the outcome": "--wait --max-extensions",
        "Network and account": "--network --key-file --password-file --tickets",
    },
}
