"""`python -m devnet chaos`: injects failures while contributors submit models, and then checks the results."""
