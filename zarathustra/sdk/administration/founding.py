"""Chooses the parameters and the public network file of a new network, and checks them before any gas is spent."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from zarathustra.chain import abi
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy import fetch_progress
from zarathustra.chain.deployments.deploy_parameters import (
    ACCOUNTS,
    DeploymentParameters,
    TimelockParameters,
    TokenParameters,
    parse_parameters,
)
from zarathustra.chain.deployments.deployment import DeploymentRecord
from zarathustra.chain.nodes.rpc import HttpRpc, Rpc, validate_chain_id
from zarathustra.chain.public_chains import MAINNET, USDC, PublicChain
from zarathustra.chain.restaking.deploy import AdapterParameters, fetch_adapter_gas
from zarathustra.chain.sending.gas_schedule import fetch_gas_schedule
from zarathustra.chain.sending.pool import AccountView
from zarathustra.chain.sending.transactions import add_gas_margin
from zarathustra.chain.token_reader import TokenReader
from zarathustra.core.errors import Invalid
from zarathustra.core.formatting.amounts import format_ether
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ZERO_ADDRESS, Address, Wei
from zarathustra.formats.versions import KNOWN_FORMATS
from zarathustra.runtime.network_file import may_hold_secret
from zarathustra.sdk.network.config import PROCESSOR_ENGINES, NetworkFile
from zarathustra.sdk.network.published import RELAYER_PATH, parse_secure_url

MILLIETHER: Final = 10**15
USDC_DECIMALS: Final = 6
TEST_TIMELOCK_S: Final = 300
TEST_PRESET: Final = {
    "admin_delay_s": TEST_TIMELOCK_S,
    "min_stake": 10**16,
    "dispute_bond": 10**15,
    "epoch_blocks": 25,
    "activation_delay": 25,
    "min_dispute_blocks": 25,
    "cancel_time_s": 300,
    "release_delay_s": 1_200,  # still longer than finality takes
    "claim_time_s": 7_200,  # twice the least scoring time that a relayer can be given
    "turn_time_s": 3_600,
}


@dataclass(frozen=True, kw_only=True)
class Funding:
    """The amounts of a preset that are not parameters of the contracts."""

    usdc_per_eth: int  # the ratio of the minimum fees, which gas quotes take as the exchange rate
    relayer_eth: str  # for gas and bonds
    eth_bonds: str
    usdc_bonds: int
    relayer_settings: Mapping[str, str]


PRODUCTION_FUNDING: Final = Funding(
    usdc_per_eth=3_000, relayer_eth="2", eth_bonds="1", usdc_bonds=2_000, relayer_settings={}
)
# A relayer keeps enough ETH to finish each competition at its highest gas price, so a small balance needs a low one.
TEST_FUNDING: Final = Funding(
    usdc_per_eth=100,
    relayer_eth="0.1",
    eth_bonds="0.04",
    usdc_bonds=5,
    relayer_settings={"MAX_GAS_PRICE": "10 gwei", "DAILY_GAS_BUDGET": "0.05 ETH", "SERVICE_FEE": "0.001 ETH"},
)


@dataclass(frozen=True, kw_only=True)
class Founding:
    """A founder's choices for a new network. Raises Invalid(BAD_SETTING) if they are unsafe."""

    domain: str
    chain: PublicChain
    founder: Address
    operators: tuple[Address, ...]  # the accounts that will own their stakes
    public_rpc_urls: tuple[str, ...]
    usdc: Address | None
    has_test_preset: bool = False

    def __post_init__(self) -> None:
        if self.has_test_preset and self.chain == MAINNET:
            raise Invalid(Reason.BAD_SETTING, "the test preset's delays are too short to protect money on mainnet")
        if self.chain == MAINNET and self.usdc != MAINNET.usdc:
            raise Invalid(Reason.BAD_SETTING, "on mainnet, only Circle's token can be called USDC: leave out --usdc")
        for url in self.public_rpc_urls:
            parse_secure_url(url, "--public-rpc-url")
            if may_hold_secret(url):
                advice = "pass a keyless endpoint there, and your own with --rpc-url-file"
                raise Invalid(Reason.BAD_SETTING, f"--public-rpc-url is published, but seems to hold a key: {advice}")

    @property
    def url(self) -> str:
        return f"https://{self.domain}"

    @property
    def funding(self) -> Funding:
        return TEST_FUNDING if self.has_test_preset else PRODUCTION_FUNDING

    def build_relayer_settings(self, parameters: DeploymentParameters) -> dict[str, str]:
        """Return the settings that fit the website's relayer to its funds, and its bookings to the claim period."""
        usdc = f",{format_address(self.usdc)}={self.funding.usdc_bonds}" if self.usdc else ""
        return {
            "MAX_BONDS": f"ETH={self.funding.eth_bonds}{usdc}",
            "SCORING_HOURS": compute_scoring_hours(parameters),
            **self.funding.relayer_settings,
        }

    def build_parameters(self, overrides: Mapping[str, Any]) -> DeploymentParameters:
        """Combine the preset with the content of a parameters file. The founder gets every role that it does not name.

        Raises Invalid(BAD_SETTING) for a wrong parameter, or if the operators are too few to evaluate a task.
        """
        if self.operators and overrides.get("founders"):
            raise Invalid(Reason.BAD_SETTING, "name the founding operators with --operator or in the file, not both")
        document = {**self._build_defaults(has_timelock="admin" not in overrides), **overrides}
        if self.operators:
            document["founders"] = [*map(format_address, self.operators)]
        try:
            parameters = parse_parameters(document)
        except ValueError as error:
            raise Invalid(Reason.BAD_SETTING, f"cannot use the network's parameters: {error}") from error
        if len(parameters.founders) < parameters.min_operators:
            count = f"a task needs {parameters.min_operators} operators, and you named {len(parameters.founders)}"
            raise Invalid(Reason.BAD_SETTING, f"{count}: pass each one's account with --operator")
        if self.usdc is None or self.usdc in (token.address for token in parameters.tokens):
            return parameters
        if parameters.coin_prize_cap:
            advice = f"add {format_address(self.usdc)} to `tokens`, with its prize_cap"
            raise Invalid(Reason.BAD_SETTING, f"prizes are capped in ETH but not in USDC: {advice}")
        min_fee = Wei(max(1, parameters.coin_min_fee * self.funding.usdc_per_eth * 10**USDC_DECIMALS // 10**18))
        return replace(parameters, tokens=(*parameters.tokens, TokenParameters(self.usdc, min_fee)))

    def build_network_file(self, record: DeploymentRecord) -> NetworkFile:
        """Build the file that the website publishes. It lists every format, and the engines that need no PyTorch."""
        return NetworkFile(
            rpc_urls=self.public_rpc_urls,
            ipfs_api_url="",
            record=record,
            engines=PROCESSOR_ENGINES,
            formats=KNOWN_FORMATS,
            tokens={USDC: self.usdc} if self.usdc else {},
            relayers=(self.url + RELAYER_PATH,),
        )

    def _build_defaults(self, *, has_timelock: bool) -> dict[str, Any]:
        founder = format_address(self.founder)
        delay = TEST_TIMELOCK_S if self.has_test_preset else TimelockParameters.delay_s
        timelock = {"delay_s": delay, "proposers": [founder], "executors": [format_address(ZERO_ADDRESS)]}
        return {
            **dict.fromkeys(ACCOUNTS, founder),
            **({"timelock": timelock} if has_timelock else {}),
            **(TEST_PRESET if self.has_test_preset else {}),
        }


def compute_scoring_hours(parameters: DeploymentParameters) -> str:
    """Return the relayer's SCORING_HOURS, which is half of the claim period."""
    return f"{max(1, parameters.claim_time_s / 3_600 / 2):g}"


async def check_founding(
    founding: Founding,
    rpc_urls: Sequence[str],
    *,
    parameters: DeploymentParameters | None = None,
    eigenlayer: AdapterParameters | None = None,
) -> Wei:
    """Check every RPC endpoint, USDC and the founder's balance, and return the most that the deployment should cost.

    Contracts that an earlier run has deployed are not counted. `parameters` default to those of the preset.

    Raises Invalid(BAD_SETTING | LOW_BALANCE), or Retry if an endpoint does not respond.
    """
    chain = founding.chain
    for url in dict.fromkeys((*founding.public_rpc_urls, *rpc_urls)):
        async with HttpRpc([url]) as rpc:
            await validate_chain_id(rpc, chain.chain_id)
    async with HttpRpc(rpc_urls, chain_id=chain.chain_id) as rpc:
        if founding.usdc and (await TokenReader(rpc, {USDC: founding.usdc}).find(USDC)).decimals != USDC_DECIMALS:
            address = format_address(founding.usdc)
            raise Invalid(Reason.BAD_SETTING, f"{address} is not a token with USDC's six decimals on {chain.name}")
        account = AccountView(rpc, founding.founder)
        gas = await _fetch_remaining_gas(rpc, founding, parameters or founding.build_parameters({}), eigenlayer)
        cost = _round_up((await account.fetch_fees()).max_fee * gas)
        if (short := cost - await account.fetch_balance()) > 0:
            reserve = cost // 4  # the base fee can rise by an eighth in each block, such as the transfer's own
            transfer = f"{format_ether(_round_up(short + reserve))} to {format_address(founding.founder)}"
            advice = f"send {transfer} on {chain.name}, which allows for a rising gas price"
            raise Invalid(Reason.LOW_BALANCE, f"the deployment can cost {format_ether(cost)}: {advice}")
    return cost


async def _fetch_remaining_gas(
    rpc: Rpc, founding: Founding, parameters: DeploymentParameters, eigenlayer: AdapterParameters | None
) -> int:
    progress = await fetch_progress(rpc, founding.founder, parameters, chain_id=founding.chain.chain_id, may_reuse=True)
    uses = [step.gas for step in progress.remaining]
    if eigenlayer is not None:
        uses += await fetch_adapter_gas(rpc, founding.founder, progress.addresses[abi.GOVERNANCE], eigenlayer)
    limits = list(map((await fetch_gas_schedule(rpc)).compute_gas, uses))
    # A node accepts a transaction only if the balance also covers the unused part of its limit.
    return sum(limits) + max((add_gas_margin(one) - one for one in limits), default=0)


def _round_up(amount: int) -> Wei:
    return Wei(-(-amount // MILLIETHER) * MILLIETHER)
