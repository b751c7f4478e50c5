"""Client code for competitions of version 1, and for the markets of releases 0.3.0 and 0.4.0.

views         stand-ins for the views that an older `Holdout` lacks
claimant      claims and reveals in a competition of version 1
commitments   a commitment for each relayer, on markets that take one claim per entry
texts         warnings about the weaker rules

The pure rules are records: `core.competition.rulesets` for competitions, and `chain.contract_releases` for markets.
"""
