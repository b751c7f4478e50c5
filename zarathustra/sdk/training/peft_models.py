"""Loads a pinned base with an adapter in transformers and peft, which are imported only here."""

from importlib import import_module
from importlib.util import find_spec
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.formats.decoder.adapter import parse_adapter, unpack_adapter
from zarathustra.formats.language_model import PinnedModel
from zarathustra.formats.parameters import get_adapter_rules


def require_libraries() -> None:
    """Raise Invalid unless transformers and peft are installed."""
    if missing := [name for name in ("transformers", "peft") if find_spec(name) is None]:
        why = f"a project on a language model needs {' and '.join(missing)}: pip install transformers peft"
        raise Invalid(Reason.BAD_SETTING, why).with_own_remedy()


def load_base(source: Path) -> Any:
    """Load a base's verified folder in float32, in which operators compute."""
    require_libraries()
    loader = import_module("transformers").AutoModelForCausalLM
    return loader.from_pretrained(source, dtype="float32", trust_remote_code=False, use_safetensors=True)


def attach_adapter(pretrained: Any, model: PinnedModel, parameters: bytes) -> Any:
    """Return a trainable peft model with a packed adapter.

    An adapter that changes nothing could learn nothing, so it becomes a new one of the project's rank on all layers.
    """
    peft, rules = import_module("peft"), get_adapter_rules(model)
    if model.base.commit:
        pretrained.name_or_path = rules.repository  # peft records it as the base's name
    if not any(lora.b.any() for lora in parse_adapter(parameters, rules).modules.values()):
        sizes = {"r": model.rank, "lora_alpha": 2 * model.rank}
        config = peft.LoraConfig(**sizes, target_modules="all-linear", task_type="CAUSAL_LM")
        return peft.get_peft_model(pretrained, config, revision=rules.revision or None)
    with TemporaryDirectory() as folder:
        for name, content in unpack_adapter(parameters, rules).items():
            Path(folder, name).write_bytes(content)
        return peft.PeftModel.from_pretrained(pretrained, folder, is_trainable=True)
