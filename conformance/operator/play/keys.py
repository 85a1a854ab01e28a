"""The file of --encryption-config."""

import base64
import os
from pathlib import Path

HEAD = """\
apiVersion: apiserver.config.k8s.io/v1
kind: EncryptionConfiguration
resources:
- resources: ['*.*']
  providers:
"""


def add_key(file: Path) -> None:
    """Puts a new key first. Earlier ones stay, because backups and copies need them."""
    earlier = file.read_text().removeprefix(HEAD) if file.exists() else ""
    name = f"key{len(earlier.splitlines())}"
    secret = base64.b64encode(os.urandom(32)).decode()

    # Running processes read the file again, and must never see half of it.
    draft = file.with_suffix(".new")
    draft.touch(0o600)
    draft.write_text(f"{HEAD}  - aesgcm: {{keys: [{{name: {name}, secret: {secret}}}]}}\n{earlier}")
    draft.rename(file)
