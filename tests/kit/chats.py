"""Short support chats, whose answers an adapter can learn."""

import json
from pathlib import Path


def build_chats(count: int, start: int = 0) -> list[dict]:
    def chat(number: int) -> list[dict]:
        turns = [("system", "Support"), ("user", f"Order {number}?"), ("assistant", "It ships today.")]
        turns += [("user", "Thanks"), ("assistant", "Bye!")] if number % 5 == 0 else []
        return [{"role": role, "content": content} for role, content in turns]

    return [{"messages": chat(number)} for number in range(start, start + count)]


def write_lines(path: Path, rows: list[dict]) -> Path:
    path.write_text("".join(json.dumps(row) + "\n" for row in rows))
    return path
