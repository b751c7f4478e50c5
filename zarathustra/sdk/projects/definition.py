"""`Artefacts` and `Terms`: the files and the rules that are needed to publish a project."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final, Self, get_args

from zarathustra.chain.block_time import EthereumBlocks
from zarathustra.core.formatting.amounts import ETH, Token
from zarathustra.core.project import DEFAULT_ATTEMPTS, RewardRule
from zarathustra.core.types import ZERO_ADDRESS, Address, Bps, Micro, Ppm, Wei
from zarathustra.formats.spec import ProjectSpec, SpecFile

DEFAULT_PERIOD: Final = EthereumBlocks(100_000)  # about two weeks on any chain


class _SpecCache:
    """A slot for a cached spec, so that `vars`, `copy` and `pickle` see only the fields of `Artefacts`."""

    __slots__ = ("_spec",)
    _spec: ProjectSpec

    def __getstate__(self) -> dict[str, Any]:
        return vars(self)


@dataclass(frozen=True)
class Artefacts(_SpecCache):
    """The files that a project owner publishes, as bytes. `parameters` is the initial model.

    `data` is empty if the evaluator uses no data set, and `base` if the architecture has no frozen base model.
    `preprocessing` turns raw rows into the model's inputs; it is empty unless the project was built from data. A hidden
    test set is never part of the artefacts, so publishing them cannot leak it. `leaderboard` has the inputs of the
    public leaderboard's rows, without their labels.
    """

    architecture: bytes
    parameters: bytes
    evaluator: bytes
    metadata: bytes
    data: bytes = b""
    base: bytes = b""
    preprocessing: bytes = b""
    leaderboard: bytes = b""
    attachments: Mapping[str, bytes] = field(default_factory=dict, hash=False)  # named by the preprocessing or metadata

    @classmethod
    def from_spec(cls, spec: ProjectSpec, parameters: bytes, **others: Any) -> Self:
        """Add a model and other large files to a spec. A file that it lacks is empty here, and stays unknown to it."""
        fields: dict[str, Any] = {"metadata": b"", **spec.files, **others}
        artefacts = cls(parameters=parameters, **fields)
        object.__setattr__(artefacts, "_spec", spec)
        return artefacts

    @property
    def spec(self) -> ProjectSpec:
        """The project's kind and its parsed files."""
        if not hasattr(self, "_spec"):
            object.__setattr__(self, "_spec", ProjectSpec(**{name: getattr(self, name) for name in get_args(SpecFile)}))
        return self._spec

    def list_files(self) -> list[bytes]:
        """List the files, each after the file that names it, which is how gateways learn of them."""
        on_chain = self.architecture, self.parameters, self.evaluator, self.metadata
        named = self.base, self.data, self.preprocessing, self.leaderboard
        return [file for file in (*on_chain, *named, *self.attachments.values()) if file]


class GuessedToken(Token):
    """An ERC-20 token whose symbol is taken from `terms.toml`, and whose decimals only the chain can tell.

    Its amounts can be shown and compared with each other, but must never be paid.
    """


@dataclass(frozen=True)
class Terms:
    """A project's rewards, fees and evaluation rules, as in `terms.toml`.

    Scores are in millionths, and periods in blocks. Amounts are in the smallest unit of `token`, whose default, the
    zero address, means ETH.
    """

    pool: Wei
    budget: Wei
    max_reward: Wei
    bond: Wei
    fee: Wei
    min_gain: Micro = Micro(1_000)
    worse_tolerance: Micro = Micro(1_000)
    tolerance: Micro = Micro(2)
    rounds: int = 32
    alpha_ppm: Ppm = Ppm(10_000)
    quorum_bps: Bps = Bps(6_600)
    seed_delay: int = 4
    max_attempts: int = DEFAULT_ATTEMPTS
    attempt_blocks: int = 30
    reveal_blocks: int = 50
    dispute_blocks: int = 7_200
    open_blocks: int = DEFAULT_PERIOD
    reward_rule: RewardRule = RewardRule.FIXED
    reward_rate: Wei = Wei(0)
    owner_pays_misses: bool = False
    token: Address = ZERO_ADDRESS
    gate: Address = ZERO_ADDRESS  # the contract that supplies the test data; zero if there is none
    gate_blocks: int = DEFAULT_PERIOD
    deadline: int = 0  # for registering models, in Unix seconds; zero unless the test set is hidden
    guaranteed: Wei = Wei(0)  # the part of `max_reward` that a competition's winner gets for any gain
    read_in: Token | None = field(default=None, compare=False, repr=False)  # the token that `terms.toml` was read in
    invited_entries: int = 0  # how many entries count for each invited account; zero if anybody can enter
    allow_uncapped: bool = field(default=False, compare=False)  # whether the owner may drop the cap on an older market
    has_default_pool: bool = field(default=False, compare=False, repr=False)  # whether `terms.toml` leaves `pool` out

    @property
    def is_class(self) -> bool:
        """Whether this is a competition by invitation without a prize."""
        return self.invited_entries > 0 and self.max_reward == 0

    @property
    def currency(self) -> Token:
        """The token in which to show these amounts."""
        if self.read_in is not None and self.read_in.address == self.token:
            return self.read_in
        return ETH if self.token == ZERO_ADDRESS else Token(self.token)

    @property
    def are_amounts_known(self) -> bool:
        """Whether the amounts are exact. Those such as "5000 USDC" are not until the token is read from the chain."""
        return not isinstance(self.currency, GuessedToken)
