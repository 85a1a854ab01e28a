"""Single HTTP requests to a port of 127.0.0.1."""

import http.client
import json
import ssl
from dataclasses import dataclass
from typing import Any

# Callers ask again. A short limit lets them look in between why there is no answer.
TIMEOUT = 3


class UnansweredError(Exception):
    """A request has failed. If it was a write, it may have taken effect all the same."""


@dataclass(frozen=True)
class Endpoint:
    """Each request has its own connection, so that no open one keeps an account loaded."""

    port: int
    tls: ssl.SSLContext | None = None
    timeout: float = TIMEOUT

    def get(self, path: str) -> str:
        return self._request("GET", path, None)

    def post(self, path: str, body: object) -> dict[str, Any]:
        answer: dict[str, Any] = json.loads(self._request("POST", path, json.dumps(body)))
        return answer

    def put(self, path: str, body: object) -> None:
        self._request("PUT", path, json.dumps(body))

    def answers(self, path: str) -> bool:
        try:
            self.get(path)
        except UnansweredError:
            return False
        return True

    def _request(self, method: str, path: str, body: str | None) -> str:
        connection = (
            http.client.HTTPSConnection(
                "127.0.0.1", self.port, timeout=self.timeout, context=self.tls
            )
            if self.tls
            else http.client.HTTPConnection("127.0.0.1", self.port, timeout=self.timeout)
        )
        try:
            connection.request(method, path, body, {"Content-Type": "application/json"})
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise UnansweredError(f"{path}: {error!r}") from error
        finally:
            connection.close()

        if response.status >= 300:
            raise UnansweredError(f"{path}: {response.status} {text}")
        return text
