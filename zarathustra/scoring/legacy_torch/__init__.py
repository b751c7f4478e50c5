"""The engines `cpu` and `cuda`: torch on one pinned code path, and a guard against scores that rounding decides.

Only projects that name no exact engine need this folder.
"""
