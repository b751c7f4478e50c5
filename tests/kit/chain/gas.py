"""The gas schedules of two forks, as geth reports them."""

from zarathustra.core.gas_costs import GasSchedule

OSAKA = GasSchedule(slot=22_112, account=32_018, code_byte=200)
AMSTERDAM = GasSchedule(slot=110_032, account=195_618, code_byte=1_530)


def encode_probe_result(schedule: GasSchedule) -> str:
    """Return the response to `fetch_gas_schedule` of a node with these prices."""
    contract = schedule.account + 128 * schedule.code_byte
    remaining = contract + schedule.account + schedule.slot, contract + schedule.account, contract, 0
    return "0x" + "".join(f"{gas:064x}" for gas in remaining)
