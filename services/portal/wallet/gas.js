// Gas limits as in zarathustra/core/gas_costs.py. These calls cost more if the queue moves after the estimate.
export const GAS_MARGIN_PERCENT = 25n;
const OPENING = { execution: 140_000n, slots: 5n };
export const GAS_FLOORS = { reveal: OPENING, advance: OPENING, commit: { execution: 90_000n, slots: 4n } };
// A constructor that returns the gas of filling a storage slot, which depends on the chain's fork.
export const SLOT_PROBE = { data: "0x5a60015f555a90035f5260205ff3", gas: `0x${(10_000_000).toString(16)}` };
export const PENDING_GAS = 6_000n;
export const MAX_COUNTED_PENDING = 1_000;
