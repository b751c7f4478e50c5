"""`zarathustra project leaderboard`: a competition's public leaderboard and final ranking."""

import click

from zarathustra.cli.context import ID, StrictIntRange, echo_json, json_option, load_context_profile, network_option
from zarathustra.cli.output import echo_plain, showing_progress
from zarathustra.cli.running import read
from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.types import ProjectId
from zarathustra.sdk.accounts.sign_ins import find_class_profile
from zarathustra.sdk.competitions.leaderboards import SHOWN_ROWS, fetch_leaderboards, verify_leaderboard
from zarathustra.sdk.competitions.score_values import add_values
from zarathustra.sdk.network.config import Network
from zarathustra.signing.keystore import find_address


@click.command()
@click.argument("project_id", type=ID)
@click.option("--limit", type=StrictIntRange(1), default=SHOWN_ROWS, show_default=True, help="How many rows to show.")
@click.option("--verify", is_flag=True, help="After the release, recompute the public leaderboard on this machine.")
@json_option
@network_option
def leaderboard(network: Network, project_id: int, limit: int, verify: bool, as_json: bool) -> None:
    """Show a competition's public leaderboard and, once the test set is released, its final ranking.

    The public leaderboard is scored by a relayer on rows that never count for the prize. The final ranking says who
    has verified each score: the operators, the relayer, or nobody if the entrant reported it.
    """
    project = ProjectId(project_id)
    boards = read(network, lambda reader: fetch_leaderboards(reader, project))
    if verify:
        if (public := boards.public) is None:
            why = f"project {project_id} has no public leaderboard to recompute"
            raise Invalid(Reason.NOT_FOUND, why).with_own_remedy()
        with showing_progress(f"scoring {len(public.rows):,} files of predictions"):
            read(network, lambda reader: verify_leaderboard(reader, project, public))
    if as_json:
        teams = [{"account": account, "members": members} for account, members in boards.teams.items()]
        document = add_values({"public": boards.public, "final": boards.final, "teams": teams}, boards.measure)
        echo_json({"project_id": project_id, "metric": boards.measure.name, **document, "is_verified": verify})
        return
    active = load_context_profile(click.get_current_context())
    key_file = (find_class_profile(active.key_file, project) or active).key_file
    echo_plain(boards.describe(limit=limit, account=find_address(key_file) if key_file else None))
    if verify:
        click.echo("\nRecomputed from the signed predictions: every public score and place is right.")
