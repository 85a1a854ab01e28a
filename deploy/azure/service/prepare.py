"""Prepares a machine of the scale set, as root, from what the template has put in deployment.json.

    prepare.py start         before each start of the host: binary, certificate and meridian.env
    prepare.py certificate   every hour: follows the vault's CAs, and renews the certificate

Whatever fails here is tried again when systemd restarts the unit.
"""

import json
import re
import shutil
import sys
import tempfile
import urllib.parse
import urllib.request
from dataclasses import dataclass
from pathlib import Path

from common import SetupError, UnavailableError, install_binary, new_key, openssl, sign

CONFIGURATION = Path("/etc/meridian")
AUTHORITY = CONFIGURATION / "admin-ca.crt"
CERTIFICATE = CONFIGURATION / "admin-api.crt"
KEY = CONFIGURATION / "admin-api.key"
METADATA = "http://169.254.169.254/metadata"
VALID_DAYS = 90
RENEW_SECONDS_BEFORE = 30 * 24 * 3600


@dataclass(frozen=True)
class Deployment:
    """The content of deployment.json."""

    binary_url: str
    binary_sha256: str
    client_id: str
    vault: str
    archive_container: str
    archive: str
    journal: str
    region: str
    endpoint_address: str
    settings: dict[str, object]


def get(url: str, headers: dict[str, str]) -> str:
    # The metadata service refuses requests that come through a proxy.
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with direct.open(urllib.request.Request(url, headers=headers), timeout=20) as answer:
            return str(answer.read().decode())
    except OSError as error:
        raise UnavailableError(f"cannot read {url.partition('?')[0]}: {error}") from None


def own_address() -> str:
    path = "instance/network/interface/0/ipv4/ipAddress/0/privateIpAddress"
    return get(f"{METADATA}/{path}?api-version=2021-02-01&format=text", {"Metadata": "true"})


def authorization(deployment: Deployment, resource: str) -> dict[str, str]:
    """The header with which the hosts' identity calls a service of Azure."""
    query = urllib.parse.urlencode(
        {"api-version": "2018-02-01", "client_id": deployment.client_id, "resource": resource}
    )
    answer = get(f"{METADATA}/identity/oauth2/token?{query}", {"Metadata": "true"})
    return {"Authorization": f"Bearer {json.loads(answer)['access_token']}"}


def put(path: Path, content: str) -> None:
    """Replaces a file in one step if it differs, because the host may read it at any time."""
    if path.exists() and path.read_text() == content:
        return
    with tempfile.NamedTemporaryFile("w", dir=path.parent, delete=False) as file:
        file.write(content)
    new = Path(file.name)
    shutil.chown(new, group="meridian")
    new.chmod(0o640)
    new.replace(path)
    print(f"{path} is new")


def is_current(folder: Path, address: str) -> bool:
    """Whether the certificate is from the first CA of ca.crt, and needs no renewal yet."""
    certificate = str(CERTIFICATE)
    try:
        openssl(folder, "x509", "-in", "ca.crt", "-out", "signer.crt")
        trust = ["-partial_chain", "-CAfile", "signer.crt", "-verify_ip", address]
        openssl(folder, "verify", *trust, certificate)
        openssl(folder, "x509", "-in", certificate, "-checkend", str(RENEW_SECONDS_BEFORE))
    except SetupError:
        return False
    return True


def renew_certificate(deployment: Deployment, address: str) -> None:
    """Gives the admin API a certificate. The CA's key never reaches the disk."""
    header = authorization(deployment, "https://vault.azure.net")
    with tempfile.TemporaryDirectory(dir="/run") as name:
        folder = Path(name)
        for secret, file in (("admin-ca", "ca.crt"), ("admin-ca-key", "ca.key")):
            answer = get(f"{deployment.vault}secrets/{secret}?api-version=7.4", header)
            (folder / file).write_text(json.loads(answer)["value"])

        # The key stays, so the host never reads a certificate and a key that do not match.
        if not KEY.exists():
            put(KEY, new_key(folder))
        if not is_current(folder, address):
            names = f"subjectAltName=IP:{deployment.endpoint_address},IP:{address}"
            extensions = [names, "extendedKeyUsage=serverAuth"]
            put(CERTIFICATE, sign(folder, KEY, "meridian-admin-api", VALID_DAYS, extensions))

        # This comes last, so a CA that has come with a wrong key replaces nothing.
        put(AUTHORITY, (folder / "ca.crt").read_text())


def may_create_service(deployment: Deployment) -> bool:
    """Whether the archive says that there has never been a service.

    Otherwise an empty container is a mistyped or a lost one. A host must not make a second,
    empty service in it, and nothing that the operator could forget to change should decide that.
    """
    query = "restype=container&comp=list&maxresults=1&prefix=hosts/meridian.catalogue/backup/"
    try:
        header = authorization(deployment, "https://storage.azure.com/")
        header["x-ms-version"] = "2023-11-03"
        listing = get(f"{deployment.archive_container}?{query}", header)
    except UnavailableError as error:
        print(f"{error}; this start can join a service, but not create one")
        return False

    # A page can be empty and still be followed by another.
    return not re.search(r"<Blob>|<NextMarker>[^<]", listing)


def environment(deployment: Deployment, address: str) -> dict[str, object]:
    return deployment.settings | {
        "ETCD_DATA_DIR": "/var/lib/meridian/data",
        "ETCD_INITIAL_CLUSTER_STATE": "new" if may_create_service(deployment) else "existing",
        "MERIDIAN_SERVICE": "meridian",
        "MERIDIAN_JOURNAL": deployment.journal,
        "MERIDIAN_ARCHIVE": deployment.archive,
        "MERIDIAN_REGION": deployment.region,
        # A machine that is reimaged keeps its address, and so takes its own place again.
        "ETCD_NAME": f"{deployment.region}-{address.replace('.', '-')}",
        "ETCD_LISTEN_CLIENT_URLS": f"https://{address}:2379",
        # Clients are given only the load balancer, which outlives the machines.
        "ETCD_ADVERTISE_CLIENT_URLS": f"https://{deployment.endpoint_address}:2379",
        "ETCD_LISTEN_PEER_URLS": f"https://{address}:2380",
        # The second is for the load balancer's probe of the admin API.
        "ETCD_LISTEN_METRICS_URLS": f"http://{address}:2381,http://{address}:2382",
        "MERIDIAN_LISTEN_ADMIN_URLS": f"https://{address}:2383",
        "MERIDIAN_ADMIN_CERT_FILE": str(CERTIFICATE),
        "MERIDIAN_ADMIN_KEY_FILE": str(KEY),
        "MERIDIAN_ADMIN_TRUSTED_CA_FILE": str(AUTHORITY),
        "ETCD_WATCH_PROGRESS_NOTIFY_INTERVAL": "5s",
        # Microsoft's library would ask for a description of the machine. Tokens do not need that.
        "COSMOS_DISABLE_IMDS": "1",
    }


def assignment(name: str, value: object) -> str:
    """A line of an EnvironmentFile of systemd."""
    text = value if isinstance(value, str) else json.dumps(value)
    if not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*", name) or not text.isprintable():
        raise SetupError(f"{name!r} in hostSettings must be a variable with a value of one line")
    escaped = text.replace("\\", "\\\\").replace('"', '\\"')
    return f'{name}="{escaped}"\n'


def start(deployment: Deployment, address: str) -> None:
    install_binary(deployment.binary_url, deployment.binary_sha256)

    try:
        renew_certificate(deployment, address)
    except SetupError as error:
        # A host that has run before must come back also while the vault's region is unavailable.
        if not AUTHORITY.exists():
            raise
        print(f"{error}; the admin API keeps its certificate")

    variables = environment(deployment, address)
    lines = [assignment(name, value) for name, value in variables.items()]
    put(CONFIGURATION / "meridian.env", "".join(lines))


def main() -> None:
    action = {"start": start, "certificate": renew_certificate}[sys.argv[1]]
    deployment = Deployment(**json.loads((CONFIGURATION / "deployment.json").read_bytes()))
    try:
        action(deployment, own_address())
    except SetupError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
