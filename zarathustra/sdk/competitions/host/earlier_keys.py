"""The roster keys of release 0.6.0, which chose a column for each row.

Every competition without the rule `hostGrades` derives its join codes from these keys, so they must never change.
"""

from collections.abc import Mapping
from typing import Final

from zarathustra.formats.metadata import clean_text
from zarathustra.sdk.competitions.host.roster_tables import find_known_header, list_lines, normalize_heading, split_rows

HEADINGS: Final = {
    "email": "email emailaddress studentemail emailadresse mail courriel adressedecourriel correo direccióndecorreo",
    "id": "studentid studentnumber sisuserid orgdefinedid idnumber matrikelnummer username sisloginid userid id",
    "name": "fullname studentname student displayname name",
    "first": "firstname givenname forename vorname prénom nombre",
    "last": "lastname surname familyname nachname nom nomdefamille apellidos apellido",
}


def find_earlier_keys(text: str) -> dict[int, str]:
    """Return each row's key by its line number. Without a known heading, the whole line is the key."""
    rows = find_known_header(split_rows(text), frozenset(" ".join(HEADINGS.values()).split()))
    if rows is None:
        return list_lines(text)
    header = [normalize_heading(one) for one in rows[0][1]]
    return {line: _choose_key(dict(zip(header, cells, strict=False))) for line, cells in rows[1:]}


def _choose_key(row: Mapping[str, str]) -> str:
    def get(field: str) -> str:
        return clean_text(next(filter(None, map(row.get, HEADINGS[field].split())), ""))

    first, last = get("first"), get("last") or get("name")
    has_full_name = {*first.split()} < {*get("name").split()}
    return get("email") or get("id") or (get("name") if has_full_name else f"{first} {last}".strip())
