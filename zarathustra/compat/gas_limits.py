"""The fixed gas limits of earlier releases, which hold only before Amsterdam. `core.gas_costs` replaces them."""

from typing import Final

COMMIT_GAS: Final = 180_000
PENDING_GAS: Final = 6_000
MAX_KEEPER_GAS: Final = 320_000
READ_GAS: Final = 400_000
SLASH_GAS: Final = 1_500_000
TRANSFER_GAS: Final = 21_000
REGISTER_GAS: Final = 600_000
RESTAKE_GAS: Final = 1_800_000
PUBLISH_GAS: Final = 600_000
COMPETITION_GAS: Final = 200_000
SUBMIT_GAS: Final = 400_000
OPENING_GAS: Final = {
    "createProject": 500_000,
    "createGatedProject": 550_000,
    "reveal": 230_000,
    "revealFor": 250_000,
    "advance": 250_000,
}
