// Gas limits as in zarathustra/core/gas_costs.py. These calls cost more if the queue moves after the estimate.
export const GAS_MARGIN_PERCENT = 25n;
const OPENING = { execution: 150_000n, slots: 6n };
export const GAS_FLOORS = {
  reveal: OPENING,
  advance: OPENING,
  commit: { execution: 90_000n, slots: 4n },
  offer: { execution: 200_000n, slots: 8n },
};
export const PROBE_GAS = 10_000_000n; // as in zarathustra/chain/sending/gas_schedule.py
export const PENDING_GAS = 6_000n;
export const MAX_COUNTED_PENDING = 1_000;
