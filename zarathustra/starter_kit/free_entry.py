"""The parts of `brief.md` for a competition that can be entered for free, through a relayer."""

from typing import Final

FREE_RULES: Final = """\
This is a competition with at most one winner. Entering is free: a relayer pays the gas. You register a hash of your
model before the deadline. The owner then releases the test set, and you score your model on it yourself. If it beats
the baseline, you send it to the relayer, which claims that gain for you and puts up the bond. Operators verify the
best claim, and its author is paid. Your model stays on your machine until the deadline has passed.

{promise}"""

FREE_ACCOUNT: Final = """\
```sh
zarathustra network add default network.json
```

You need no key and no ETH: `submit` creates an account. If you have one with ETH, it pays its own gas and its own bond
of {bond}, unless you add `--free`."""

FREE_STEPS: Final = """\
## 5. Submit before {deadline}

```sh
zarathustra submission submit {project_id} project-{project_id}/{model}
zarathustra project leaderboard {project_id}
```

If the competition has a public leaderboard, this prints your score and place. No money depends on them. Add
`--name NAME` to appear by name, and `--notify ADDRESS` for reminders by e-mail or webhook.

You can submit several times; the best entry on the test set counts. Back up `~/.config/zarathustra`: you cannot win
without your key and the copy of your entry there.

## 6. Come back after the deadline

```sh
zarathustra submission resume --wait
```

**Run this {claim_period}, or you cannot win.** The owner can release the test set
{release}.{check}

The command scores your entry locally, bit for bit as operators will, and reports the score for the final ranking. If
it beats the baseline, the command sends it to the relayer, and tells you when you can go offline. If the relayer fails
to claim, it tells you how to claim with a bond of your own. It is safe to stop it and run it again.

If you cannot come back, add `--leave-with-relayer YOUR_WALLET` to `submit`. The relayer then gets your entry at once,
and sends any prize to that address. You must trust it: it could register a copy and take the prize."""
