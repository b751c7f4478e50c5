"""The shared parts of the training scripts that fine-tune a pretrained model."""

from dataclasses import dataclass
from typing import Final

from zarathustra.starter_kit.scripts import VALIDATE, Step

SETTINGS: Final = """\
FOLDER = {{folder}}  # the project's files
PRETRAINED = "{pretrained}"  # any model within the project's ceilings will do
EPOCHS = {epochs}
SECONDS = 600  # the time limit for training
LEARNING_RATE = {rate:g}
BATCH_SIZE = 32
DEVICE = "cuda" if torch.cuda.is_available() else "cpu"
torch.manual_seed(0)"""

TRAINING: Final = """
optimizer = torch.optim.AdamW(model.to(DEVICE).train().parameters())
steps, step, start = EPOCHS * cut / BATCH_SIZE, 0, time.monotonic()
while (share := max(step / steps, (time.monotonic() - start) / SECONDS)) < 1:
    optimizer.param_groups[0]["lr"] = LEARNING_RATE * min(10 * share + 0.1, 1 - share)  # warm-up, then linear decay
    batch = torch.randint(cut, (BATCH_SIZE,))
    optimizer.zero_grad()
    {loss}.backward()
    optimizer.step()
    step += 1
    if step % 50 == 0:
        print(f"{{share:.0%}} of the training is done", flush=True)
model.cpu().eval()
{finish}
path = project.save(model)
print(f"on {{held_out:,}} validation rows: {{project.score(path, slice(-held_out, None))}}")
print(f"the model is in {{path}}")
"""


@dataclass(frozen=True)
class Guide:
    """The part of a brief that describes the pulled folder, and the package that its script needs besides torch."""

    attachment: str  # the file by which a project of this kind is recognized
    folder: str
    package: str


def build_training_step(loss: str, finish: str = "") -> Step:
    return Step(f"Fine-tune, and write the file to submit. {VALIDATE}", TRAINING.format(loss=loss, finish=finish))
