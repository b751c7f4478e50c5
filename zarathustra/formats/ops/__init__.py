"""Specifications of the graph ops: closed-form formulas for their shapes, stored tensors and cost."""
