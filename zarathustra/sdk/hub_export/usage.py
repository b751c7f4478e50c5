"""The code that a model card shows, and the notes that explain it. No word of the owner's gets into either."""

from typing import Final

STATE_DICT_CODE: Final = """\
from safetensors.torch import load_file

model.load_state_dict(load_file(f"{folder}/model.safetensors"))"""
STATE_DICT_NOTE: Final = "For PyTorch, `model` must be a new instance of the owner's class."
SOURCE_NOTE: Final = (
    " `model.py` describes the owner's model. Use the same settings, such as the activation or the number of heads, "
    "because loading checks only names and shapes. The description can be incomplete, so check your class once with "
    "`zarathustra.load_champion` on the pulled project, which compares outputs. "
    "Nobody has checked `model.py`, so read it before you import it."
)
CALL_WARNING: Final = (
    " **The score may not be that of a plain `model(x)`.** If `model.py` has a function that takes the model and its "
    "inputs, use that, because it may normalize them. The owner can also have chosen another method than `forward`."
)

TEXT_NOTE: Final = (
    " The score is that of greedy generation: call `model.generate` with `do_sample=False` and "
    "`max_new_tokens={max_new_tokens}`. Use `tokenizer = AutoTokenizer.from_pretrained(folder)`, and pass "
    "`eos_token_id=tokenizer.eos_token_id` too. **Write your prompts exactly as `tasks(rng, n)` in `evaluator.py` "
    "does**, and apply the chat template only to prompts that are messages. Nobody has checked that file."
)
PINNED_CODE: Final = """\
import peft
from transformers import AutoModelForCausalLM, AutoTokenizer

tokenizer = AutoTokenizer.from_pretrained({tokenizer_source})
base_model = AutoModelForCausalLM.from_pretrained({source}, dtype="float32")
model = peft.PeftModel.from_pretrained(base_model, str(folder)).eval()"""
PINNED_NOTE: Final = "This is a LoRA adapter for `{base}`, and the score holds for exactly that revision."
LOCAL_BASE_NOTE: Final = (
    " That base is not on the Hub: `base_folder` is the path of your copy of it. `AutoPeftModelForCausalLM` looks for"
    " it in `{path}`."
)

SB3_CODE: Final = """\
from safetensors.torch import load_file

model.policy.load_state_dict(load_file(f"{folder}/model.safetensors"))"""
SB3_NORMALIZED_CODE: Final = """\
from safetensors.torch import load_file

state, env = load_file(f"{folder}/model.safetensors"), model.get_vec_normalize_env()
env.clip_obs, env.epsilon = state.pop("vec_normalize.clip").item(), state.pop("vec_normalize.epsilon").item()
for key in env.norm_obs_keys or [""]:
    running, suffix = (env.obs_rms[key], f"_{key}") if key else (env.obs_rms, "")
    for name in ("mean", "var", "count"):
        setattr(running, name, state.pop(f"vec_normalize.{name}{suffix}").double().numpy())
env.training = False
model.policy.load_state_dict(state)"""
SB3_NOTE: Final = "`model` must be a Stable-Baselines3 model like the owner's, with a VecNormalize if that has one."

# `PeftModel.from_pretrained` would skip tensors that it does not expect, and would keep the base's own weights.
ADAPTER_CODE: Final = """\
import peft
from safetensors.torch import load_file

config = peft.PeftConfig.from_pretrained(str(folder))
{build}
state = load_file(f"{{folder}}/frozen.safetensors") | load_file(f"{{folder}}/trained.safetensors")
assert not model.load_state_dict(state, strict=False).unexpected_keys, "this is not the owner's base model"
loaded = {{tensor for name, tensor in model.state_dict(keep_vars=True).items() if name in state}}
assert loaded.issuperset(model.parameters()), "this base model has more layers than the owner's\""""
WRAP: Final = "model = peft.get_peft_model(base_model, config)"
WRAP_WITH_ENCODER: Final = f"config.inference_mode = False  # otherwise peft leaves out the prompt's encoder\n{WRAP}"
INJECT: Final = "model = peft.inject_adapter_in_model(config, base_model)"
ADAPTER_NOTE: Final = (
    "`base_model` must be the owner's model without its adapter, in float32. The score holds for the base weights in "
    "`frozen.safetensors`. They can differ from the Hub's, for example if the checkpoint lacks a layer."
)

# The weights come last, because an attribute may share their memory.
ATTRIBUTES_CODE: Final = """\
import runpy

{setup}
runpy.run_path(f"{{folder}}/attributes.py")["restore"](model, folder)  # the tensors that a state dict lacks
{load}"""

ONNX_CODE: Final = """\
import numpy
import onnxruntime

session = onnxruntime.InferenceSession(f"{{folder}}/model.onnx")


def model(*batches):
    names = [item.name for item in session.get_inputs()]
    arrays = map(numpy.asarray, batches, {dtypes})
    return session.run(None, dict(zip(names, arrays))){selection}"""
ONNX_NOTE: Final = (
    "`model.onnx` is the function that was scored, and needs no class. It takes {takes}, and returns {returns}, "
    "in the same order as the owner's model."
)
