"""Reads and writes deployment files: those in `contracts/deployments`, inside network files, and DEPLOYMENT_FILE.

    {
      "format": "deployment/6",
      "chain_id": 31337,
      "deployer": "0x…",
      "deployed_at": 12,                                  the block of the first contract
      "contracts": {"AvsGovernance": {"address": "0x…", "code_hash": "0x…"}, …},
      "roles": {"GUARDIAN": ["0x…"], …},                  as granted at deployment
      "timelock_delay_s": 172800,                         null if an account is the admin, as on test networks
      "resolver": "0x…",
      "treasury": "0x…",
      "parameters": {"min_stake": "1000000000000000000", …}
    }

A deployment with several markets has one more key:

      "markets": [{"number": 1, "deployed_at": 90, "contracts": {"AvsLogic": {…}, "Holdout": {…}, …}}]

Files are written as "deployment/6", whatever the release of their contracts, and the earlier formats are still read.
"deployment/1" has one market and "deployment/2" several; neither has a Holdout or its parameters. "deployment/3" has a
Holdout of release 0.3.0. "deployment/4" also lists ProjectDesk, and the parameters of guarantees. "deployment/5" also
lists HoldoutDesk, and "deployment/6" OfferDesk.

"contracts" may list Gateways and OperatorKeys in any format, because they can be added to any deployment.

A missing key is an error. The module `wiring` verifies a deployment against the chain.
"""

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path
from typing import Any, Final

from zarathustra.chain import abi
from zarathustra.chain.abi import Contract
from zarathustra.chain.deployments.addresses import format_address
from zarathustra.chain.deployments.deploy_parameters import (
    GUARANTEE_FIELDS,
    HOLDOUT_FIELDS,
    PLAIN_FIELDS,
    DeploymentParameters,
    TimelockParameters,
    dump_plain_parameters,
    parse_account,
    parse_addresses,
    parse_count,
    parse_plain_parameters,
)
from zarathustra.chain.deployments.releases import DESKS, MARKET_CONTRACTS, Release, compute_add_on_hashes, find_release
from zarathustra.chain.deployments.roles import Role, RoleHolders
from zarathustra.chain.nodes.quantities import format_data
from zarathustra.chain.port import Deployment, LaterMarket
from zarathustra.core.config_files import decode_text, parse_json
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import Address, BlockNumber
from zarathustra.core.unknown_keys import NEARLY_THE_SAME, find_intended_key

FORMAT: Final = "deployment/6"
ONE_MARKET_FORMAT: Final = "deployment/1"
MARKETS_FORMAT: Final = "deployment/2"
# The parameters that each format lacks. They get their defaults, which the contracts of that time do not use.
MISSING_PARAMETERS: Final[Mapping[str, Sequence[str]]] = {
    ONE_MARKET_FORMAT: HOLDOUT_FIELDS + GUARANTEE_FIELDS,
    MARKETS_FORMAT: HOLDOUT_FIELDS + GUARANTEE_FIELDS,
    "deployment/3": GUARANTEE_FIELDS,
    "deployment/4": (),
    "deployment/5": (),
    FORMAT: (),
}
FORMATS: Final = tuple(MISSING_PARAMETERS)
MAX_FILE_LENGTH: Final = 256 * 1024  # an untrusted network file could point to an endless file
_CODE_HASH: Final = re.compile(r"0x[0-9a-f]{64}")
OPTIONAL_CONTRACTS: Final = (abi.TIMELOCK, abi.HOLDOUT, *DESKS, abi.GATEWAYS, abi.OPERATOR_KEYS)
MAX_MARKET: Final = 255

FIELDS: Final = (
    "format",
    "chain_id",
    "deployer",
    "deployed_at",
    "contracts",
    "roles",
    "timelock_delay_s",
    "resolver",
    "treasury",
    "parameters",
)


@dataclass(frozen=True)
class DeployedContract:
    """A deployed contract's address, and the keccak hash of its runtime code."""

    address: Address
    code_hash: bytes


@dataclass(frozen=True)
class MarketRecord:
    """An additional market that shares the deployment's operators. `contracts` has its MARKET_CONTRACTS by name."""

    number: int
    deployed_at: BlockNumber
    contracts: Mapping[str, DeployedContract]

    def __post_init__(self) -> None:
        if not 0 < self.number <= MAX_MARKET:
            raise ValueError(f"a later market has a number from 1 to {MAX_MARKET}; it is {self.number}")

    @property
    def addresses(self) -> dict[str, Address]:
        """The addresses of the market's contracts, by name."""
        return {name: contract.address for name, contract in self.contracts.items()}


@dataclass(frozen=True)
class DeploymentRecord:
    """The contents of a deployment file. `contracts` has those of the first market's release that were deployed."""

    chain_id: int
    deployer: Address
    deployed_at: BlockNumber
    contracts: Mapping[str, DeployedContract]
    parameters: DeploymentParameters
    markets: tuple[MarketRecord, ...] = ()  # the additional markets, sorted by number
    gateways: DeployedContract | None = None  # not in `contracts`, because it is no part of a release
    operator_keys: DeployedContract | None = None  # likewise

    @property
    def addresses(self) -> dict[str, Address]:
        """The contracts' addresses by name, without those of additional markets."""
        return {name: contract.address for name, contract in self.contracts.items()}

    @property
    def listed_contracts(self) -> dict[str, DeployedContract]:
        """`contracts`, and Gateways and OperatorKeys if the deployment has them."""
        added = {abi.GATEWAYS: self.gateways, abi.OPERATOR_KEYS: self.operator_keys}
        return {**self.contracts, **{name: contract for name, contract in added.items() if contract}}

    @property
    def roles(self) -> RoleHolders:
        """The role holders at deployment. `roles.fetch_role_holders` reads the current ones."""
        granted = list_roles(self.parameters, self.addresses)
        return {**granted, Role.RESOLVER: (self.parameters.resolver,)} if self.release.has_resolver_role else granted

    @property
    def deployment(self) -> Deployment:
        """The addresses and release, as services and clients use them. Raises Invalid(WRONG_DEPLOYMENT)."""
        addresses = self.addresses
        governance = {"governance": addresses[abi.GOVERNANCE]}
        if self.gateways and self.gateways.code_hash not in compute_add_on_hashes(abi.GATEWAYS, governance):
            raise Invalid(Reason.WRONG_DEPLOYMENT, "Gateways has unknown code, or belongs to another deployment")
        if self.operator_keys and self.operator_keys.code_hash not in compute_add_on_hashes(abi.OPERATOR_KEYS, {}):
            raise Invalid(Reason.WRONG_DEPLOYMENT, "OperatorKeys has unknown code")
        return Deployment(
            chain_id=self.chain_id,
            administration=addresses[abi.ADMINISTRATION],
            governance=addresses[abi.GOVERNANCE],
            attestation_center=addresses[abi.ATTESTATION_CENTER],
            avs_logic=addresses[abi.AVS_LOGIC],
            model_submission=addresses[abi.MODEL_SUBMISSION],
            deployed_at=self.deployed_at,
            release=self.release,
            later_markets=tuple(
                LaterMarket(
                    number=market.number,
                    model_submission=market.addresses[abi.MODEL_SUBMISSION],
                    deployed_at=market.deployed_at,
                    release=self.find_release_of(market),
                    holdout=market.addresses.get(abi.HOLDOUT),
                )
                for market in self.markets
            ),
            holdout=addresses.get(abi.HOLDOUT),
            gateways=None if self.gateways is None else self.gateways.address,
            operator_keys=None if self.operator_keys is None else self.operator_keys.address,
        )

    def find_release_of(self, market: MarketRecord) -> Release:
        """Identify the contract release of an additional market. Raises Invalid(WRONG_DEPLOYMENT)."""
        code_hashes = {name: contract.code_hash for name, contract in market.contracts.items()}
        return find_release(self.chain_id, self.addresses | market.addresses, code_hashes, self.parameters)

    def get_contract(self, name: str) -> Contract:
        """Return a contract by its name, with the ABI of its release. Raises Invalid(WRONG_DEPLOYMENT)."""
        return Contract(self.release.load_abi(name), self.addresses[name])

    @cached_property
    def release(self) -> Release:
        """The contracts' release, identified from their code hashes. Raises Invalid(WRONG_DEPLOYMENT)."""
        code_hashes = {name: contract.code_hash for name, contract in self.contracts.items()}
        return find_release(self.chain_id, self.addresses, code_hashes, self.parameters)


def list_roles(parameters: DeploymentParameters, addresses: Mapping[str, Address]) -> RoleHolders:
    """Return the role holders that the constructors set, except the resolver, which has its own field in the file."""
    timelock = parameters.admin
    if not isinstance(timelock, TimelockParameters):
        return _list_administration_roles(timelock, parameters.guardian)
    address = addresses[abi.TIMELOCK]
    return {
        **_list_administration_roles(address, parameters.guardian),
        Role.TIMELOCK_ADMIN: (address,),
        Role.PROPOSER: timelock.proposers,
        Role.CANCELLER: timelock.proposers,
        Role.EXECUTOR: timelock.executors,
    }


def _list_administration_roles(admin: Address, guardian: Address) -> RoleHolders:
    return {
        Role.DEFAULT_ADMIN: (admin,),
        Role.ADMISSION: (admin,),
        Role.PARAMETERS: (admin,),
        Role.GUARDIAN: (guardian,),
    }


# ---- writing


def dump_record(record: DeploymentRecord) -> str:
    """Format the deployment as a JSON document."""
    return json.dumps(to_document(record), indent=2) + "\n"


def to_document(record: DeploymentRecord) -> dict[str, Any]:
    """Convert a deployment to the JSON values of its file."""
    admin, roles = record.parameters.admin, list_roles(record.parameters, record.addresses)
    markets = [
        {"number": market.number, "deployed_at": market.deployed_at, "contracts": _dump_contracts(market.contracts)}
        for market in record.markets
    ]
    return {
        "format": FORMAT,
        "chain_id": record.chain_id,
        "deployer": format_address(record.deployer),
        "deployed_at": record.deployed_at,
        "contracts": _dump_contracts(record.listed_contracts),
        "roles": {role.name: [format_address(holder) for holder in holders] for role, holders in roles.items()},
        "timelock_delay_s": admin.delay_s if isinstance(admin, TimelockParameters) else None,
        "resolver": format_address(record.parameters.resolver),
        "treasury": format_address(record.parameters.treasury),
        "parameters": dump_plain_parameters(record.parameters),
        **({"markets": markets} if markets else {}),
    }


def _dump_contracts(contracts: Mapping[str, DeployedContract]) -> dict[str, Any]:
    return {
        name: {"address": format_address(contract.address), "code_hash": format_data(contract.code_hash)}
        for name, contract in sorted(contracts.items())
    }


# ---- reading


def load_deployment(path: Path) -> Deployment:
    """Load a deployment file's addresses and release. Raises Invalid(BAD_SETTING | WRONG_DEPLOYMENT)."""
    return load_record(path).deployment


def load_record(path: Path) -> DeploymentRecord:
    """Load a whole deployment file. Raises Invalid(BAD_SETTING)."""
    try:
        with path.open("rb") as file:
            return parse_record(decode_text(file.read(MAX_FILE_LENGTH)))
    except (OSError, ValueError) as error:
        raise Invalid(Reason.BAD_SETTING, "read deployment file", path=path, cause=error) from error


def parse_record(text: str) -> DeploymentRecord:
    """Parse the text of a deployment file. Raises ValueError."""
    return parse_document(parse_json(text))


def parse_document(document: Any) -> DeploymentRecord:
    """Parse a deployment from decoded JSON. Raises ValueError that names the invalid field."""
    fields = document if isinstance(document, dict) else {}  # `validate_names` refuses anything else
    found = fields.get("format", FORMAT)
    if found not in FORMATS:
        raise ValueError(f"format is {found!r}; this version reads {', '.join(FORMATS)}")
    has_markets = found == MARKETS_FORMAT or (found != ONE_MARKET_FORMAT and "markets" in fields)
    validate_names("deployment", document, (*FIELDS, "markets") if has_markets else FIELDS, optional=("markets",))
    contracts = _parse_contracts_by_name(
        document["contracts"], (*abi.CONTRACTS, *DESKS, abi.GATEWAYS, abi.OPERATOR_KEYS)
    )
    gateways, operator_keys = contracts.pop(abi.GATEWAYS, None), contracts.pop(abi.OPERATOR_KEYS, None)
    record = DeploymentRecord(
        chain_id=parse_count("chain_id", document["chain_id"]),
        deployer=parse_account("deployer", document["deployer"]),
        deployed_at=BlockNumber(parse_count("deployed_at", document["deployed_at"])),
        contracts=contracts,
        parameters=_parse_parameters(document, has_timelock=abi.TIMELOCK in contracts),
        markets=_parse_markets(document["markets"]) if has_markets else (),
        gateways=gateways,
        operator_keys=operator_keys,
    )
    if _parse_roles(document["roles"]) != list_roles(record.parameters, record.addresses):
        raise ValueError(
            "roles are not those that the constructors grant: the admin must also hold ADMISSION and PARAMETERS"
        )
    return record


def validate_names(what: str, document: Any, names: Sequence[str], *, optional: Sequence[str] = ()) -> None:
    """Raise ValueError unless `document` is a JSON object with all of `names`, and no misspelled `optional` key.

    Other keys are ignored, because a later release may have added them.
    """
    if not isinstance(document, dict):
        raise ValueError(f"{what} is not an object")
    absent = {*optional} - document.keys()
    for name in document:
        if meant := find_intended_key(name, absent, alike=NEARLY_THE_SAME):
            raise ValueError(f"{what} has the unknown name {name!r}: write {meant!r}")
    if missing := [name for name in names if name not in document]:
        raise ValueError(f"{what} lacks {', '.join(missing)}")


def _parse_markets(document: Any) -> tuple[MarketRecord, ...]:
    """Parse the additional markets, which must be sorted by number."""
    if not isinstance(document, list) or not document:
        raise ValueError("markets is not a list of markets")
    markets = tuple(map(_parse_market, document))
    numbers = [market.number for market in markets]
    if numbers != sorted(set(numbers)):
        raise ValueError("markets are not in the order of their numbers")
    return markets


def _parse_market(document: Any) -> MarketRecord:
    validate_names("a market", document, ("number", "deployed_at", "contracts"))
    return MarketRecord(
        number=parse_count("number", document["number"]),
        deployed_at=BlockNumber(parse_count("deployed_at", document["deployed_at"])),
        contracts=_parse_contracts_by_name(document["contracts"], MARKET_CONTRACTS),
    )


def _parse_contracts_by_name(document: Any, names: Sequence[str]) -> dict[str, DeployedContract]:
    validate_names("contracts", document, [name for name in names if name not in OPTIONAL_CONTRACTS])
    contracts = {name: _parse_contract(name, document[name]) for name in names if name in document}
    if len({contract.address for contract in contracts.values()}) != len(contracts):
        raise ValueError("two contracts have the same address")
    return contracts


def _parse_contract(name: str, document: Any) -> DeployedContract:
    validate_names(name, document, ("address", "code_hash"))
    text = document["code_hash"]
    if not isinstance(text, str) or _CODE_HASH.fullmatch(text) is None:
        raise ValueError(f"{name}: code_hash is not 0x and 64 lower-case hex digits")
    return DeployedContract(parse_account(name, document["address"]), bytes.fromhex(text[2:]))


def _parse_roles(document: Any) -> RoleHolders:
    """Parse the known roles and their holders. The caller checks that they are complete."""
    if not isinstance(document, dict):
        raise ValueError("roles is not an object")
    return {
        Role[name]: parse_addresses(name, holders, is_zero_allowed=Role[name] is Role.EXECUTOR)
        for name, holders in document.items()
        if name in Role.__members__
    }


def _parse_parameters(document: Mapping[str, Any], *, has_timelock: bool) -> DeploymentParameters:
    roles = _parse_roles(document["roles"])
    names = [name for name in PLAIN_FIELDS if name not in MISSING_PARAMETERS[document["format"]]]
    validate_names("parameters", document["parameters"], names)
    return DeploymentParameters(
        admin=_parse_admin(roles, document["timelock_delay_s"], has_timelock=has_timelock),
        guardian=_get_sole_holder(roles, Role.GUARDIAN),
        resolver=parse_account("resolver", document["resolver"]),
        treasury=parse_account("treasury", document["treasury"]),
        **parse_plain_parameters({name: document["parameters"][name] for name in names}),
    )


def _parse_admin(roles: RoleHolders, delay_s: Any, *, has_timelock: bool) -> Address | TimelockParameters:
    if has_timelock != (delay_s is not None):
        raise ValueError("timelock_delay_s must be a number if contracts has a Timelock, and null otherwise")
    if not has_timelock:
        return _get_sole_holder(roles, Role.DEFAULT_ADMIN)
    return TimelockParameters(
        proposers=roles.get(Role.PROPOSER, ()),
        executors=roles.get(Role.EXECUTOR, ()),
        delay_s=parse_count("timelock_delay_s", delay_s),
    )


def _get_sole_holder(roles: RoleHolders, role: Role) -> Address:
    holders = roles.get(role, ())
    if len(holders) != 1:
        raise ValueError(f"roles: {role.name} needs one holder")
    return holders[0]
