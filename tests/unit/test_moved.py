"""Programs written for an earlier release import modules by their old names."""

from importlib import import_module
from pkgutil import iter_modules

from zarathustra import sdk
from zarathustra.moved import MOVED


def test_import__old_name__is_the_module_itself() -> None:
    packages = {old.rpartition(".")[0] for old in MOVED}
    modules = {old: new for old, new in MOVED.items() if old not in packages}
    assert [old for old, new in modules.items() if import_module(old) is not import_module(new)] == []


def test_import__module_that_became_a_package__has_what_it_had() -> None:
    from zarathustra.bus.kafka import KafkaConsumer
    from zarathustra.duty.blocks import BlockClock

    assert (KafkaConsumer.__module__, BlockClock.__module__) == (
        "zarathustra.bus.kafka.member",
        "zarathustra.operator.chain_state.head",
    )


def test_iter_modules__sdk__lists_old_names_once() -> None:
    names = [module.name for module in iter_modules(sdk.__path__, "zarathustra.sdk.")]
    assert len(set(names)) == len(names)
    assert {name for name in MOVED if name.startswith("zarathustra.sdk.")} < set(names)
