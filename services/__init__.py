"""The network's services. Each one wires up parts of the library; they use Kafka topics and never import each other."""

import zarathustra.compat  # noqa: F401  (installs the import hook for old module paths)
