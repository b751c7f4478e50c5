"""Independent checks of the operators' verdicts: re-evaluation, receipts and disputes."""
