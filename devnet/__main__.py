"""Run a local network.

`demo` takes three projects from publication to payout, `up` keeps a network running, `fund` sends test ETH to an
address, and `chaos` injects failures into every service.
"""

import argparse
import asyncio
import shutil
import signal
import sys
from collections.abc import Coroutine, Sequence
from functools import partial
from pathlib import Path

from rich.console import Console

from devnet.arguments import build_parser
from devnet.bases import choose_claim_period, offer_bases
from devnet.chaos.fleet import build_fleet
from devnet.chaos.run import Load, print_report, run_chaos
from devnet.competition import choose_period, prepare
from devnet.demo import MISBEHAVIOUR, run_demo
from devnet.faucet import fund
from devnet.manual import building_manual
from devnet.monitoring import PROGRAM, start_prometheus
from devnet.network import build_specs, run_devnet, start_services
from devnet.new_market import add_market
from devnet.parts.chain import ChainError
from devnet.parts.chains import DEFAULT_CHAIN
from devnet.parts.kafka_jars import KafkaSetupError
from devnet.paths import RUNS, name_run
from devnet.resume import SITES, claim_directory, keep_devnet
from devnet.running.memory import sample_memory
from devnet.running.processes import ProcessError
from devnet.running.progress import Progress
from devnet.separate import separate_evaluators
from devnet.summary import print_closing, write_summary
from devnet.up import stay_up
from zarathustra.chain.contract_releases import NEWEST
from zarathustra.core.errors import Invalid, ZarathustraError
from zarathustra.sandbox.support import announce_missing_landlock, find_seccomp_problem
from zarathustra.sdk.network.config import load_network
from zarathustra.telemetry.log import configure_logging

# Only votes in the certificate are paid, so the aggregator waits for manually added operators, which are slower.
JOINING_BLOCKS = 3


def main() -> int:
    """Run the command, and return the exit status.

    The status is 0 if all checks passed, 1 if one failed, 2 if the network cannot start, and 130 after Ctrl-C.
    """
    parser = build_parser()
    arguments = parser.parse_args()
    if arguments.monitoring and shutil.which(PROGRAM) is None:
        parser.error(f"--monitoring needs {PROGRAM}, which is not installed")
    if (arguments.address is None) == (arguments.command == "fund"):
        parser.error("`fund` needs an address, and the other commands take none")
    if (arguments.separate_evaluators or arguments.sites or arguments.add_market) and arguments.command != "up":
        parser.error("only `up` takes --separate-evaluators, --sites and --add-market")
    if (arguments.bases or arguments.max_tflop) and arguments.command != "up":
        parser.error("only `up` takes --base and --max-tflop")
    if arguments.max_tflop is not None and arguments.max_tflop < 1:
        parser.error("--max-tflop must be positive")
    try:
        arguments.load = Load(arguments.contributors, arguments.rate, arguments.seconds)
    except ValueError as error:
        parser.error(str(error))
    console = Console()
    if arguments.command == "fund":
        return give_coins(arguments.address, arguments.directory, console)
    return run_network(arguments, console)


def run_network(arguments: argparse.Namespace, console: Console) -> int:
    """Check the machine, run a command that starts a network, and return the exit status."""
    say = partial(console.print, markup=False, highlight=False, soft_wrap=True)
    if problem := find_seccomp_problem():
        say(problem)
        return 2
    announce_missing_landlock(say)
    directory = (arguments.directory or RUNS / name_run()).resolve()
    try:
        with claim_directory(directory, can_resume=arguments.command == "up"):
            configure_logging("devnet", stream=(directory / "devnet.log").open("a"))
            return asyncio.run(until_signalled(build_command(arguments, directory, console)))
    except (ChainError, KafkaSetupError, ProcessError) as error:
        say(str(error))
        return 2
    except KeyboardInterrupt, asyncio.CancelledError:
        console.print("stopped; no process is left")
        return 130


def give_coins(address: str, directory: Path | None, console: Console) -> int:
    """Send test ETH to an address on a running local network, and return the exit status."""
    try:
        console.print(asyncio.run(fund(address, directory)), highlight=False)
    except (ChainError, Invalid, ValueError) as error:
        console.print(str(error), markup=False, highlight=False, soft_wrap=True)
        return 2
    return 0


def build_command(arguments: argparse.Namespace, directory: Path, console: Console) -> Coroutine[object, object, int]:
    """Return the coroutine of the chosen command. Its result is the exit status."""
    if arguments.command == "up":
        stay = partial(
            up,
            is_separate=arguments.separate_evaluators,
            site_count=arguments.sites,
            adds_market=arguments.add_market,
            bases=arguments.bases,
            max_tflop=arguments.max_tflop,
        )
        return stay(directory, console, chain_name=arguments.chain, monitoring=arguments.monitoring)
    chain_name = arguments.chain or DEFAULT_CHAIN
    if arguments.command == "chaos":
        return chaos(directory, console, arguments.load, chain_name=chain_name, operators=arguments.operators)
    return demo(directory, console, chain_name=chain_name, monitoring=arguments.monitoring)


async def demo(directory: Path, console: Console, *, chain_name: str, monitoring: bool) -> int:
    """Run the demo and print its summary."""
    progress = Progress(console)
    specs = partial(build_specs, misbehaviour=MISBEHAVIOUR)
    skips_time = chain_name == "anvil"  # geth's clock cannot be moved
    (work := directory / "work").mkdir()
    planning = asyncio.create_task(prepare(work))  # the longest step, so it runs while the network starts
    async with (
        sample_memory() as peak,
        run_devnet(
            directory,
            progress,
            chain_name=chain_name,
            period_s=choose_period(skips_time=skips_time),
            choose_specs=specs,
            site_count=SITES,
            has_relayer=True,
            beside=planning,
        ) as devnet,
    ):
        if monitoring:
            progress.say(f"Prometheus: {await start_prometheus(devnet)}")
        outcomes = await run_demo(devnet, progress, planning, skips_time=skips_time)
    write_summary(outcomes, progress, devnet, peak)
    print_closing(console, outcomes, progress, devnet, peak)
    remove_data(directory)
    return 0 if outcomes.is_success else 1


async def up(  # noqa: PLR0913  # one keyword for each option
    directory: Path,
    console: Console,
    *,
    chain_name: str | None,
    monitoring: bool,
    is_separate: bool = False,
    site_count: int | None = None,
    adds_market: bool = False,
    bases: Sequence[str] = (),
    max_tflop: int | None = None,
) -> int:
    """Start or resume a local network, and keep it running until the user stops it."""
    progress = Progress(console)
    specs = partial(build_specs, collect_blocks=JOINING_BLOCKS)
    if is_separate:
        specs = partial(separate_evaluators, specs)
    period_s = choose_claim_period(bases, max_tflop)
    async with (
        building_manual(directory / "manual.log", progress.say),
        keep_devnet(directory, progress, chain_name=chain_name, site_count=site_count, period_s=period_s) as devnet,
    ):
        if adds_market:
            with progress.step(f"A market with contracts {NEWEST.name}"):
                try:
                    await add_market(directory, devnet.chain.url)
                except Invalid as error:  # operators who joined later need a running chain to publish their keys
                    raise ChainError(f"{error.message}. Meanwhile, start the network without --add-market") from error
            devnet.network = load_network(devnet.network_file)
        try:
            await offer_bases(devnet, bases, max_tflop)
        except ZarathustraError as error:
            raise ProcessError(error.message) from error
        await start_services(devnet, progress, specs(devnet))
        if monitoring:
            progress.say(f"Prometheus: {await start_prometheus(devnet)}")
        await stay_up(devnet, console)
    return 0


async def chaos(directory: Path, console: Console, load: Load, *, chain_name: str, operators: int) -> int:
    """Run the chaos test under load, and print its report."""
    progress = Progress(console)
    async with run_devnet(
        directory, progress, operator_count=operators, chain_name=chain_name, choose_specs=build_fleet
    ) as devnet:
        report = await run_chaos(devnet, progress, load)
    print_report(console, report, load)
    console.print(f"logs: {directory / 'logs'}", highlight=False, soft_wrap=True)
    return 0 if report.is_success else 1


async def until_signalled(command: Coroutine[object, object, int]) -> int:
    """Run `command`. A signal cancels it only once, so that a second Ctrl-C cannot interrupt saving the chain."""
    task = asyncio.ensure_future(command)
    loop = asyncio.get_running_loop()
    hangup = [] if signal.getsignal(signal.SIGHUP) is signal.SIG_IGN else [signal.SIGHUP]  # respect nohup
    for name in (signal.SIGINT, signal.SIGTERM, *hangup):
        loop.add_signal_handler(name, lambda: task.cancelling() or task.cancel())
    return await task


def remove_data(directory: Path) -> None:
    """Delete the data that only the running network needed. Logs, reports and summary stay."""
    for folder in directory.glob("kafka*"):
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    sys.exit(main())
