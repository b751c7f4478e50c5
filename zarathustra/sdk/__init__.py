"""The client library for project owners, contributors and operators, with one folder per subject.

`api` has the synchronous API that `zarathustra` exports. All other modules are internal, and mostly asynchronous.
"""
