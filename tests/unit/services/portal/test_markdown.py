"""Tests for rendering project descriptions: untrusted Markdown, and the column formulas written by 0.2.0."""

import re

import pytest

from services.portal.pages.description import parse_description, write_description
from services.portal.pages.markdown import MAX_HTML, render_markdown, summarize_markdown
from zarathustra.formats.metadata import MAX_TEXT

CARAT, CUT = "carat: (value − 0.79794) / 0.474007", "cut: 1 for Fair, then for Very Good"
PRICE = "price: (value − 3932.8) / 3989.4"


def test_markdown_is_rendered_below_the_pages_heading_levels() -> None:
    html = render_markdown("# Goal\n**Cheap** `x`\n### Data\n|a|\n|-|\n|1|\n\n[bank.com](https://example.org/a)")
    for part in ("<h3>Goal</h3>", "<strong>Cheap</strong> <code>x</code>", "<h4>Data</h4>", "<td>1</td>"):
        assert part in html
    assert 'rel="nofollow noopener noreferrer ugc">bank.com <small>(example.org)</small></a>' in html


@pytest.mark.parametrize(
    "text",
    [
        "<script>alert(1)</script>",
        "<img src=x onerror=alert(1)>",
        '</div></section><form action="https://example.org"><input>',
        "<svg><style>*{display:none}</style></svg><!--",
        "[a](javascript:alert(1)) [b](JaVa&#x53;cript:alert(1)) <javascript:alert(1)>",
        "[a](data:text/html,x) ![b](data:image/png;base64,AAAA)",
        "[a](/account) [b](//example.org) [c](https://portal.example@example.org/)",
        "[a][b]\n\n[b]: vbscript:x",
        '```"><script>alert(1)</script>\n</code></pre><script>\n```',
        "|a|\n|:-:|\n|<iframe src=x>|",
        "abc&#x202e;def",
    ],
)
def test_malicious_markdown_leaves_no_active_markup(text: str) -> None:
    html = render_markdown(text)
    tags = {tag.removesuffix(' tabindex="0"') for tag in re.findall(r"</?([^>]*)>", html)}
    assert tags <= {"p", "pre", "code", "table", "thead", "tbody", "tr", "th", "td"}
    assert "\u202e" not in html


def test_remote_image_becomes_a_link_without_other_attributes() -> None:
    html = render_markdown('![plot](https://example.org/a.png "x\\" onload=\\"alert(1)")')
    assert re.findall(r" ([a-z]+)=", html) == ["href", "rel"]
    assert "<img" not in html


@pytest.mark.parametrize(
    "text",
    [
        "|a" * 1_000 + "\n" + "|-" * 1_000 + "\n" + "b\n" * 1_900,
        f"[a]: https://example.org/{'x' * 3_000}\n\n" + "[a] " * 1_200,
        ">" * MAX_TEXT,
    ],
    ids=["table", "references", "quotes"],
)
def test_rendered_size_of_expanding_markdown_is_bounded(text: str) -> None:
    assert len(render_markdown(text)) <= MAX_HTML


def test_summary_is_the_first_paragraph_as_plain_text() -> None:
    assert summarize_markdown("# Goal\nPredict **the**\n[price](https://example.org).\n\nMore") == "Predict the price."


@pytest.mark.parametrize(
    ("description", "shown"),
    [
        (f"{CARAT}\n{CUT}\n{PRICE}", "Predict `price` from 2 columns: `carat` and `cut`."),
        (f"Price my diamonds.\n{CARAT}\n{PRICE}", "Price my diamonds."),
        ("image: from 0 to 1\npet: 0 = cat, 1 = dog", "Predict `pet` from `image`. There are 2 classes: `cat` and"),
        (f"{CARAT}\nmine: 0 = a, 1 = b, … 40 classes", "Predict `mine` from `carat`. There are 40 classes: `a`, `b`,"),
        ((f"{CARAT}\n" * 300)[:MAX_TEXT], "Predict the target from more than 222 columns."),
        ("Smoker: 1 for yes\nThat is all.", "Smoker: 1 for yes\nThat is all."),
    ],
    ids=["table", "own text", "images", "many classes", "cut off", "prose"],
)
def test_description_from_version_0_2_0_starts_with_the_problem_statement(description: str, shown: str) -> None:
    text = write_description(parse_description(description))
    assert text.startswith(shown)
    assert "(value" not in text
