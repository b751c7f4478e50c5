"""The client library for project owners, contributors and operators. Most of it is asynchronous.

`facade` has the synchronous API that `zarathustra` exports. The `.pyi` files are generated stubs for the import paths
of earlier releases; see `zarathustra.moved`.
"""

__path__.append(__name__)  # so that `pkgutil` lists the old paths too
