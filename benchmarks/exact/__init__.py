"""Checks that the bit-exact engines give the same bits with other libraries, thread counts and CPUs."""
