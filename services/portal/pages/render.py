"""Renders Jinja templates to HTML. Autoescaping is on, because titles, CIDs and descriptions are untrusted."""

import hashlib
from collections.abc import Callable
from functools import cache
from pathlib import Path
from typing import Any, Final

from jinja2 import BytecodeCache, Environment, FileSystemLoader, StrictUndefined
from jinja2.bccache import Bucket

from services.portal.pages import formatting
from services.portal.pages.description import summarize
from services.portal.pages.goal import find_goal
from services.portal.pages.markdown import find_host
from services.portal.pages.metric import find_metric
from services.portal.pages.notes import render_note
from services.portal.pages.schedule import find_next_date, list_dates
from services.portal.projection.misses import label_submission
from services.portal.projection.reads.offers import get_type
from services.portal.projection.reads.story import explain_submission
from services.portal.schemas import Project
from services.portal.tokens import COIN, format_token_amount, get_token, shorten
from zarathustra.core.competition import FREE_CLAIM_TASKS
from zarathustra.core.formatting.classes import HOST_GRADES_RULE
from zarathustra.core.formatting.explanations import describe_miss_cost
from zarathustra.core.formatting.sentences import capitalize
from zarathustra.core.formatting.turns import PYTHON_WARNING
from zarathustra.core.sealing import compute_exposed_size
from zarathustra.formats.measures import OWN_CODE
from zarathustra.formats.score_scale import WRAPPER_HEADING
from zarathustra.kinds.predictions.description import PROMISE
from zarathustra.kinds.registry import find_guide
from zarathustra.relaying.pay import RESCALING, describe_rounding
from zarathustra.starter_kit.prize import OWN_ENTRY

HERE: Final = Path(__file__).parent
CONTENT_TYPES: Final = {".css": "text/css", ".js": "text/javascript", ".svg": "image/svg+xml"}
STATIC: Final = {
    file.name: CONTENT_TYPES[file.suffix] for file in (HERE / "static").iterdir() if file.suffix in CONTENT_TYPES
}


class _MemoryBytecodeCache(BytecodeCache):
    """Compiled templates, which the renderers of a process share because compiling them takes over a second."""

    def __init__(self) -> None:
        self._compiled: dict[str, bytes] = {}

    def load_bytecode(self, bucket: Bucket) -> None:
        if bucket.key in self._compiled:
            bucket.bytecode_from_string(self._compiled[bucket.key])

    def dump_bytecode(self, bucket: Bucket) -> None:
        self._compiled[bucket.key] = bucket.bytecode_to_string()


_BYTECODE_CACHE: Final = _MemoryBytecodeCache()


class Renderer:
    """The portal's Jinja environment, with its filters and global values.

    `adjust` prepares the project that a page is about, so that all templates show the same deadline.
    """

    def __init__(self, explorer_url: str = "", adjust: Callable[[Project], Project] = lambda project: project) -> None:
        self._adjust = adjust
        self._templates = Environment(
            loader=FileSystemLoader(HERE / "templates"),
            bytecode_cache=_BYTECODE_CACHE,
            autoescape=True,
            undefined=StrictUndefined,
            trim_blocks=True,
            lstrip_blocks=True,
        )
        self._templates.filters.update(
            score=formatting.format_raw_score,
            amount=format_token_amount,
            time=formatting.format_utc_time,
            duration=formatting.format_duration,
            short=shorten,
            host=find_host,
            note=render_note,
            status=formatting.format_status,
            reward_status=formatting.format_reward_status,
            step=formatting.format_step,
            sentence=capitalize,
            price=formatting.format_max_reward,
            invite=formatting.invite,
            prose=formatting.format_message_html,
            meaning=explain_submission,
            summary=summarize,
            xml_text=formatting.remove_non_xml,
            data_source=formatting.format_test_data_label,
            test_data=formatting.describe_test_data,
            claim_state=formatting.describe_claim,
        )
        self._templates.globals.update(
            static=build_static_url,
            is_private=False,
            private_flag="",
            submission_name=formatting.format_submission_name,
            type_of=get_type,
            currency_of=lambda project: get_token(project).symbol,
            label_of=label_submission,
            miss_cost=describe_miss_cost,
            own_code=OWN_CODE,
            wrapper_heading=WRAPPER_HEADING,
            evaluator_risk=PYTHON_WARNING,
            contest_of=get_contest_folder,
            entry_parts=lambda project: self._templates.get_template(f"entry_kinds/{project.entry.noun}.html").module,
            counting_of=formatting.describe_default_entries,
            guide_of=lambda project: find_guide(project.data_files.attachments if project.data_files else ()),
            metric_of=find_metric,
            goal_of=find_goal,
            rescaling=RESCALING,
            describe_rounding=describe_rounding,
            explorer_url=explorer_url,
            seconds_left=formatting.estimate_seconds_left,
            coin=COIN,
            phases=formatting.PHASES,
            host_reads=HOST_GRADES_RULE,
            own_entry=OWN_ENTRY,
            predictions_promise=PROMISE,
            list_dates=list_dates,
            next_date=find_next_date,
            free_claim_tasks=FREE_CLAIM_TASKS,
            exposed_size=compute_exposed_size,
        )

    def share(self, **values: object) -> None:
        """Make values available to every template."""
        self._templates.globals.update(values)

    def render(self, template: str, **values: Any) -> bytes:
        """Render a template to UTF-8 bytes. A page about a `project` prefers the template in its contest's folder."""
        folders = []
        if project := values.get("project"):
            values["project"] = self._adjust(project)
            if project.is_class:
                folders.append("class")
            folders.append(get_contest_folder(project))
        own = [f"{folder}/{template}" for folder in folders]
        return self._templates.select_template([*own, template]).render(values).encode()


def get_contest_folder(project: Project) -> str:
    """Return the folder with the templates that differ between competitions and continuous projects."""
    return "competition" if project.competition else "continuous"


@cache
def read_static(name: str) -> bytes:
    """Read a static file, and keep it in memory."""
    return (HERE / "static" / name).read_bytes()


@cache
def build_static_url(name: str) -> str:
    """Return a static file's URL. It contains a hash of the content, so browsers can cache the file forever."""
    return f"/static/{hashlib.sha256(read_static(name)).hexdigest()[:12]}/{name}"
