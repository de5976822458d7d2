"""Runs the scripts of the CI recipes for pytest, with stand-ins for the installers."""

import re
import subprocess
import sys
from pathlib import Path

import pytest
from conftest import ROOT
from test_fixture import environment, shop  # noqa: F401
from test_projects import REPAIRS, edit, starter  # noqa: F401

# The new environment is the one that runs these tests.
INSTALLERS = f"""
sudo() {{ "$@"; }}
apt-get() {{ :; }}
curl() {{ return 22; }}
python3() {{
    mkdir -p "$3/bin"
    printf '#!/bin/sh\\n' > "$3/bin/pip"
    printf '#!/bin/sh\\nexec "{sys.executable}" "$@"\\n' > "$3/bin/python"
    chmod +x "$3"/bin/*
}}
"""

# A command of a job: one line, or the indented lines after `|`.
COMMAND = re.compile(r"^( +)(?:- run: |  run: |- (?!uses:|if:))(?:\|\n((?:\1  .*\n)+)|(.*))", re.M)


@pytest.mark.parametrize("name", ["github_pytest.yml", "gitlab_pytest.yml"])
def test_the_job_fails_on_a_race_and_passes_on_its_repair(
    name: str,
    shop: Path,  # noqa: F811
    environment: dict[str, str],  # noqa: F811
    tmp_path_factory: pytest.TempPathFactory,
) -> None:
    recipe = (ROOT / "book/recipes" / name).read_text()
    recipe = recipe.replace("/tmp/pytest", str(tmp_path_factory.mktemp("job")))
    *steps, collect_reports = [block or line for _, block, line in COMMAND.findall(recipe)]
    script = "\n".join(steps)
    variables = {**environment, "SPLITBRAIN_URL": "url", "SPLITBRAIN_COMMIT": "commit"}

    def run_job() -> tuple[int, bool]:
        command = ["bash", "-ec", INSTALLERS + script]
        code = subprocess.run(command, cwd=shop, env=variables, timeout=1800).returncode
        report = " ".join((shop / "reports/pytest.xml").read_text().split())
        return code, "is 1, but one at a time it is 0" in report

    assert run_job() == (1, True)
    subprocess.run(["bash", "-ec", collect_reports], cwd=shop, check=True)
    assert list(shop.glob("reports/**/finding-1.html"))
    edit(shop / "shop/views.py", *REPAIRS)
    assert run_job() == (0, False)
