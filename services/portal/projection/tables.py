"""The portal's SQL tables. `facts` stores the records from the bus, and the other tables are derived from it.

Raise VERSION when a table or the meaning of a row changes. The next start then creates tables with a new prefix and
reads the topics again, while portals of the earlier version keep their tables, even in the same database. Data that the
bus may have expired is copied from those: see `database.py`. A new table or index needs no new version, because each
start creates any that are missing.
"""

from collections.abc import Mapping
from typing import Final

from sqlalchemy import (
    BigInteger,
    Boolean,
    Column,
    ColumnElement,
    Index,
    Integer,
    LargeBinary,
    MetaData,
    String,
    Table,
    and_,
    select,
    union,
)

VERSION: Final = 8
PREFIX: Final = f"portal{VERSION}_"
# Those of 0.4.0, 0.3.0, a development build, 0.2.0 and 0.1.0.
EARLIER_PREFIXES: Final = ("portal7_", "portal6_", "portal5_", "portal4_", "portal_")

Place = tuple[int, int]
"""A submission's project and index."""

tables = MetaData()

# The consumer's position: the next offset of each partition.
offsets = Table(
    f"{PREFIX}offsets",
    tables,
    Column("topic", String(249), primary_key=True),
    Column("number", Integer, primary_key=True, autoincrement=False),
    Column("next", BigInteger, nullable=False),
)

# Global state, in a single row.
state = Table(
    f"{PREFIX}state",
    tables,
    Column("id", Integer, primary_key=True),
    Column("block_number", BigInteger),  # the newest block that the indexer has processed
    Column("block_hash", LargeBinary(32)),
    Column("block_ms", BigInteger),
    Column("paused_until", BigInteger, nullable=False, default=0),  # Unix seconds: the end of the contracts' last pause
)

# Chain events, their retractions and operators' messages, in order of arrival. Rows are never deleted, so `sequence`
# also serves as the cursor of the event stream.
facts = Table(
    f"{PREFIX}facts",
    tables,
    Column("sequence", BigInteger().with_variant(Integer, "sqlite"), primary_key=True),
    Column("record_id", String(36), nullable=False),
    Column("type", String(64), nullable=False),  # the event or message type; a retraction has its event's
    Column("is_live", Boolean, nullable=False),  # false for retracted events and for retractions
    Column("is_retraction", Boolean, nullable=False),
    Column("time_ms", BigInteger, nullable=False),
    Column("block_number", BigInteger),  # null for a message
    Column("log_index", BigInteger),
    Column("transaction_hash", LargeBinary(32)),
    Column("cid", String(64)),  # of the model, report or metadata that an event names
    Column("project_id", BigInteger),
    Column("submission_index", BigInteger),
    Column("task_id", LargeBinary(32)),
    Column("operator", LargeBinary(20)),  # an operator id, or the signing key of a vote, evaluation or verdict
    Column("account", LargeBinary(20)),  # whose credit in the market changed, or the author of a registered model
    Column("commitment", LargeBinary(32)),
    Column("claim_number", BigInteger),
    Column("vote", String(66)),  # of a vote or verdict: the evaluation's hash with + or -
    Column("value", LargeBinary, nullable=False),  # the record's bytes
    Index(f"{PREFIX}facts_record", "record_id"),
    Index(f"{PREFIX}facts_submission", "project_id", "submission_index"),
    Index(f"{PREFIX}facts_claim", "project_id", "claim_number"),
    Index(f"{PREFIX}facts_transaction", "transaction_hash"),
    Index(f"{PREFIX}facts_cid", "cid"),
    Index(f"{PREFIX}facts_task", "task_id"),
    Index(f"{PREFIX}facts_operator", "operator", "type"),
    Index(f"{PREFIX}facts_type", "type", "sequence"),
    Index(f"{PREFIX}facts_project_block", "project_id", "block_number"),
    Index(f"{PREFIX}facts_operator_block", "operator", "block_number"),
    Index(f"{PREFIX}facts_account_block", "account", "block_number"),
)

# Snapshots of a project, an operator or an account after a block, so that only later events need replaying.
stages = Table(
    f"{PREFIX}stages",
    tables,
    Column("subject", String(64), primary_key=True),
    Column("block_number", BigInteger, primary_key=True, autoincrement=False),
    Column("document", LargeBinary, nullable=False),  # JSON
)

# `document` is the API response as JSON, and the other columns are for sorting and filtering. Amounts exceed SQL
# integers, so they are stored as zero-padded text of this many digits, which sorts numerically.
AMOUNT_DIGITS: Final = 29
projects = Table(
    f"{PREFIX}projects",
    tables,
    Column("project_id", BigInteger, primary_key=True, autoincrement=False),
    Column("status", String(16), nullable=False),
    Column("metadata_cid", String(64), nullable=False),
    Column("published_metadata_cid", String(64), nullable=False),
    Column("architecture_cid", String(64), nullable=False),
    Column("evaluator_cid", String(64), nullable=False),
    Column("token", String(42), nullable=False),
    Column("host", String(42)),  # the owner, if the project is a competition
    Column("open_until", BigInteger, nullable=False),
    Column("has_winner", Boolean, nullable=False),
    Column("reward", String(AMOUNT_DIGITS), nullable=False),  # the highest reward that its funds can pay next
    Column("paid", String(AMOUNT_DIGITS), nullable=False),  # to contributors so far
    Column("document", LargeBinary, nullable=False),
    Index(f"{PREFIX}projects_reward", "status", "reward"),
    Index(f"{PREFIX}projects_host", "host", "project_id"),
)
submissions = Table(
    f"{PREFIX}submissions",
    tables,
    Column("project_id", BigInteger, primary_key=True, autoincrement=False),
    Column("index", BigInteger, primary_key=True, autoincrement=False),
    Column("status", String(16), nullable=False),  # the outcome, once there is one
    Column("is_final", Boolean, nullable=False),
    Column("contributor", String(42), nullable=False),
    Column("parameters_cid", String(64)),  # null until the reveal
    Column("report_cid", String(64)),  # of a failure, for its reason, or of a winning claim, for its confidence bound
    Column("score", BigInteger),  # null: not evaluated, or not comparable
    Column("is_copy", Boolean, nullable=False),  # another submission of the project has the same model
    Column("is_check", Boolean, nullable=False),  # of a competition's test set; lists leave it out
    Column("is_claim", Boolean, nullable=False),
    Column("is_overturned", Boolean, nullable=False),
    Column("is_best", Boolean, nullable=False),  # its contributor's best in the project; see `ranking.py`
    Column("document", LargeBinary, nullable=False),
    Index(f"{PREFIX}submissions_score", "project_id", "score", "index"),
    Index(f"{PREFIX}submissions_best", "project_id", "is_best", "score", "index"),
    Index(f"{PREFIX}submissions_final", "project_id", "is_final"),
    Index(f"{PREFIX}submissions_status", "status", "index"),
    Index(f"{PREFIX}submissions_outcome", "project_id", "status", "index"),
    Index(f"{PREFIX}submissions_contributor", "contributor", "project_id", "index"),
    Index(f"{PREFIX}submissions_parameters", "project_id", "parameters_cid"),
    Index(f"{PREFIX}submissions_report", "report_cid"),
)
claims = Table(
    f"{PREFIX}claims",
    tables,
    Column("project_id", BigInteger, primary_key=True, autoincrement=False),
    Column("number", BigInteger, primary_key=True, autoincrement=False),
    Column("author", String(42), nullable=False),
    Column("payer", String(42), nullable=False),  # of the bond; usually the author
    Column("has_failed", Boolean, nullable=False),
    Column("gain", BigInteger, nullable=False),
    Column("registered_s", BigInteger, nullable=False),
    Column("document", LargeBinary, nullable=False),
    Index(f"{PREFIX}claims_gain", "project_id", "gain"),
    Index(f"{PREFIX}claims_author", "author", "project_id"),
    Index(f"{PREFIX}claims_payer", "payer", "project_id"),
)
CLAIM_RANKING: Final = (claims.c.gain.desc(), claims.c.registered_s, claims.c.number)  # as in the Holdout contract
operators = Table(
    f"{PREFIX}operators",
    tables,
    Column("operator_id", LargeBinary(20), primary_key=True),
    Column("status", String(16), nullable=False),
    Column("document", LargeBinary, nullable=False),
)
accounts = Table(
    f"{PREFIX}accounts",
    tables,
    Column("account", LargeBinary(20), primary_key=True),
    Column("document", LargeBinary, nullable=False),  # its credits by token
)

# Copies of relayers' leaderboards and names. The chain cannot restore them, but a running relayer does.
relayed = Table(
    f"{PREFIX}relayed",
    tables,
    Column("path", String(64), primary_key=True),  # in the relayer's API
    Column("relayer", String(255), primary_key=True),  # its public URL
    Column("position", Integer, nullable=False),  # of the relayer in the settings
    Column("document", LargeBinary, nullable=False),  # MessagePack
)

# The projects on the denylist. Lists leave them out, and no query returns their metadata.
hidden = Table(f"{PREFIX}hidden", tables, Column("project_id", BigInteger, primary_key=True, autoincrement=False))
IS_SHOWN: Final = projects.c.project_id.not_in(select(hidden.c.project_id))

# The table `files` caches data about files by CID, and about tokens by address. Reorgs cannot affect it. Its kinds:
METADATA: Final = "metadata"
ANNOUNCEMENT: Final = "announcement"
ARCHITECTURE: Final = "architecture"
OPEN_TERMS: Final = "open_terms"  # the small part of an architecture that every list of projects reads
PINNED_BASE: Final = "pinned_base"  # likewise, the name of the base that adapters are for
BASE: Final = "base"  # the CID of the frozen tensors that an architecture names
EVALUATOR: Final = "evaluator"
OWN_METRIC: Final = "own_metric"  # a Python evaluator's; up to 0.6.0, portals cached it as EVALUATOR without its unit
# The metric of a project with a goal. Up to 0.7.0, portals cached its evaluator as invalid under the two kinds above.
GOAL_METRIC: Final = "goal_metric"
EVALUATOR_SOURCE: Final = "evaluator_source"
EVALUATOR_FORMAT: Final = "evaluator_format"  # which a relayer must know; empty if every release does
MODULE_SOURCE: Final = "module_source"  # the owner's model.py, by the CID of the published metadata
PREPROCESSING: Final = "preprocessing"
PROBLEM: Final = "problem"  # a sentence on the inputs and the target, by the CID of the preprocessing file
DATA_FILES: Final = "data_files"  # the attachments that a preprocessing file names
REPORT: Final = "report"
BOUND: Final = "bound"  # the confidence bound of a plain gain, by the CID of its report
STANDARD_ERROR: Final = "standard_error"  # of a baseline's score in a project with a goal, by the CID of its report
USAGE: Final = "usage"  # a model's size, work and family, by "<architecture CID>/<model CID>"
TOKEN: Final = "token"  # noqa: S105  # a coin, not a password
files = Table(
    f"{PREFIX}files",
    tables,
    Column("kind", String(16), primary_key=True),
    Column("cid", String(129), primary_key=True),
    Column("document", LargeBinary, nullable=False),  # JSON; null for an invalid file
    Column("preprocessing_cid", String(64)),  # that a metadata file links to
    Column("announcement_cid", String(64)),  # likewise
)

_open_models = (
    select((projects.c.architecture_cid + "/" + submissions.c.parameters_cid).label("name"))
    .join_from(projects, files, and_(files.c.kind == OPEN_TERMS, files.c.cid == projects.c.architecture_cid))
    .join(submissions, submissions.c.project_id == projects.c.project_id)
    .where(files.c.document != b"null", submissions.c.score.is_not(None))
    .subquery()
)
IS_METADATA_CHANGE: Final = and_(facts.c.type == "MetadataChanged", facts.c.is_live)
_metadata = union(select(facts.c.cid).where(IS_METADATA_CHANGE), select(projects.c.published_metadata_cid)).subquery()
_wins = select(submissions.c.report_cid).where(submissions.c.status == "IMPROVED").subquery()
baseline_reports = (
    select(projects.c.project_id, facts.c.cid)
    .join_from(projects, files, and_(files.c.kind == GOAL_METRIC, files.c.cid == projects.c.evaluator_cid))
    .join(facts, and_(facts.c.project_id == projects.c.project_id, facts.c.submission_index == 0))
    .where(files.c.document != b"null", facts.c.type == "TaskSubmitted", facts.c.is_live)
    .subquery()
)

# For each kind, the column that lists the files to fetch.
NAMES: Final[Mapping[str, ColumnElement[str]]] = {
    METADATA: _metadata.c.cid,
    ANNOUNCEMENT: files.c.announcement_cid,
    ARCHITECTURE: projects.c.architecture_cid,
    OPEN_TERMS: projects.c.architecture_cid,
    PINNED_BASE: projects.c.architecture_cid,
    BASE: projects.c.architecture_cid,
    EVALUATOR: projects.c.evaluator_cid,
    GOAL_METRIC: projects.c.evaluator_cid,
    OWN_METRIC: projects.c.evaluator_cid,
    EVALUATOR_SOURCE: projects.c.evaluator_cid,
    EVALUATOR_FORMAT: projects.c.evaluator_cid,
    MODULE_SOURCE: projects.c.published_metadata_cid,
    PREPROCESSING: files.c.preprocessing_cid,
    PROBLEM: files.c.preprocessing_cid,
    DATA_FILES: files.c.preprocessing_cid,
    REPORT: submissions.c.report_cid,
    BOUND: _wins.c.report_cid,
    STANDARD_ERROR: baseline_reports.c.cid,
    USAGE: _open_models.c.name,
    TOKEN: projects.c.token,
}
