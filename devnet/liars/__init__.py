"""Dishonest operators, with which the demo and the tests show that cheating fails.

They run the production services with one function replaced. Only the development network has this code.
"""
