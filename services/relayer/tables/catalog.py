"""Gives the relayer's parts access to all tables, as `context.tables`."""

from services.relayer.database import Database
from services.relayer.tables.choices import ChoiceTable
from services.relayer.tables.classes import ClassTable
from services.relayer.tables.competitions import CompetitionTables
from services.relayer.tables.entrants import EntrantViews
from services.relayer.tables.entries import EntryTable
from services.relayer.tables.invitations import InvitationTables
from services.relayer.tables.leaderboards import LeaderboardTables
from services.relayer.tables.ledger import LedgerTables
from services.relayer.tables.models import Models
from services.relayer.tables.names import NameTables
from services.relayer.tables.notes import NoteTables
from services.relayer.tables.replays import ReplayTables
from services.relayer.tables.results import ResultTables
from services.relayer.tables.subscriptions import SubscriptionTables
from services.relayer.tables.win_notes import WinNoteTable
from services.relayer.tables.withdrawals import WithdrawalTable


class Tables:
    """The queries of each module in this package. They keep no state outside the database."""

    def __init__(self, database: Database) -> None:
        self.choices = ChoiceTable(database)
        self.classes = ClassTable(database)
        self.competitions = CompetitionTables(database)
        self.entrants = EntrantViews(database)
        self.entries = EntryTable(database)
        self.invitations = InvitationTables(database)
        self.leaderboards = LeaderboardTables(database)
        self.ledger = LedgerTables(database)
        self.models = Models(database)
        self.names = NameTables(database)
        self.notes = NoteTables(database)
        self.replays = ReplayTables(database)
        self.results = ResultTables(database)
        self.subscriptions = SubscriptionTables(database)
        self.withdrawals = WithdrawalTable(database)
        self.win_notes = WinNoteTable(database)
