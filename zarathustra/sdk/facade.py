"""The SDK for scripts and notebooks: `Zarathustra.from_profile()`, without async.

    import zarathustra

    project = zarathustra.Zarathustra.from_profile().project(7)
    files = project.pull()
    print(project.dry_run(model))
    submission = project.submit(model, wait=True)
    print(submission.status, submission.timeline)

In a competition on a hidden test set, `submit` only registers the model; call `project.resume()` after the release.

In an open-architecture project, a model is a LightGBM, XGBoost, CatBoost or scikit-learn model, a `torch.nn.Module`, or
the path of an ONNX file or another model's file. With a fixed architecture it is a module, its tensors by name, or the
path of a checkpoint. Every call raises `ZarathustraError` with a reason. A call that is interrupted stops; what it sent
may still be mined.
"""

import asyncio
from collections.abc import Callable, Coroutine, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from getpass import getpass
from math import inf
from operator import index
from os import PathLike
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

import structlog

from zarathustra.core.competition import Competition
from zarathustra.core.errors import Invalid
from zarathustra.core.facts.timeline import Step
from zarathustra.core.limits import MAX_DATA_BYTES
from zarathustra.core.outcomes import Outcome
from zarathustra.core.project import MAX_PROJECT
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId, SubmissionIndex
from zarathustra.sdk.client import Client, Reader, open_client, open_reader
from zarathustra.sdk.contributing.competing import Entrant, Position, register
from zarathustra.sdk.contributing.converting import convert_model
from zarathustra.sdk.contributing.entering import enter
from zarathustra.sdk.contributing.extending import Extender
from zarathustra.sdk.contributing.tickets import TicketFolder
from zarathustra.sdk.files import read_file
from zarathustra.sdk.models import Model, Module, encode_model
from zarathustra.sdk.network import Network, load_network
from zarathustra.sdk.owning.competition import release_test_set
from zarathustra.sdk.profiles import Profile, find_folder, load_profile, read_password
from zarathustra.sdk.project.download import fetch_files
from zarathustra.sdk.reading.competitions import is_in_competition
from zarathustra.sdk.reading.submissions import Progress, fetch_progress
from zarathustra.sdk.trying.trials import Trial, try_model
from zarathustra.signing.keys import EcdsaSecretKey
from zarathustra.signing.keystore import load_ecdsa_keystore
from zarathustra.telemetry.log import configure_logging

if TYPE_CHECKING:
    from zarathustra.chain.sending.transactions import Signer
    from zarathustra.sdk.inference.predictor import Predictor
    from zarathustra.sdk.web3 import Web3Door

__all__ = ["Model", "Module", "ProjectHandle", "SubmissionHandle", "Zarathustra", "encode_model"]

T = TypeVar("T")


class Zarathustra:
    """One network and one account. Calls may come from any thread, also from a notebook's."""

    def __init__(
        self,
        network: Network,
        profile: Profile,
        tickets: TicketFolder,
        ask: Callable[[str], str],
        door: "Web3Door | None" = None,
    ) -> None:
        """`ask` returns the keystore's password when the profile names no file of it. `door`: see `from_web3`."""
        self._network = network
        self._profile = profile
        self._tickets = tickets
        self._ask = ask
        self._door = door
        self._key: EcdsaSecretKey | None = None

    @classmethod
    def from_profile(cls, name: str | None = None, *, ask: Callable[[str], str] = getpass) -> "Zarathustra":
        """Open a profile of `zarathustra config`, by default the one in use. Raises Invalid(BAD_SETTING)."""
        return cls._open(load_profile(name), ask)

    @classmethod
    def from_web3(
        cls, w3: Any, signer: "Signer | str | None" = None, *, network: str | PathLike[str] | None = None
    ) -> "Zarathustra":
        """Use your own web3.py, a `Web3` or an `AsyncWeb3`: its provider, its middleware, and an account of yours.

        `signer` has `address` and `sign_transaction`, as eth_account's accounts and hardware wallets have. An address
        in its place: your middleware, your provider or your node signs. Without one you can read.

        `network`: the network file, by default the one of the profile in use. Raises Invalid(BAD_SETTING).
        """
        from zarathustra.sdk.web3 import Web3Door

        profile = load_profile() if network is None else Profile(network=Path(network))
        return cls._open(profile, getpass, Web3Door(w3, signer, is_for_one_loop=True))

    @classmethod
    def _open(cls, profile: Profile, ask: Callable[[str], str], door: "Web3Door | None" = None) -> "Zarathustra":
        if not structlog.is_configured():
            configure_logging("sdk", level="WARNING")
        if profile.network is None:
            raise Invalid(Reason.BAD_SETTING, "no network is set; run `zarathustra config init`")
        return cls(load_network(profile.network), profile, TicketFolder(find_folder() / "tickets"), ask, door)

    def project(self, project_id: int) -> "ProjectHandle":
        """Return a project of the network. Raises Invalid(NOT_FOUND) for what cannot be a project's number."""
        try:
            number = index(project_id)  # numpy's integers too
        except TypeError:
            number = -1
        if not 0 <= number <= MAX_PROJECT:
            raise Invalid(Reason.NOT_FOUND, f"a project is a whole number, not {str(project_id)[:40]!r}")
        return ProjectHandle(self, ProjectId(number))

    def publish(self, folder: str | PathLike[str], *, test_set: str | PathLike[str] | None = None) -> "ProjectHandle":
        """Check the project in a folder, publish it and pay its escrow, as `project publish` does. It pays only once.

        `test_set` is the hidden test set of a competition, if it is no longer next to the folder.
        """
        from zarathustra.sdk.owning.publishing import publish_folder

        hidden = None if test_set is None else Path(test_set)
        return self.project(self.act(lambda client, _tickets: publish_folder(client, Path(folder), test_set=hidden)))

    def read(self, work: Callable[[Reader], Coroutine[Any, Any, T]]) -> T:
        """Run async work of the SDK that only reads."""

        async def run() -> T:
            open_network = self._door.open_reader if self._door else open_reader
            async with open_network(self._network) as reader:
                return await work(reader)

        return self._run(run())

    def act(self, work: Callable[[Client, TicketFolder], Coroutine[Any, Any, T]]) -> T:
        """Run async work of the SDK with the account."""

        async def run() -> T:
            async with opened as client:
                return await work(client, self._tickets)

        opened = self._door.open_client(self._network) if self._door else open_client(self._network, self._unlock())
        return self._run(run())

    def _unlock(self) -> EcdsaSecretKey:
        """Return the account's key; the password is asked for once."""
        if self._profile.key_file is None:
            raise Invalid(Reason.BAD_SETTING, "no key is set; run `zarathustra config init`")
        if self._key is None:
            password = read_password(self._profile, self._ask)
            self._key = load_ecdsa_keystore(self._profile.key_file, password)
        return self._key

    def _run(self, work: Coroutine[Any, Any, T]) -> T:
        """Run `work` in a thread of its own: a notebook's runs a loop already, and only one can run in a thread."""
        loop = asyncio.new_event_loop()
        task = loop.create_task(work)
        with ThreadPoolExecutor(max_workers=1) as threads:
            running = threads.submit(_run_to_end, loop, task)
            try:
                return running.result()
            except KeyboardInterrupt:
                loop.call_soon_threadsafe(task.cancel)
                raise


def _run_to_end(loop: asyncio.AbstractEventLoop, task: asyncio.Task[T]) -> T:
    try:
        return loop.run_until_complete(task)
    finally:
        loop.run_until_complete(loop.shutdown_asyncgens())
        loop.run_until_complete(loop.shutdown_default_executor())
        loop.close()


@dataclass(frozen=True)
class ProjectHandle:
    """One project, for its owner and for contributors."""

    network: Zarathustra
    project_id: ProjectId

    def pull(self) -> Mapping[str, bytes]:
        """Return architecture, evaluator, metadata and champion by the names of their files."""
        return self.network.read(lambda reader: fetch_files(reader, self.project_id))

    def convert(self, model: Any) -> bytes:
        """Return the file that `submit` would send for a model. Raises as `converting.convert_model`."""
        return self.network.read(lambda reader: convert_model(reader, self.project_id, model))[0]

    def dry_run(self, model: Any) -> Trial:
        """Score a model against the champion, on this machine. Raises as `trials.try_model`."""
        content = self.convert(model)
        return self.network.read(lambda reader: try_model(reader, self.project_id, content))

    @property
    def competition(self) -> Competition:
        """The present state of the project's competition. Its phase is NONE without a hidden test set."""
        return self.network.read(lambda reader: reader.holdout.fetch_competition(self.project_id))

    def submit(
        self, model: Any, *, wait: bool = False, max_extensions: int | None = None
    ) -> "SubmissionHandle | Position":
        """Commit to a model with the bond, and reveal it; with `wait` return once it is final.

        A model that cannot beat a new champion at its turn is given up for one fee. If operators give no verdict,
        `wait` pays one fee each for up to `max_extensions` further tasks; by default, as many as the bond would cover.
        In a competition on a hidden test set, register the model for gas only, and continue as `resume` does.
        A ticket is kept first. After an interruption, `zarathustra submission resume` goes on without paying twice.
        """
        content = self.convert(model)

        async def work(client: Client, tickets: TicketFolder) -> SubmissionHandle | Position:
            if await is_in_competition(client.reader, self.project_id):
                await register(client, tickets, self.project_id, content)
                return await Entrant(client, tickets, self.project_id).resume(until_final=wait)
            entered = await enter(client, tickets, self.project_id, content)
            if wait:
                await Extender(client, self.project_id, entered.index, limit=max_extensions).wait_for_outcome()
            entered.end(tickets, is_final=wait)
            return SubmissionHandle(self.network, self.project_id, entered.index)

        return self.network.act(work)

    def resume(self, *, wait: bool = False, seconds: float = inf) -> Position:
        """Continue in a competition: score your models on the released test set, claim, reveal, or take the refund.

        It blocks while your bond is at risk, or with `wait` until the end; but for `seconds` at most. It is safe to
        call this more than once.
        """
        return self.network.act(
            lambda client, tickets: Entrant(client, tickets, self.project_id).resume(until_final=wait, seconds=seconds)
        )

    def release_test_set(self, path: str | PathLike[str] | None = None) -> Competition:
        """Publish the hidden test set after the deadline; by default the copy that was saved when publishing."""
        test_set = None if path is None else read_file(Path(path), max_bytes=MAX_DATA_BYTES)
        return self.network.act(lambda client, _tickets: release_test_set(client, self.project_id, test_set))

    def load_champion(self) -> "Predictor":
        """Download the champion with its preprocessing. Call `predict(rows)` or `to_onnx()` on the result."""
        from zarathustra.sdk.inference.loading import fetch_predictor

        return self.network.read(lambda reader: fetch_predictor(reader, self.project_id))


@dataclass(frozen=True)
class SubmissionHandle:
    """One submission. Each property reads the chain anew."""

    network: Zarathustra
    project_id: ProjectId
    index: SubmissionIndex

    @property
    def progress(self) -> Progress:
        """All that is known of the submission."""
        return self.network.read(lambda reader: fetch_progress(reader, self.project_id, self.index))

    @property
    def status(self) -> str:
        """How far it is, in words."""
        return self.progress.status

    @property
    def timeline(self) -> tuple[Step, ...]:
        """Its steps with their times."""
        return self.progress.steps

    @property
    def outcome(self) -> Outcome:
        """Its outcome; NONE until it is final."""
        return self.progress.submission.outcome
