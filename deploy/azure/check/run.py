"""All checks, one after the other: run.py MODELS [MERIDIAN]. Called by check.sh."""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).parent))
MODELS = sys.argv[1]
sys.path.append(MODELS)

import bicep  # noqa: E402
import machine  # noqa: E402
import models  # noqa: E402
import planted  # noqa: E402
import serving  # noqa: E402
import template  # noqa: E402

HERE = bicep.HERE
counts = {"passed": 0, "failed": 0, "skipped": 0}


def step(name, errors, good):
    """Prints the result of a check; `good` is the text for success."""
    failed = bool(errors)
    counts["failed" if failed else "passed"] += 1
    print(f"{'FAILED' if failed else 'ok    '} {name}: " + (f"{len(errors)} errors" if failed else good))
    for error in errors:
        print(f"       {error}")


def skip(name, why):
    counts["skipped"] += 1
    print(f"not run {name}: {why}")


def check_template(tree, source):
    step("main.bicep compiles to azuredeploy.json", bicep.check(source, tree), "the same template")
    step("azuredeploy.json refers to what it declares", template.Template(tree).check(),
         f"{len(tree['parameters'])} parameters, {len(tree['resources'])} resources, {len(tree['outputs'])} outputs")
    example = json.loads((HERE / "azuredeploy.parameters.example.json").read_text())
    step("the example's parameters", template.check_values(tree, example), f"{len(example['parameters'])} given")
    validator = models.Validator(tree, MODELS)
    errors = validator.check()
    step("Microsoft's models of the resources", errors, f"{validator.checked} values checked")


def found_all(name, errors):
    """Requires each injected error to be reported with the expected message."""
    missed, total = [], 0
    for what, words, found in errors:
        total += 1
        if not any(words in one for one in found):
            missed.append(f"{what}: not found; {found or 'nothing'} was")
    step(name, missed, f"all {total} were found")


def check_machine(tree, text, binary):
    files = machine.files_of(text)
    step("cloud-init.yaml", machine.check_words(text, tree) + machine.check_files(files, HERE.parent / "systemd"),
         f"{len(files)} files, {len(text)} of 65,535 bytes")
    settings = machine.settings_of(files)
    with tempfile.TemporaryDirectory() as folder:
        made = machine.Machine(folder, files)
        step("its certificates, from a vault of our own", made.check(), "made once, renewed when their source is new")
        if binary:
            result = subprocess.run([binary, "--help"], capture_output=True, text=True)
            step("its settings are flags of the program", machine.check_settings(settings, result.stdout + result.stderr),
                 f"{len(settings)} settings")
            step("a server with its settings and certificates", serving.check(made, settings, binary),
                 "serves only trusted clients (with a file journal)")
            found_all("errors planted in a server", planted.of_serving(made, settings, binary))
        else:
            skip("its settings are flags of the program", "no MERIDIAN was given")
            skip("a server with its settings and certificates", "no MERIDIAN was given")


def check_planted(tree, source, text):
    found_all("errors planted in the files", [
        *planted.of_template(tree), *planted.of_models(tree, MODELS), *planted.of_bicep(tree, source),
        *planted.of_machine(text, tree, HERE.parent / "systemd"), *planted.of_script(machine.files_of(text)),
    ])


def main():
    tree = json.loads((HERE / "azuredeploy.json").read_text())
    source, text = (HERE / "main.bicep").read_text(), (HERE / "cloud-init.yaml").read_text()
    check_template(tree, source)
    check_machine(tree, text, sys.argv[2] if len(sys.argv) > 2 else "")
    check_planted(tree, source, text)
    skip("a deployment", "that takes Azure")
    print(f"{counts['passed']} passed, {counts['failed']} failed, {counts['skipped']} skipped")
    sys.exit(counts["failed"] > 0)


main()
