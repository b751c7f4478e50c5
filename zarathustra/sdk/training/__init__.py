"""Support for a contributor's training script: the starter kit, and access to a pulled project's rows."""
