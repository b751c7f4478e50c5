"""Computes the Solidity immutables that the constructors write into the contracts' code.

Immutables make the code differ between two deployments of the same release. With their values, a deployment's expected
code can be computed offline.
"""

from collections.abc import Mapping
from typing import Final

from zarathustra.chain import abi
from zarathustra.chain.abi import WORD_LENGTH, CodeTemplate
from zarathustra.chain.deployments.addresses import compute_contract_address
from zarathustra.chain.deployments.deploy_parameters import DeploymentParameters
from zarathustra.core.digests import DOMAIN_NAME, DOMAIN_VERSION, domain_separator
from zarathustra.core.keccak import keccak
from zarathustra.core.types import ZERO_ADDRESS, Address

FIRST_NONCE: Final = 1  # a contract's own nonce starts at 1 (EIP-161)

Immutables = Mapping[str, bytes | int]
"""The values of one contract's immutables, by their names in its source."""


def list_immutables(
    chain_id: int, addresses: Mapping[str, Address], parameters: DeploymentParameters
) -> Mapping[str, Immutables]:
    """Return the immutables of each contract."""
    administration, governance = addresses[abi.ADMINISTRATION], addresses[abi.GOVERNANCE]
    center, market = addresses[abi.ATTESTATION_CENTER], addresses[abi.MODEL_SUBMISSION]
    holdout = addresses.get(abi.HOLDOUT, ZERO_ADDRESS)  # unused by the code of earlier releases
    desk: Immutables = {
        "_administration": administration,
        "_attestationCenter": center,
        "_treasury": parameters.treasury,
        "_holdout": holdout,
    }
    return {
        abi.TIMELOCK: {},
        abi.ADMINISTRATION: {"attestationCenter": center},
        abi.GOVERNANCE: {
            "administration": administration,
            "attestationCenter": center,
            "stakeToken": parameters.stake_token,
            "minStake": parameters.min_stake,
            "epochBlocks": parameters.epoch_blocks,
            "unbondingBlocks": parameters.unbonding_blocks,
            "activationDelay": parameters.activation_delay,
            **_list_eip712_immutables(chain_id, governance),
        },
        abi.AVS_LOGIC: {"attestationCenter": center, "modelSubmission": market},
        abi.ATTESTATION_CENTER: {
            "administration": administration,
            "governance": governance,
            "avsLogic": addresses[abi.AVS_LOGIC],
            "modelSubmission": market,
            "resolver": parameters.resolver,
            "treasury": parameters.treasury,
            **_list_eip712_immutables(chain_id, center),
        },
        abi.HOLDOUT: {
            "market": market,
            "administration": administration,
            "treasury": parameters.treasury,
            "_desk": addresses.get(abi.HOLDOUT_DESK) or compute_contract_address(holdout, FIRST_NONCE),
            "_releaseDelay": parameters.release_delay_s,
            "_claimTime": parameters.claim_time_s,
            "_turnTime": parameters.turn_time_s,
            "_cancelTime": parameters.cancel_time_s,
            "_releaseTime": parameters.release_time_s,
            "_idleTime": parameters.idle_time_s,
            "_backstopTime": parameters.backstop_time_s,
            "_attemptBlocks": parameters.competition_attempt_blocks,
            "_maxAttempts": parameters.competition_attempts,
        },
        abi.HOLDOUT_DESK: {},
        abi.MODEL_SUBMISSION: {
            "administration": administration,
            "avsLogic": addresses[abi.AVS_LOGIC],
            "attestationCenter": center,
            "treasury": parameters.treasury,
            "holdout": holdout,
            "_desk": addresses.get(abi.PROJECT_DESK) or compute_contract_address(market, FIRST_NONCE),
            "_offerDesk": addresses.get(abi.OFFER_DESK, ZERO_ADDRESS),
        },
        abi.PROJECT_DESK: desk,
        abi.OFFER_DESK: desk,
    }


def fill_template(template: CodeTemplate, values: Immutables) -> bytes:
    """Return a contract's runtime code: the compiled template with the values of its immutables filled in."""
    code = bytearray(template.code)
    for name, places in template.immutables.items():
        value = values[name]
        word = value.to_bytes(WORD_LENGTH) if isinstance(value, int) else value.rjust(WORD_LENGTH, b"\0")
        for place in places:
            code[place : place + WORD_LENGTH] = word
    return bytes(code)


def _list_eip712_immutables(chain_id: int, contract: Address) -> Immutables:
    """Return the immutables in which OpenZeppelin's EIP712 caches a contract's signing domain."""
    return {
        "_cachedDomainSeparator": domain_separator(chain_id, contract),
        "_cachedChainId": chain_id,
        "_cachedThis": contract,
        "_hashedName": keccak(DOMAIN_NAME.encode()),
        "_hashedVersion": keccak(DOMAIN_VERSION.encode()),
        "_name": _to_short_string(DOMAIN_NAME),
        "_version": _to_short_string(DOMAIN_VERSION),
    }


def _to_short_string(text: str) -> bytes:
    """Encode a string as an OpenZeppelin ShortString: 31 padded bytes, followed by the length."""
    return text.encode().ljust(WORD_LENGTH - 1, b"\0") + bytes([len(text)])
