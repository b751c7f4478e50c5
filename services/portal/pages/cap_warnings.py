"""The warnings about a project's cap that its pages show to contributors and to its owner."""

from sqlalchemy.ext.asyncio import AsyncConnection

from services.portal.projection.reads.queries import read_baseline_error
from services.portal.schemas import Project
from zarathustra.chain.port import Deployment
from zarathustra.core.project import ProjectStatus
from zarathustra.formats.cap_texts import check_allowance, check_baseline, check_test_noise, check_uncapped


async def read_contributor_warnings(connection: AsyncConnection, project: Project) -> list[str]:
    """Warn if the cap is likely to reduce an honest reward."""
    if project.capped_total is None or project.obstacle or project.measure is None or project.champion_score is None:
        return []
    findings = [
        *check_allowance(project.measure, project.terms.rewards, project.ledger, project.champion_score),
        *check_test_noise(project.terms.rewards, await read_baseline_error(connection, project.project_id)),
    ]
    return list(map(str, findings))


def list_owner_warnings(project: Project, deployment: Deployment, successor_command: str) -> list[str]:
    """Warn of an open project that lacks the cap, or whose baseline got an unexpected score."""
    if project.status != ProjectStatus.OPEN.name or project.measure is None or project.baseline_score is None:
        return []
    command = successor_command if deployment.get_newest_release().caps_rewards else None
    estimate = project.about.baseline_score if project.about else None
    findings = [
        *check_uncapped(project.measure, project.terms.rewards, successor_command=command),
        *check_baseline(project.measure, project.terms.rewards, estimate=estimate, measured=project.baseline_score),
    ]
    return list(map(str, findings))
