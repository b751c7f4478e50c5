"""Prepares the processes that run an `evaluator/13`, before any code of the owner's."""

from importlib import import_module
from typing import Final

from tokenizers import Tokenizer, decoders, models, normalizers, pre_tokenizers

from zarathustra.formats.evaluators.data_set import read_arrays
from zarathustra.formats.tokenizer_settings import TokenizerSettings
from zarathustra.scoring.language.text import TextCodec, load_codec

_TEMPLATE: Final = "{% for message in messages %}{{ strftime_now('%d %b') + message | tojson }}{% endfor %}"
# Jinja imports these inside its functions, and the sandbox has no files.
_LAZY_IMPORTS: Final = ("encodings.unicode_escape", "jinja2.debug", "pprint", "textwrap")


def warm_up() -> None:
    """Use both libraries once. `tokenizers` then has the random keys of its hash tables, which the sandbox denies."""
    for name in _LAZY_IMPORTS:
        import_module(name)
    tokenizer = Tokenizer(models.BPE({"a": 0, "aa": 1}, [("a", "a")]))
    tokenizer.normalizer, tokenizer.decoder = normalizers.NFC(), decoders.ByteLevel()
    tokenizer.pre_tokenizer = pre_tokenizers.ByteLevel()
    tokenizer.add_special_tokens(["<end>"])
    codec = TextCodec(tokenizer.to_str().encode(), TokenizerSettings([], [2], {}, _TEMPLATE))
    codec.decode(codec.encode_prompt([{"role": "user", "content": "aaa<end>"}]))


def reproduces_tokenizer(data: bytes) -> bool:
    """Return whether this machine's library reads the tokenizer in a data file, and gives the recorded tokens."""
    try:
        return load_codec(read_arrays(data)).reproduces_probes()
    except MemoryError:
        raise
    except Exception:  # noqa: BLE001  (the library raises no narrower class for a file of a later version)
        return False
