from dataclasses import replace
from itertools import pairwise

import pytest
from hypothesis import given
from hypothesis import strategies as st

from zarathustra.core.errors import Invalid
from zarathustra.core.reasons import Reason
from zarathustra.core.sealing import Recipients, Seller, is_usable_key
from zarathustra.core.types import MAX_OPERATORS
from zarathustra.formats.sealed_model import (
    MAGIC,
    MAX_OVERHEAD_BYTES,
    Header,
    StreamOpener,
    derive_model_key,
    derive_operator_key,
    find_model_key,
    hash_key,
    open_model,
    read_header,
    seal_model,
)

OPERATORS = [derive_operator_key(bytes([number]) * 32) for number in (1, 2, 3)]
RECIPIENTS = Recipients(4, tuple(operator.public for operator in OPERATORS))
SELLER = Seller(b"m" * 20, 9, b"c" * 20)
KEY, MODEL = b"k" * 32, b"the weights of a model"
FILE = seal_model(MODEL, KEY, SELLER, RECIPIENTS)
HEADER = Header(SELLER, hash_key(KEY), RECIPIENTS)


def judge(file, operator):
    """Return what an operator concludes, if the chain says that the file's header must be `HEADER`."""
    try:
        if read_header(file) != HEADER:
            return "relabelled"
        return open_model(file, find_model_key(file, operator))
    except Invalid as error:
        return error.reason, str(error)


@given(model=st.binary(max_size=300), key=st.binary(min_size=32, max_size=32))
def test_every_recipient_reads_the_model_and_nobody_else_finds_a_key(model, key):
    file = seal_model(model, key, SELLER, RECIPIENTS)
    assert {open_model(file, find_model_key(file, operator)) for operator in OPERATORS} == {model}
    assert find_model_key(file, derive_operator_key(b"x" * 32)) is None


def test_all_operators_refuse_any_changed_byte_or_length_alike():
    changed = [FILE[:at] + bytes([FILE[at] ^ 0x81]) + FILE[at + 1 :] for at in range(len(FILE))]
    for file in [*changed, *(FILE[:length] for length in range(len(FILE))), FILE + b"\0"]:
        verdict, *others = {judge(file, operator) for operator in OPERATORS}
        assert not others
        assert verdict == "relabelled" or verdict[0] is Reason.BAD_SEAL


@given(start=st.integers(0, len(FILE)), rest=st.binary(max_size=600), key=st.binary(max_size=40))
def test_arbitrary_bytes_and_keys_raise_only_invalid(start, rest, key):
    with pytest.raises(Invalid) as error:
        open_model(FILE[:start] + rest, key + b"!")
    assert error.value.reason is Reason.BAD_SEAL


@given(
    cuts=st.lists(st.integers(0, len(FILE)), max_size=6), damaged=st.none() | st.integers(HEADER.size, len(FILE) - 1)
)
def test_stream_gives_the_model_however_it_is_cut_and_notices_damage(cuts, damaged):
    file = FILE if damaged is None else FILE[:damaged] + bytes([FILE[damaged] ^ 1]) + FILE[damaged + 1 :]
    opener = StreamOpener(file, KEY, len(file))
    model = b"".join(opener.decrypt(file[start:end]) for start, end in pairwise([0, *sorted(cuts), len(file)]))
    if damaged is None:
        opener.verify()
        assert (model, opener.model_size) == (MODEL, len(MODEL))
    else:
        with pytest.raises(Invalid):
            opener.verify()


def test_copier_cannot_put_its_name_on_a_file_even_with_valid_copies_of_the_key():
    copier = replace(SELLER, contributor=b"t" * 20)
    relabelled = seal_model(b"", KEY, copier, RECIPIENTS)[: HEADER.size] + FILE[HEADER.size :]
    with pytest.raises(Invalid):
        open_model(relabelled, KEY)


def test_sealing_again_for_other_operators_encrypts_no_second_message():
    again = seal_model(MODEL, KEY, SELLER, Recipients(5, RECIPIENTS.keys[:1]))
    assert again[read_header(again).size :] == FILE[HEADER.size :]
    assert MODEL not in FILE
    assert KEY not in FILE


def test_key_depends_on_everything_that_is_encrypted_or_authenticated():
    keys = [
        derive_model_key(b"s" * 32, 1, SELLER, MODEL),
        derive_model_key(b"t" * 32, 1, SELLER, MODEL),
        derive_model_key(b"s" * 32, 2, SELLER, MODEL),
        derive_model_key(b"s" * 32, 1, SELLER, MODEL + b"!"),
        derive_model_key(b"s" * 32, 1, replace(SELLER, market=b"n" * 20), MODEL),
        derive_model_key(b"s" * 32, 1, replace(SELLER, project_id=10), MODEL),
        derive_model_key(b"s" * 32, 1, replace(SELLER, contributor=b"d" * 20), MODEL),
    ]
    assert len(set(keys)) == len(keys)


def test_header_for_the_largest_set_fits_the_allowance():
    recipients = Recipients(1, RECIPIENTS.keys[:1] * MAX_OPERATORS)
    file = seal_model(bytes(MAX_OVERHEAD_BYTES), KEY, SELLER, recipients)
    assert file.startswith(MAGIC)
    assert len(file) <= 2 * MAX_OVERHEAD_BYTES
    assert read_header(file[:MAX_OVERHEAD_BYTES]).recipients == recipients


@pytest.mark.parametrize("public", [bytes(32), (1).to_bytes(32, "little"), (2**255 - 20).to_bytes(32, "little")])
def test_key_of_small_order_is_unusable(public):
    assert is_usable_key(OPERATORS[0].public)
    assert not is_usable_key(public)
    with pytest.raises(Invalid):
        seal_model(MODEL, KEY, SELLER, Recipients(1, (public,)))
