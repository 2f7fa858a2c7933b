"""Tests the package as its wheel installs it. Run them outside the checkout."""

import os
import pickle
import re
import signal
import subprocess
import sys
import tempfile
import unittest
import warnings
from datetime import timedelta
from itertools import accumulate
from pathlib import Path
from unittest import mock

import polars as pl

import tidemark

CHECKOUT = Path(__file__).resolve().parents[3]
SHORT = {"duration": timedelta(seconds=2), "settle": "100ms", "fault": []}


def simulate(changes=None, **options):
    return tidemark.run("quickstart", SHORT | (changes or {}), backend="sim", **options)


class Package(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory(prefix="tidemark tests ")
        self.addCleanup(folder.cleanup)
        self.addCleanup(os.chdir, os.getcwd())
        os.chdir(folder.name)
        warnings.simplefilter("error", tidemark.RunWarning)

    def test_the_wheel_has_the_whole_package_and_its_own_program(self):
        installed = Path(tidemark.__file__).parent
        self.assertTrue(installed.is_relative_to(sys.prefix), "it is not the wheel's")
        source = CHECKOUT / "experiments/python/tidemark"
        for file in [*source.rglob("*.py"), source / "py.typed"]:
            self.assertTrue((installed / file.relative_to(source)).exists(), file)
        for name in tidemark.__all__:
            self.assertEqual(getattr(tidemark, name).__name__, name)
        with mock.patch.dict(os.environ, {"PATH": ""}, clear=True):
            own = Path(sys.prefix, "bin/tidemark").resolve()
            self.assertEqual(tidemark.program(), own)
            os.environ["TIDEMARK_PROGRAM"] = "./missing"
            with self.assertRaisesRegex(tidemark.ProcessError, "TIDEMARK_PROGRAM"):
                simulate()

    def test_polars_is_not_imported_until_a_frame_is_needed(self):
        modules = Path(tidemark.__file__).parent.glob("[a-z]*.py")
        imports = ", ".join(f"tidemark.{module.stem}" for module in modules)
        script = f"import sys, {imports}; sys.exit('polars' in sys.modules)"
        subprocess.run([sys.executable, "-c", script], check=True)

    def test_python_values_reach_the_plan(self):
        question = '<b>"1"</b> \\ ü 🌊'
        fault = {"name": "-n2", "at": timedelta(milliseconds=1500), "crash": "n2"}
        changes = {
            "question": question,
            "replication": {"r": 2, "not_found_ok": False},
            "workload.reads": 0.25,
            "client.timeout": timedelta(microseconds=900_500),
            "fault": [fault],
        }
        run = simulate(changes, seed=11)
        plan = run.manifest["plan"]
        self.assertEqual((plan["question"], plan["seed"]), (question, 11))
        replication = [plan["replication"][key] for key in ("n", "r", "not_found_ok")]
        self.assertEqual(replication, [3, 2, False])
        self.assertEqual(plan["workload"]["reads"], 0.25)
        self.assertEqual(plan["client"]["timeout"], "900.5ms")
        faults = run.table("faults").select("name", "from_ns").rows()
        self.assertEqual(faults, [("-n2", 1_500_000_000)])
        self.assertIn(question, str(run))
        self.assertIn("&lt;b&gt;&quot;1", run._repr_html_())
        with self.assertRaisesRegex(TypeError, r"fault\[0\]\.at is None"):
            simulate({"fault": [{"at": None}]})

    def test_a_list_may_be_longer_than_a_command_line(self) -> None:
        samples = [f"{1 + at % 50}ms" for at in range(30_000)]
        run = simulate(
            {"network": [{"links": "peers", "latency": {"samples": samples}}]}
        )
        stored = run.manifest["plan"]["network"][0]["latency"]["samples"]
        packed = (run.path / stored.removeprefix("stored:")).read_text()
        steps_ns = map(int, packed.removeprefix("steps-ns:").split("+"))
        self.assertCountEqual(
            [f"{ns // 1_000_000}ms" for ns in accumulate(steps_ns)], samples
        )
        self.assertTrue(
            Path(re.findall(r"@([^ ']+)", run.manifest["replay"])[0]).exists()
        )

    def test_a_run_has_typed_frames(self):
        run = simulate()
        operations = run.operations
        kinds = [operations.schema[name] for name in ("key", "invoked_ns", "count")]
        self.assertEqual(kinds, [pl.String, pl.Int64, pl.Int64])
        self.assertEqual(operations["count"].null_count(), operations.height)
        availability = run.figures.filter(phase="whole", metric="availability")
        load = operations.filter(pl.col("purpose").is_in(["load", "read-first"]))
        self.assertEqual(availability["count"].item(), load.height)
        self.assertEqual(run.runs.select("seed", "availability").rows(), [(7, 1.0)])
        Path("ops.csv").write_text(f"key,until_ns\n007,\n1e3,2\n'-a,{2**64 - 1}\n")
        rows = tidemark.read_table("ops.csv").rows()
        self.assertEqual(rows, [("007", None), ("1e3", 2), ("'-a", None)])

    def test_labels_stay_text_and_settings_keep_their_type(self):
        labels = ["007", "1e3", "-10%", "'+1%"]
        cases = {label: {"client.rate": 50 + at} for at, label in enumerate(labels)}
        sweep = simulate(vary={"load": cases}, seeds=[3], keep=True)
        expected = [(label, label) for label in labels]
        for frame in (sweep.cells, sweep.runs, sweep.figures, sweep.operations):
            found = frame.select("cell", "load").unique(maintain_order=True)
            self.assertEqual(found.rows(), expected)
        own = sweep.operations.filter(cell="-10%", seed=3).drop("cell", "load", "seed")
        self.assertTrue(own.equals(sweep.run("-10%", 3).operations))

        axes = {"replication.r": range(1, 3), "network[0].name": ["1", "2"]}
        sweep = simulate(vary=axes, seeds=2)
        cells = sweep.cells.select(list(axes)).rows()
        self.assertEqual(cells, [(1, "1"), (1, "2"), (2, "1"), (2, "2")])
        self.assertEqual(sweep.runs["seed"].to_list(), [7, 8] * 4)
        with self.assertRaisesRegex(tidemark.FileError, "keep=True"):
            sweep.table("ops")

    def test_a_result_shows_the_opening_of_its_report(self):
        run = simulate()
        shown = run._repr_html_()
        for part in ("N = 3", "<table", "<abbr title=", "<img"):
            self.assertIn(part, shown)
        for part in ("<svg", "href=", "class=", "Why reads were stale"):
            self.assertNotIn(part, shown)
        self.assertRegex(str(run), r"\n  store +5 nodes, strict quorum, N = 3")
        self.assertRegex(str(run), r"\n  availability +[\d.]+% +[\d,]+ of ")

        # Earlier releases wrote only paragraphs.
        run.report.write_text(
            '<header><h1>old</h1><p class="muted">seed 7</p></header><section>'
            "<p>1 &lt; 2</p></section><section><p>Later.</p></section>"
        )
        self.assertEqual(str(run), "old\nseed 7\n1 < 2")
        self.assertIn(">1 &lt; 2</p>", run._repr_html_())

    def test_a_result_opens_again_and_has_plots(self):
        first, second = simulate(), simulate(seeds=2)
        self.assertEqual(tidemark.open(first.path).path, first.path)
        for folder in ("results/latest", "results/quickstart", "results"):
            self.assertEqual(tidemark.open(folder).path, second.path)
        self.assertEqual(second.cells["cell"].to_list(), ["all"])
        self.assertIn("<img", second._repr_html_())
        titled = second.plot("stale", title="-A title")
        self.assertIn("-A title", titled.svg)
        for plot in (first.plots["latency"], titled):
            for ending, mark in (("svg", b"<svg"), ("png", b"PNG"), ("pdf", b"%PDF")):
                self.assertIn(mark, plot.save(f"plot.{ending}").read_bytes()[:8])

    def test_a_plot_takes_the_options_of_the_command_and_has_its_data(self):
        axes = {"client.rate": [50, 100, 200], "replication.w": [1, 2]}
        own = {"name": "mine", "y": "availability"}
        sweep = simulate({"plot": [own]}, vary=axes, seeds=2)
        self.assertIn('alt="mine"', sweep._repr_html_())
        for plot in (sweep.plots["mine"], sweep.plots["read-latency"]):
            self.assertEqual(plot.save("plot.pdf").read_bytes()[:4], b"%PDF")
        plot = sweep.plot(x="rate", y="stale", only="w=2", x_label="-load", grey=True)
        self.assertIn("-load", plot.svg)
        stale = sweep.cells.filter(pl.col("replication.w") == 2)
        expected = stale.select(*axes, "stale").rows()
        self.assertEqual(plot.data.select(*axes, "value").rows(), expected)
        self.assertEqual(plot.data["x"].to_list(), [50.0, 100.0, 200.0])
        shares = sweep.plot(distribution="read-latency").data["share"]
        self.assertEqual(shares.max(), 1.0)
        for result in (sweep, sweep.run()):
            tail = result.plot(distribution="read-latency", tail=True)
            self.assertLess(tail.data["share"].max(), 1.0)
        self.assertNotIn("95%", sweep.plot(x="throughput", bands=False).svg)
        with self.assertRaisesRegex(tidemark.UsageError, "choose one of: client.rate"):
            sweep.plot(series="r")

    def test_a_precision_reaches_the_program(self):
        for precision in ("10%", 0.1):
            with mock.patch("tidemark.plans.call", side_effect=EOFError) as call:
                self.assertRaises(
                    EOFError, simulate, precision=precision, max_seeds=200
                )
            words = set(call.call_args.args[0])
            self.assertLessEqual({"--precision=10%", "--max-seeds=200"}, words)

    def test_errors_have_the_programs_message(self):
        with self.assertRaisesRegex(tidemark.PlanError, "r is 4") as caught:
            simulate({"replication.r": 4})
        self.assertNotIn("\x1b", str(caught.exception))
        with self.assertRaisesRegex(tidemark.FileError, "did you mean quickstart"):
            tidemark.run("quickstar", backend="sim")
        with self.assertRaisesRegex(tidemark.UsageError, "did you mean siblings"):
            simulate(report="sibling")
        with self.assertRaisesRegex(tidemark.FileError, "no complete run"):
            tidemark.open(".")

    def test_a_missed_goal_or_oracle_is_not_silent_and_leaves_its_result(self):
        with self.assertRaisesRegex(tidemark.Missed, "^1 of 1 goals missed$") as caught:
            simulate(goals="availability <= 50%")
        # A pool of processes pickles the exceptions of its workers.
        error = pickle.loads(pickle.dumps(caught.exception))
        verdicts = error.result.oracles.select("measured", "verdict", "goal")
        self.assertEqual((error.code, verdicts.rows()), (9, [(1.0, "fails", True)]))
        with self.assertRaises(tidemark.Undecided):
            simulate(goals="availability >= 99.999%")
        with self.assertWarnsRegex(tidemark.VerdictWarning, "goals missed"):
            simulate(goals="availability <= 50%", check=False)
        with self.assertWarnsRegex(tidemark.VerdictWarning, "1 of 1 oracles failed"):
            sweep = simulate({"oracle": [{"metric": "stale", "value": 0.9}]}, seeds=3)
        self.assertTrue(sweep.oracles.equals(sweep.table("oracles")))

    def test_a_terminal_shows_progress_and_ctrl_c_stops_the_program(self):
        script = "import tidemark; tidemark.run('quickstart', backend='sim', seeds=999)"
        reader, device = os.openpty()
        with subprocess.Popen([sys.executable, "-c", script], stderr=device) as python:
            os.close(device)
            shown = b""
            while b" of 999 runs" not in shown:
                shown += os.read(reader, 4096)
            python.send_signal(signal.SIGINT)
            while b"KeyboardInterrupt" not in shown:
                shown += os.read(reader, 4096)
        os.close(reader)
        self.assertEqual(python.returncode, -signal.SIGINT)
        partial = tidemark.open()
        self.assertTrue(partial.report.exists(), "the program did not end cleanly")
        self.assertLess(partial.runs.height, 999)

    def test_the_first_example_of_the_manual_works(self):
        page = (CHECKOUT / "docs/guide/plots.md").read_text(encoding="utf-8")
        example = re.findall(r"```python\n(.*?)```", page, re.DOTALL)[0]
        subprocess.run([sys.executable, "-c", example], check=True, capture_output=True)
        self.assertTrue(Path("quorums.png").exists())

    def test_the_examples_of_the_last_release_work(self):
        fixtures = CHECKOUT / "experiments/tests/released/fixtures"
        program = fixtures / "b82ddc4b/programs/quorums.txt"
        subprocess.run([sys.executable, program], check=True, capture_output=True)
        self.assertTrue(Path("stale.pdf").exists())
