"""Checks one scenario of the live view in Chromium: live_view.py PROGRAM SCENARIO. The tests in serve.rs name the scenarios."""

import re
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
from contextlib import ExitStack
from pathlib import Path

from playwright.sync_api import Locator, Page, expect, sync_playwright

PATIENCE_MS = 90_000
PROJECTORS = [(1024, 768), (1280, 720)]
OPEN = "--set admission.policy=open"
PATIENT_PUT = "--w 3 --timeout 60s"


class Terminal:
    """Runs the program in a new folder. Its processes end with the stack."""

    def __init__(self, program: Path, stack: ExitStack) -> None:
        self.program = program
        self.stack = stack
        self.folder = Path(stack.enter_context(tempfile.TemporaryDirectory()))

    def run(self, words: str, code: int = 0) -> str:
        done = subprocess.run(
            [self.program, *shlex.split(words)],
            cwd=self.folder,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == code, (
            f"{words}: {done.returncode}\n{done.stdout}{done.stderr}"
        )
        return done.stdout + done.stderr

    def start(
        self, words: str, announcement: str = "live view: "
    ) -> tuple[subprocess.Popen[str], str]:
        """Returns the process, and the last word of its line that has the announcement."""
        process = subprocess.Popen(
            [self.program, *shlex.split(words)],
            cwd=self.folder,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        self.stack.callback(process.wait)
        self.stack.callback(process.kill)
        assert process.stdout
        said = ""
        for line in process.stdout:
            if announcement in line:
                return process, line.split()[-1]
            said += line
        raise AssertionError(f"{words} has ended:\n{said}")


def button(page: Page, name: str) -> Locator:
    return page.get_by_role("button", name=name, exact=True)


def places(page: Page) -> object:
    """Where the buttons and the nodes are on each projector."""
    found = []
    for width, height in PROJECTORS:
        page.set_viewport_size({"width": width, "height": height})
        script = """() => [...document.querySelectorAll("fieldset button, .node circle")].map((part) => {
            const { x, y, width, height } = part.getBoundingClientRect();
            return [x + width / 2, y + height / 2].map(Math.round);
        })"""
        found.append(page.evaluate(script))
    return found


def check_first_screen(page: Page) -> None:
    """All that a lecture needs must be visible together, and none of it cut off."""
    for width, height in PROJECTORS:
        page.set_viewport_size({"width": width, "height": height})
        for part in [
            ".heal",
            ".ring",
            ".legend .cut",
            ".symbol.replica",
            ".timeline svg",
            "#calls",
            ".repair .total",
        ]:
            expect(page.locator(part).first).to_be_in_viewport(ratio=1)
        script = """() => [...document.querySelectorAll("html, #calls .scroll, .repair ul")]
            .filter((part) => part.scrollWidth > part.clientWidth || part.matches("ul") && part.scrollHeight > part.clientHeight + 1)
            .map((part) => part.innerText)"""
        assert page.evaluate(script) == []


def lecture(page: Page, terminal: Terminal) -> None:
    _, url = terminal.start(f"cluster up classroom --live --live-port 0 {OPEN}")
    port = re.findall(r":(\d+)/", url)[0]
    assert port != "7300"
    assert "choose another --live-port" in terminal.run(
        f"cluster up classroom --out other --live --live-port {port}", 1
    )
    page.goto(url)
    expect(page.locator(".node circle")).to_have_count(5)
    at_first = places(page)

    for key in ["basket", "cart", "café"]:
        terminal.run(f"put {key} crème --node n1 {PATIENT_PUT}")
        expect(page.locator("#cluster")).to_contain_text(f"Key: {key}")
        assert page.locator(".ring text").all_text_contents() == [
            "n1",
            "n2",
            "n3",
            "n4",
            "n5",
        ]
        assert places(page) == at_first
    for node in [2, 3, 4]:
        terminal.run(f"put café {str(node) * 70} --node n{node} {PATIENT_PUT}")
    terminal.run("get café --r 3 --timeout 60s")
    expect(page.locator("#calls tbody tr").first).to_contain_text(
        re.compile("get café.*4 siblings.*crème")
    )

    button(page, "Cut off n3").click()
    button(page, "Crash n4").click()
    expect(page.get_by_text("is believed down by")).to_have_count(2)
    expect(page.locator("#faults li")).to_have_count(2)
    terminal.run("put cart milk --node n5 --w 1 --timeout 60s")
    expect(page.locator("#repair")).to_contain_text(
        re.compile(r"keeps \d+ hints? for n3")
    )
    assert places(page) == at_first
    check_first_screen(page)

    button(page, "Cut off n3").click()
    expect(page.locator("#answer")).to_contain_text("already active")
    terminal.run("cluster heal")
    expect(page.locator("#answer")).to_be_empty()

    terminal.run("cluster down")
    check_end(page, terminal)


def check_end(page: Page, terminal: Terminal) -> None:
    """The server has ended with its run. The page must say so, name the report, and have no link. Opens that report."""
    expect(page.locator("#notice")).to_contain_text("The run is over.")
    expect(page.locator("#clock")).to_be_hidden()
    expect(page.get_by_role("link")).to_have_count(0)
    page.goto((terminal.folder / page.locator("#notice code").inner_text()).as_uri())


def is_cut_short(terminal: Terminal) -> bool:
    return "cut-short" in (terminal.folder / "results/latest/verdict.json").read_text()


def ending(page: Page, terminal: Terminal) -> None:
    run, url = terminal.start(f"run classroom --live --set client.rate=20 {OPEN}")
    page.goto(url)
    expect(page.locator(".timeline output").first).to_contain_text(
        re.compile(r"of \d+ successful reads")
    )
    run.send_signal(signal.SIGINT)
    check_end(page, terminal)
    expect(page.locator(".setup")).to_contain_text("operations a second")
    expect(page.locator(".setup")).not_to_contain_text("3,600")
    assert not is_cut_short(terminal)

    # The plan's fault has the name that the button gives to its own.
    fault = '[{ name = "n5 is down", at = "1s", for = "50m", loss = 0.01 }]'
    _, url = terminal.start(
        f"run classroom --live --set client.rate=20 --set 'fault={fault}' {OPEN}"
    )
    page.goto(url)
    expect(page.locator("#faults")).to_contain_text("n5 is down")
    button(page, "Crash n5").click()
    expect(page.locator("#faults li")).to_have_count(2)
    terminal.run("cluster down")
    check_end(page, terminal)
    assert page.locator(".setup").inner_text().count("n5 is down") == 2
    assert is_cut_short(terminal)


def shared(page: Page, terminal: Terminal) -> None:
    certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=test -keyout key.pem -out cert.pem"
    subprocess.run(
        ["openssl", *certificate.split()],
        cwd=terminal.folder,
        check=True,
        capture_output=True,
    )
    _, url = terminal.start(
        "serve --listen 127.0.0.1:0 --cert cert.pem --key key.pem", "serving"
    )
    site = url.split("?")[0]
    cluster, _ = terminal.start(f"cluster up classroom --live {OPEN}")

    page.goto(site)
    expect(page.locator("body")).to_contain_text("the token is missing or wrong")
    page.goto(url)
    assert page.url.startswith("https://127.0.0.1:") and "token" not in page.url
    button(page, "Cut off n2").click()
    expect(page.locator(".ring line.cut")).to_have_count(4)

    cluster.kill()
    cluster.wait()
    expect(page.locator("#notice")).to_contain_text("The run ended without a report.")
    page.get_by_role("link", name="Results").click()
    expect(page.locator(".results li")).to_contain_text("ended without a report")
    page.get_by_role("link", name="classroom").click()
    terminal.run("observe " + page.locator("code").inner_text().split(" observe ")[1])
    page.reload()
    expect(page.locator(".setup")).not_to_contain_text("operations a second")


def results(page: Page, terminal: Terminal) -> None:
    _, url = terminal.start("serve --listen 127.0.0.1:0", "serving")
    page.goto(url)
    expect(page.get_by_text("There are no results yet.")).to_be_visible()
    for quorum in [1, 3]:
        terminal.run(
            f"run quickstart --backend sim --set client.rate=5 --set replication.r={quorum}"
        )
    page.reload()
    rows = page.locator(".results li:visible")
    compare = button(page, "Compare the two checked results")
    expect(compare).to_be_disabled()
    page.get_by_label("Filter").fill("no such plan")
    expect(page.get_by_text("No result matches the filter.")).to_be_visible()

    page.get_by_label("Filter").fill("replication.r=3")
    expect(rows).to_contain_text("--set replication.r=3")
    rows.get_by_role("link").click()
    expect(page.locator(".setup")).to_be_visible()
    page.go_back()
    expect(page.get_by_label("Filter")).to_have_value("replication.r=3")
    expect(rows).to_have_count(1)

    for path in ["compare", "live?run=gone", "files/gone/report.html"]:
        page.goto(url + path)
        expect(page.get_by_role("link", name="Back to the results")).to_be_visible()


def main() -> None:
    scenario = {check.__name__: check for check in [lecture, ending, shared, results]}[
        sys.argv[2]
    ]
    expect.set_options(timeout=PATIENCE_MS)
    with ExitStack() as stack:
        terminal = Terminal(Path(sys.argv[1]).resolve(), stack)
        quiet = [
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-gpu",
        ]
        browser = stack.enter_context(sync_playwright()).chromium.launch(
            executable_path=shutil.which("chromium"), args=quiet
        )
        # The certificate of the shared view is self-signed.
        page = browser.new_page(
            viewport={"width": 1280, "height": 720}, ignore_https_errors=True
        )
        page.set_default_timeout(PATIENCE_MS)
        errors: list[str] = []
        page.on("pageerror", lambda error: errors.append(str(error)))
        scenario(page, terminal)
        assert not errors, errors


main()
