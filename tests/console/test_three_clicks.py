"""From "something is wrong" to the failing message in two clicks, and to its way back in the third.

The pictures of docs/guides/console.md are made here: LEVADA_PICTURES=docs/images pytest tests/console/test_three_clicks.py
"""

import os
from pathlib import Path


def test_the_third_click_sends_it_back(troubled, visit, tmp_path):
    directory = Path(os.environ.get("LEVADA_PICTURES", tmp_path))
    visitor = visit(troubled, size=(1120, 640), color_scheme="light")
    page = visitor.page

    def picture(name):
        page.screenshot(path=directory / f"{name}.png")

    visitor.go()
    trouble = page.locator("li.problem, li.warning", has_text="dead letters from orders")
    picture("1-now")
    trouble.get_by_role("link").click()
    assert "ParseError: total is no number" in visitor.text()
    picture("2-why")
    page.locator("a.body").first.click()
    assert "ParseError: total is no number" in page.locator(".reason").inner_text()
    assert '"customer": "Zoë <b>"' in page.locator("pre").inner_text()
    picture("3-message")
    page.get_by_role("button", name="Redrive", exact=True).click()
    assert "1 message was redriven." in page.locator(".done").inner_text()
    visitor.go("/queues/orders")
    assert page.locator("a.body").count() == 1
