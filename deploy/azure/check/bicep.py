"""Runs Microsoft's Bicep compiler on a version of main.bicep."""

import json
import shutil
import subprocess
import tempfile
from pathlib import Path

HERE = Path(__file__).resolve().parent.parent
# "Resource type … does not have types available": the API versions are newer than the compiler,
# so it cannot check the properties of any resource. models.py does that.
NO_TYPES = "Warning BCP081:"


def build(source):
    """Returns the template, or None if there is none, and the compiler's errors and warnings."""
    with tempfile.TemporaryDirectory() as folder:
        main = Path(folder) / "main.bicep"
        main.write_text(source)
        shutil.copy(HERE / "cloud-init.yaml", folder)
        command = [HERE / "bicep.sh", "build", "--no-restore", "--stdout", main]
        done = subprocess.run(command, capture_output=True, text=True)

    lines = done.stderr.replace(folder + "/", "").splitlines()
    messages = [line for line in lines if line and NO_TYPES not in line]
    if done.returncode:
        return None, messages or [f"the compiler ended with status {done.returncode}"]
    return json.loads(done.stdout), messages


def check(source, tree):
    """The source compiles without a warning, and to exactly this template."""
    built, messages = build(source)
    if built is not None and built != tree:
        messages.append("the templates differ: write azuredeploy.json as README.md says")
    return messages
