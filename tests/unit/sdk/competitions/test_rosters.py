"""Tests of rosters in the layouts of school systems, of their keys, and of the text that goes into spreadsheets."""

from io import BytesIO
from unittest.mock import Mock

import openpyxl
import pytest

from zarathustra.core.errors import Invalid
from zarathustra.core.findings import Rule, parse_accept
from zarathustra.sdk.competitions.host.grading import to_file_stem
from zarathustra.sdk.competitions.host.invitations import Issuer
from zarathustra.sdk.competitions.host.roster_keys import NO_NAMES, ROW_NUMBERS, assign_earlier_keys, assign_keys
from zarathustra.sdk.competitions.host.roster_records import RosterRecord, load_record
from zarathustra.sdk.competitions.host.roster_rows import Person, parse_roster
from zarathustra.sdk.competitions.host.rosters import find_person, load_roster

ZOE = Person("Zoë Lee", "007", "zoe@example.org")


def read(text, encoding="utf-8", **options):
    return assign_keys(load_roster(parse_roster(text.encode(encoding))), **options)


def list_keys(keyed):
    return [one.key for one in keyed.people]


@pytest.mark.parametrize(
    ("text", "encoding", "expected"),
    [
        ('"First name","Last name","ID number","Email address"\r\nZoë,Lee,007,zoe@example.org\r\n', "utf-8-sig", [ZOE]),
        ("Last Name\tFirst Name\tUsername\tStudent ID\tEmail\nLee\tZoë\tzl\t007\tzoe@example.org\n", "utf-16", [ZOE]),
        ("sep=;\nKurs 7\n\nName;Vorname;Matrikelnummer;E-Mail\nLee;Zoë;007;zoe@example.org\n;;;\n", "utf-8-sig", [ZOE]),
        ("Name,ID,Email,Section\nZoë Lee,007,zoe@example.org,A\nZoë Lee,007,zoe@example.org,B\n", "utf-8", [ZOE]),
        (
            'Student,ID,SIS User ID,Quiz\n,,,Muted\n  Points Possible,,,9\n"Lee, Zoë",1,007,\n"Student, Test",2,,\n',
            "utf-8",
            [Person("Lee, Zoë", "007")],
        ),
        ("```text\nAl\nBo\n```\n", "utf-8", [Person("Al"), Person("Bo")]),
        ("```csv\nName,ID,Email\nZoë Lee,007,zoe@example.org\n```", "utf-8", [ZOE]),
        ("Name;Vorname\nJanssen;Jan\n", "utf-8", [Person("Jan Janssen")]),
        ("Name\nLee, Zoë\nLee, Al\n", "utf-8", [Person("Lee, Zoë"), Person("Lee, Al")]),
        ("Lee, Zoë\n\nStudent\n", "utf-8", [Person("Lee, Zoë"), Person("Student")]),
        ("Al,Student\nBo,Student\n", "utf-8", [Person("Al,Student"), Person("Bo,Student")]),
        ("Kurssi\nOpiskelija;Sähköposti\nZoë Lee;zoe@example.org\n", "utf-8-sig", [Person(ZOE.name, "", ZOE.email)]),
        ("Zoë Lee,zoe@example.org\n", "utf-8", [Person(ZOE.name, "", ZOE.email)]),
        ("University e-mail\nzoe@example.org\n", "utf-8", [Person(ZOE.email, "", ZOE.email)]),
    ],
)
def test_export_gives_one_person_for_each_student(text, encoding, expected):
    keyed = read(text, encoding)
    assert (keyed.people, keyed.findings) == (expected, [])


@pytest.mark.parametrize(
    ("text", "named", "keys", "earlier"),
    [
        ("ID,Name,University email\n1,Al,a@x.org\n2,Bo,b@x.org", "'University email'", "a@x.org b@x.org", "1 2"),
        ("ID,Name\n1,Al\n2,Bo", "their names", "Al Bo", "1 2"),
        ("ID,Name\nS101,Al\nS102,Bo", "their names", "Al Bo", "S101 S102"),
        ("ID,Name\n101,Al\n201,Bo", "their names", "Al Bo", "101 201"),
        ("ID,Name\n48213,Al\n90177,Bo", "'ID'", "48213 90177", "48213 90177"),
        ("1.Al\n2)Bo", "plain list", "Al Bo", "1.Al 2)Bo"),
        ("Al,A\nBo,B", "such as 'Al,A'", "Al,A Bo,B", "Al,A Bo,B"),
        ("Student ID,Name\n1,Al\n2,Bo", "their names", "Al Bo", "1 2"),
        ("Student ID,Name\n0401,Al\n0402,Bo", "'Student ID'", "401 402", "0401 0402"),
        ("identifier,github_id,name\na@x.org,1,Al\nb@x.org,,", "'identifier'", "a@x.org b@x.org", "Al b@x.org"),
        ("identifier,github_id,name\nal,1,Al\nbo,,", "'identifier'", "al bo", "Al bo"),
        ("Name,Parent,Email\nAl,p@x.org,a@x.org", "'Email'", "a@x.org", "a@x.org"),
        ("Name,Parent email,Student ID\nAl,p@x.org,77", "'Student ID'", "77", "77"),
        ("Nimi;Posti\nAl;a@x.org", "'Posti'", "a@x.org", "Al;a@x.org"),
        ("学号,姓名\n2021007,李明", "'学号'", "2021007", "2021007,李明"),
    ],
)
def test_new_class_names_one_stable_column_and_earlier_classes_keep_their_keys(text, named, keys, earlier):
    keyed = read(text)
    assert (list_keys(keyed), named in keyed.rule) == (keys.split(), True)
    assert list_keys(assign_earlier_keys(parse_roster(text.encode()))) == earlier.split()


def test_earlier_class_still_takes_each_row_from_another_column_and_warns_of_row_numbers():
    keyed = assign_earlier_keys(parse_roster(b"Name,ID,Email\nAl,7,a@x.org\nBo,8,\nCy,,\nDi,9,none"))
    assert list_keys(keyed) == ["a@x.org", "8", "Cy", "none"]
    assert assign_earlier_keys(parse_roster(b"ID,Name\n1,Al\n2,Bo")).findings == [ROW_NUMBERS]


@pytest.mark.parametrize(
    ("labels", "doubtful"),
    [("Date,,,1 May\nPoints,,,9", ""), (",,Datum,1.5.\n,,Punkte,9", ""), ("Fecha,,,1\nPuntos,,,9", "34")],
)
def test_row_is_named_only_if_it_is_left_out_by_a_guess(labels, doubtful):
    keyed = read(f"Course 7\nLast Name,First Name,Email Address,Quiz\n{labels}\nDate,Al,a@x.org,\nDate,Al,a@x.org,")
    assert list_keys(keyed) == ["a@x.org"]
    assert [one.message.split()[1] for one in keyed.findings] == list(doubtful)
    assert all(one.rule is Rule.DOUBTFUL_ROSTER for one in keyed.findings)


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ("", "1 to"),
        ("Name,Email\n", "1 to"),
        ("Name,Group\nAl,1\nal,2\n", "listed 2 times"),
        ("Name,ID\nAl,1\nAl,2\n", "listed 2 times.*--key.*'ID'"),
        ("Name,Email\nAl,a@x.org\nBo,A@x.org\n", "listed 2 times"),
        ('Name,ID\n"Al,1\nBo,2\n', "unclosed quote"),
        ('Name,ID,Notes\nAl,1,"late\nBo,2,\n', "unclosed quote"),
        ('Email,Name\nb@x.org,"Bo\ne@x.org,Eve\nc@x.org,"Roe, Cy"\n', "unclosed quote"),
        ("No,Name,,No,Name\n1,Al,,2,Bo\n", "two columns 'Name'"),
        ("PK\x03\x04", "as CSV"),
        ("Name,Student ID,Email\nAl,71,a@x.org\nBo,93,n/a\n", r"line 3 .*Bo.*'Email'.*--key.*'Student ID'"),
        ("Name,Email\nAl Lee,\nBo Li,b@x.org\n", "line 2 .*Al Lee"),
        ("Name,Email\nAl,\nBo,b@x.org\n", "line 2 .*Al"),
        ("Name,Home,School\nAl,a@x.org,b@x.org\n", "'Home' and 'School'"),
        ("Sıra;Öğrenci;Numara\n1;Al;7112\n2;Bo;9310\n", "no known heading.*--key.*'Numara'"),
    ],
)
def test_roster_that_would_lose_or_confuse_a_student_is_refused(text, why):
    with pytest.raises(Invalid, match=why):
        read(text)


@pytest.mark.parametrize("footer", ["Total,2", ",Average:,7.5", "kim_previewuser,Kim_PreviewUser"])
def test_totals_and_preview_accounts_get_no_link(footer):
    keyed = read(f"Username,Name\nal,Al\nsum,Bo Sum\n{footer}")
    assert list_keys(keyed) == ["al", "sum"]
    assert keyed.findings == []


@pytest.mark.parametrize(("name", "encoding"), [("Zoë", "cp1252"), ("Иван", "cp1251")])
def test_roster_that_is_not_unicode_is_rejected_with_its_line(tmp_path, name, encoding):
    (tmp_path / "class.csv").write_bytes(f"Name\nAl\n{name}".encode(encoding))

    with pytest.raises(Invalid, match=r'line 3 is not valid UTF-8.*"CSV UTF-8".*class\.csv'):
        load_roster(tmp_path / "class.csv")


@pytest.mark.parametrize(
    ("text", "warning"),
    [
        ('Name,Room,Notes\nAl,A,"late\nBo,B"\n', "line 2 spans several lines"),
        ("Al <a@x.org>; Bo <b@x.org>\nCy <c@x.org>; Di <d@x.org>", "several e-mail addresses"),
        ("Student ID,Quiz\n4711,3", NO_NAMES),
    ],
)
def test_roster_that_may_hide_a_student_gets_a_warning(text, warning):
    assert str(warning) in str(read(text).findings[0])


@pytest.mark.parametrize("assign", [assign_keys, assign_earlier_keys])
@pytest.mark.parametrize(
    ("text", "invited", "keys"),
    [
        ("name,code\n'@ada,x\n'@bo,y\n", [], ["@ada", "@bo"]),
        ("name,status,entries\n'@ada,ranked,1\n'@bo,ranked,2\n", ["@ada", "@bo"], ["@ada", "@bo"]),
        ("name,code\n'@ada,x\n'@bo,y\n", ["'@ada", "@bo"], ["'@ada", "@bo"]),
        ("name,year\n'@ada,1\n@bo,1\n", [], ["'@ada", "@bo"]),
    ],
    ids=["invitations", "grades", "invited with the apostrophe", "not our sheet"],
)
def test_our_own_sheet_gives_the_keys_that_people_were_invited_with(tmp_path, assign, text, invited, keys):
    record = RosterRecord(tmp_path, {key: key for key in invited})
    keyed = assign(parse_roster(text.encode()), record=record)
    assert list_keys(keyed) == keys
    assert not list(record.check_names(keyed.people))


def test_student_is_found_by_an_id_whose_zeros_a_spreadsheet_has_dropped():
    assert find_person(read("Name,Student ID\nAl,6120").people, "006120").name == "Al"


def test_teacher_names_the_column_that_tells_namesakes_apart():
    keyed = read("Name,ID\nAl,1\nAl,2\n", column="id")
    assert (find_person(keyed.people, "2"), keyed.findings) == (Person("Al", "2"), [])
    with pytest.raises(Invalid, match="matches 2 people"):
        find_person(keyed.people, "al")
    with pytest.raises(Invalid, match="no column 'Login'"):
        read("Name,ID\nAl,1\n", column="Login")


def test_workbook_gives_the_keys_of_its_csv_export():
    book, file = openpyxl.Workbook(), BytesIO()
    for row in ([], ["Name", "Student ID"], ["Lee, Zoë", 4711]):
        book.active.append(row)
    book.create_sheet("Section B").append(["Al"])
    book.save(file)
    keyed = assign_keys(parse_roster(file.getvalue()))
    assert list_keys(keyed) == list_keys(read('Name,Student ID\n"Lee, Zoë",004711')) == ["4711"]
    assert "'Section B' is left out" in keyed.findings[0].message


@pytest.fixture
def invite(tmp_path, monkeypatch):
    """Return a function that records a roster as `invite` does, and returns the record."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))

    def save(text, **options):
        keyed = read(text, record=(record := load_record(1, 3, b"seal")), **options)
        record.save(keyed.people, keyed.column)
        return load_record(1, 3, b"seal")

    return save


def test_lab_partners_addresses_are_never_taken_for_the_key(invite):
    rows = "\nAl,b@x.org,a@x.org\nBo,a@x.org,b@x.org"
    record = invite("Name,With,Email" + rows)
    assert list_keys(read("Name,With,Email" + rows, record=record)) == ["a@x.org", "b@x.org"]
    with pytest.raises(Invalid, match="under 'With' and 'Login'"):
        read("Name,With,Login" + rows, record=record)
    assert (
        "was Bo when you invited"
        in next(record.check_names(read("Name,With,Email" + rows, column="With").people)).message
    )


def test_sections_keep_the_key_column_and_a_shared_name_gets_a_warning(invite):
    first, second = "Name,Student ID\nAl,71\nBo,93", "Name,Student ID\nAl,55\nCy,87"
    record = invite(first, column="Name")
    assert "namesake" in record.check_newcomers(read(second, record=record).people)[0].message
    assert list_keys(read(first, record=invite(second))) == ["Al", "Bo"]


def test_later_export_is_checked_against_the_one_that_was_invited(invite):
    invite("Name,Student ID\nBo Li,401\nCy Ng,402")
    record = invite("Name,Student ID\nBo Li,401")

    def check(text):
        people = read(text, record=record).people
        return " ".join(map(str, [*record.check_names(people), *record.check_newcomers(people)]))

    wider = 'Student,Number,Email\n"Ng, Cy",402,c@x.org\nAl Wu,977,a@x.org'
    assert (list_keys(read(wider, record=record)), check(wider)) == (["402", "977"], "")
    assert "'402' was Cy Ng when you invited, and is now Di Ito" in check("Name,Student ID\nBo Li,401\nDi Ito,402")
    assert "was Bo Li when you invited, and is now Bo Wu" in check("Name,Student ID\nBo Wu,401")
    assert "was invited as '401', and is now listed as '555'" in check("Name,Student ID\nBo Li,555")
    assert "'401' was Bo Li when you invited, and is now Al Wu" in check("Name,Student ID\nAl Wu,401\nBo Li,402")
    assert not load_record(1, 4, b"seal").names
    record.path.write_text("{")
    with pytest.raises(Invalid, match="unreadable"):
        load_record(1, 3, b"seal")


@pytest.mark.parametrize("headings", ["Name of the Candidate,Father's Name", "Ad,Soyad"])
def test_reassigned_id_is_refused_under_unknown_headings(invite, headings):
    record = invite(f"Roll,{headings}\n26CS002,Priya,Shah", column="Roll")
    later = read(f"Roll,{headings}\n26CS002,Neha,Rao\n26CS003,Priya,Shah", record=record)
    assert "was Priya when you invited, and is now Neha" in next(record.check_names(later.people)).message


@pytest.fixture
def identify(tmp_path, monkeypatch):
    """Return a function that reads a roster as `invite` or `grades` does, and returns its keys."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))

    def run(text, *, force=False, is_inviting=True, host_grades=True):
        issuer = Issuer(Mock(), 3, Mock(), True, host_grades, load_record(1, 3, b"seal"), Mock())
        keyed = issuer.identify(
            parse_roster(text.encode()), None, accepted=parse_accept(force=force), is_inviting=is_inviting
        )
        if is_inviting:
            issuer.remember(keyed)
        return list_keys(keyed)

    return run


@pytest.mark.parametrize(
    ("first", "later", "why", "host_grades"),
    [
        ("", "Name,Email,Partner\nAl,a@x.org,b@x.org", "Give each a row", True),
        ("", "Al <a@x.org>; Bo <b@x.org>\nCy <c@x.org>; Di <d@x.org>", "several e-mail addresses", True),
        ("", "ID,Name\n1,Al\n2,Bo", "row numbers", False),
        ("Al\nBo", "Al\nCy", "namesake", True),
        ("Name,Email\nAl,a@x.org", "Name,Email\nAl,al@x.org", "another link", True),
    ],
)
def test_roster_that_loses_a_student_stops_only_new_links(identify, first, later, why, host_grades):
    if first:
        identify(first)
    with pytest.raises(Invalid, match=f"(?s){why}.*--accept"):
        identify(later, host_grades=host_grades)
    keys = identify(later, host_grades=host_grades, is_inviting=False)
    assert identify(later, host_grades=host_grades, force=True) == keys
    assert identify(later, host_grades=host_grades) == keys


def test_changed_name_under_an_id_stops_grading_until_the_host_accepts_it(identify):
    identify("Name,Student ID\nBo Li,401")
    renamed = "Name,Student ID\nBo Wu,401"
    for is_inviting in (True, False):
        with pytest.raises(Invalid, match="is now Bo Wu"):
            identify(renamed, is_inviting=is_inviting)
    assert identify(renamed, is_inviting=False, force=True) == identify(renamed, force=True) == ["401"]
    assert identify(renamed, is_inviting=False) == ["401"]


def test_new_surname_under_the_same_address_is_the_same_student(identify):
    assert identify("Name,Email\nBo Li,b@x.org") == identify("Name,Email\nBo Wu,b@x.org")


def test_student_whose_line_has_changed_is_reported_as_absent(invite):
    record = invite("Ida,A\nLeo,B")
    assert (
        "lacks 1 of the people whom you have invited, such as 'Leo,B'"
        in record.check_absent(read("Ida,A\nLeo,C").people)[0]
    )
    assert not record.check_absent(read("Leo,B\nIda,A\nUma,A").people)


def test_machine_without_the_record_warns_that_ids_are_unchecked(invite):
    by_id, empty = "Name,Student ID\nBo Li,401", load_record(1, 4, b"seal")
    assert "no record" in empty.check_without_record(read(by_id).people)[0]
    assert not empty.check_without_record(read("Name,Email\nBo Li,b@x.org").people)
    assert not invite(by_id).check_without_record(read(by_id).people)


def test_partner_without_a_row_is_reported():
    pair = "Name,Email,Partner email,Parent email\nAl,a@x.org,B@x.org,p@x.org"
    (warning,) = read(pair).findings
    assert "under 'Partner email', such as 'B@x.org'" in warning.message
    assert not read(f"{pair}\nBo,b@x.org,a@x.org,q@x.org").findings


def test_file_name_keeps_combining_marks_but_no_path():
    stems = {"प्रिया शर्मा": "प्रिया-शर्मा", "கவிதா": "கவிதா", "../Lee, Zoe\u0308": "Lee-Zoe\u0308", "/": "unknown"}
    assert {name: to_file_stem(name) for name in stems} == stems
