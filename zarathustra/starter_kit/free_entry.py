"""The parts of `brief.md` for a competition that can be entered for free, through a relayer."""

from typing import Final

from zarathustra.core.formatting.classes import HOST_GRADES_RULE

FREE_RULES: Final = """\
This is a competition with at most one winner. Entering is free: a relayer pays the gas. You register a hash of your
entry before the deadline. The host then releases the test set, and you score your entry on it yourself. If it beats
the baseline, you send it to the relayer, which claims that gain for you and puts up the bond. Operators verify the
best claim, and its author is paid. Your entry stays on your machine until the deadline has passed.

{promise}"""

FREE_ACCOUNT: Final = """\
```sh
zarathustra network add default {source}
```

You need no key and no ETH: `submit` creates an account. If you have one with ETH, it pays its own gas and its own bond
of {bond}, unless you add `--free` or name a wallet."""

FREE_STEPS: Final = """\
## 5. Submit before {deadline}

```sh
zarathustra submission submit {project_id} project-{project_id}/{model}{join}
zarathustra project leaderboard {project_id}
```

If the competition has a public leaderboard, this prints your score and place. Add
`--name NAME` to appear by name, and `--notify ADDRESS` for reminders by e-mail or webhook.

{counting} Keep the file, and save your secret
with `zarathustra account backup`. With both, you can win from any machine.

## 6. Come back after the deadline

```sh
zarathustra submission resume --wait
```

**Run this {claim_period}, or you cannot win.** The host can release the test set
{release}.{check}

The command scores your entry locally, bit for bit as operators will, and reports the score for the final ranking. If
it beats the baseline, the command sends it to the relayer, and tells you when you can go offline. If the relayer fails
to claim, it tells you how to claim with a bond of your own. It is safe to stop it and run it again.

If you cannot come back, add `--leave-with-relayer YOUR_WALLET` to `submit`. The relayer then gets your entry at once,
and sends any prize to that address. You must trust it: it could register a copy and take the prize."""


ENCRYPTED_RULES: Final = """\
This is a competition with at most one winner. Entering is free, and takes one command. It registers a hash of your
entry, and leaves the entry with relayers, encrypted with a key that is released with the test set. The relayers then
score all entries, and claim the prize for the best. Operators verify that claim, and the prize goes to your wallet.

{promise}"""

CLASS_RULES: Final = """\
This competition is by invitation. Your entries are stored encrypted, and are scored and ranked once the test set is
released. The host can move the deadline later: `zarathustra project show` has the current one."""

GRADED_CLASS_RULES: Final = f"""\
This class is by invitation, and your entries are stored encrypted. {HOST_GRADES_RULE} There is a final ranking only if
the test set is released. The host can move the deadline later: `zarathustra project show` has the current one."""

CLASS_ACCOUNT: Final = """\
```sh
zarathustra account join "YOUR_LINK"{private}
```

Your join link is your account on every device, so keep it to yourself. If the host sent you a code instead, run
`zarathustra network add default {source}`, and add `--join YOUR_CODE` to your first `submit`."""

ENCRYPTED_STEPS: Final = """\
## 5. Submit before {deadline}

```sh
zarathustra submission submit {project_id} project-{project_id}/{model}{join}{pay_to}
```

Once the command says that you do not have to come back, you are done. If the competition has a public leaderboard, it
also prints your score and place. Add `--name NAME` to appear by name, and `--notify ADDRESS` to get the result by
e-mail or webhook.

{counting} `zarathustra account backup` saves the secret that restores your account on any machine.

## 6. See the result

```sh
zarathustra project leaderboard {project_id}
```

The host can release the test set {release}. The final ranking appears soon after."""

COMING_BACK: Final = """

## 7. If you keep your entry at home

With `--pay` and no wallet, or if `submit` says so, your entry stays on your machine. **You must then run
`zarathustra submission resume --wait` {claim_period}, or you cannot win.** Afterwards, withdraw the prize:"""
