"""Drives the live view, the list of results and the report in Chromium: browser.py PROGRAM FOLDER_FOR_SCREENSHOTS [SECONDS].

With SECONDS, it watches a run for that long instead, breaks and heals it all the while, and prints the memory of page and server.
"""

import csv
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

from playwright.sync_api import expect, sync_playwright

program, pictures = Path(sys.argv[1]).resolve(), Path(sys.argv[2])
expect.set_options(timeout=90_000)


def start(*words):
    process = subprocess.Popen([program, *words], cwd=folder, stdout=subprocess.PIPE, text=True)
    stack.callback(process.wait)
    stack.callback(process.kill)
    return process


def shoot(name):
    """Saves the page for a desktop and a phone, light and dark. It must fit the width of both."""
    for width, height in [(390, 844), (1440, 900)]:
        page.set_viewport_size({"width": width, "height": height})
        for scheme in ["dark", "light"]:
            page.emulate_media(color_scheme=scheme)
            page.screenshot(path=pictures / f"{name}-{width}-{scheme}.png", full_page=True)
        assert page.evaluate("document.documentElement.scrollWidth") <= width, f"{name} is wider than {width} px"


def open_live():
    for _ in range(900):
        if subprocess.run([program, "cluster", "status"], cwd=folder, capture_output=True).returncode == 0:
            break
        time.sleep(0.1)
    page.goto(url)
    expect(page.locator("#beliefs tbody tr")).to_have_count(5)


def stale():
    return page.locator(".timeline output").first


def press(name):
    page.get_by_role("button", name=name, exact=True).press("Enter")


def live():
    run = start("run", "classroom", "--live", "--set", "client.rate=60")
    open_live()
    expect(stale()).to_have_text(re.compile(r"^\d(\.\d+)?% of \d+ successful reads"))
    expect(page.locator(".standings dd.member b")).to_have_text("n1, n2, n3, n4, n5")
    expect(page.locator(".ring .arc")).to_have_count(5)
    press("Cut off n3")
    expect(page.locator(".ring line.cut")).to_have_count(4)
    expect(stale()).to_have_text(re.compile(r"^[3-9]\d(\.\d)?%"))
    expect(page.locator("#beliefs td.down")).to_have_count(8)
    expect(page.locator("#repair")).to_contain_text(re.compile(r"keeps \d+ hints? for n3"))
    page.locator("#reads").hover()
    read = page.locator("#reads button", has_text=re.compile("cut by a partition|hint pending|several causes")).first
    read.click()
    name = read.get_attribute("value")
    expect(page.locator("#story")).to_contain_text(re.compile(rf"^{name}  get .*It is stale.*n3 is cut off", re.DOTALL))
    press("Cut off n3")
    expect(page.locator("#answer")).to_have_text("“n3 is cut off” is already active.")
    press("Slow down n1")
    expect(page.locator(".ring line.slow")).to_have_count(3)
    press("Crash n5")
    expect(page.locator(".ring .node.down")).to_have_text("n5")
    shoot("live")
    press("Heal")
    expect(page.locator(".ring line.healthy")).to_have_count(10)
    expect(page.locator("#beliefs td.down")).to_have_count(0)
    expect(stale()).to_have_text(re.compile(r"^\d(\.\d+)?%"))
    expect(page.get_by_text("0 hints", exact=True)).to_be_visible()
    run.send_signal(signal.SIGINT)
    page.get_by_role("link", name="Read its report").click()
    expect(page.locator("#faults")).to_contain_text("n3 is cut off")


def results():
    for r in [1, 3]:
        words = ["run", "quickstart", "--backend", "sim", "--set", "client.rate=100", "--set", f"replication.r={r}"]
        assert start(*words, "--seed", str(r)).wait() == 0
    page.goto(url + "results")
    rows = page.locator(".results li:visible")
    expect(rows).to_have_count(3)
    shoot("results")
    page.get_by_label("Filter").fill("quick SIM")
    expect(rows).to_have_count(2)
    for row in rows.all():
        row.get_by_role("checkbox").check()
    press("Compare the two checked results")
    expect(page.locator("pre")).to_contain_text("replication.r")
    expect(page.frame_locator("iframe").last.locator("header")).to_contain_text("quickstart")
    shoot("compare")


def report():
    """The plots must show what the tables say."""
    run = next(Path(folder, "results/quickstart").glob("*-1"))
    reads = [row for row in csv.DictReader(open(run / "ops.csv")) if (row["kind"], row["outcome"]) == ("get", "ok")]
    late = list(csv.DictReader(open(run / "stale.csv")))
    page.goto((run / "report.html").as_uri())
    page.set_viewport_size({"width": 1280, "height": 800})
    for part in [".setup", ".figures", ".results .wide svg"]:
        expect(page.locator(part)).to_be_in_viewport(ratio=1)
    shoot("report")
    page.locator(".figures").get_by_role("link", name="t-staleness").click()
    expect(page.locator("#term-t-staleness")).to_be_in_viewport()
    page.get_by_role("heading", name="Explore").click()
    expect(stale()).to_have_text(f"{100 * len(late) / len(reads):.3g}% of {len(reads):,} successful reads")
    key = late[0]["key"]
    page.get_by_role("combobox").select_option(label=key)
    own, own_late = (sum(row["key"] == key for row in rows) for rows in [reads, late])
    expect(stale()).to_have_text(f"{100 * own_late / own:.3g}% of {own:,} successful reads")
    page.get_by_role("combobox").select_option(label="all keys")
    press("n3 is cut off")
    when = page.locator(".when")
    expect(when).to_have_text("5.5 to 14.5 s · n3 is cut off")
    page.locator(".timeline svg").first.hover()
    expect(when).to_have_text(re.compile(r"^9\.\d+ to (9|10)\.\d+ s"))
    page.locator("#explore").screenshot(path=pictures / "explore.png")
    page.pdf(path=pictures / "report.pdf")
    plain = browser.new_page(java_script_enabled=False)
    plain.goto((run / "report.html").as_uri())
    expect(plain.get_by_role("heading", name="Explore")).to_be_hidden()
    expect(plain.locator(".results svg").last).to_be_visible()


def memory(seconds):
    start("run", "classroom", "--live", "--set", f"duration={seconds + 600}s")
    open_live()
    tools = page.context.new_cdp_session(page)
    print("minute,server_kb,page_heap_kb,page_nodes", flush=True)
    for minute in range(1, seconds // 60 + 1):
        for button, wait in [(f"Cut off n{minute % 5 + 1}", 20), ("Heal", 40)]:
            press(button)
            page.wait_for_timeout(1000 * wait)
        tools.send("HeapProfiler.collectGarbage")
        resident = re.search(r"VmRSS:\s*(\d+)", Path(f"/proc/{server.pid}/status").read_text())[1]
        heap, nodes = tools.send("Runtime.getHeapUsage")["usedSize"], tools.send("Memory.getDOMCounters")["nodes"]
        print(f"{minute},{resident},{heap // 1024},{nodes}", flush=True)


with ExitStack() as stack:
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    server = start("serve", "--listen", "127.0.0.1:0")
    url = server.stdout.readline().split()[-1]
    quiet = ["--disable-background-networking", "--disable-component-update", "--disable-gpu"]
    browser = stack.enter_context(sync_playwright()).chromium.launch(executable_path=shutil.which("chromium"), args=quiet)
    page = browser.new_page(viewport={"width": 1440, "height": 900})
    page.set_default_timeout(90_000)
    problems = []
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.on("request", lambda request: request.url.startswith((url, "file:", "data:")) or problems.append(request.url))
    if len(sys.argv) > 3:
        memory(int(sys.argv[3]))
    else:
        live()
        results()
        report()
    assert not problems, problems
