"""The training script of a competition on chats: that of any pinned base, on the owner's published rows."""

from typing import Final

from zarathustra.formats.metadata import CHATS
from zarathustra.formats.pinned_base import PinnedBase
from zarathustra.starter_kit.adapter_training import build_adapter_script
from zarathustra.starter_kit.scripts import Script, Step

LOAD: Final = """
model = zarathustra.load_module(FOLDER, base=BASE)
tokenizer = transformers.AutoTokenizer.from_pretrained(BASE or {repository!r}, revision={commit!r})
"""
ROWS: Final = Step(
    "Read the owner's rows. Only the assistant's turns count, so each becomes the completion of the turns before it.",
    f"""
def split_turns(row):
    chat = row.pop("messages", None)
    if chat is None:
        return [row]
    answers = [turn for turn in range(1, len(chat)) if chat[turn]["role"] == "assistant"]
    return [dict(row, prompt=chat[:turn], completion=[chat[turn]]) for turn in answers]


published = datasets.Dataset.from_json(str(FOLDER / "{CHATS}")).shuffle(seed=0)
chosen = published.select(range(min(ROWS, len(published))))
rows = datasets.Dataset.from_list([part for row in chosen for part in split_turns(row)])
""",
)


def build_chat_script(base: PinnedBase) -> Script:
    code = LOAD.format(repository=base.repository, commit=base.commit or None)
    return build_adapter_script(
        Step("Load the pinned base with the baseline's adapter, and its tokenizer.", code), ROWS
    )
