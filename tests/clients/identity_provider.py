"""Runs oidc-provider-mock on a free loopback port, prints its issuer, and ends when standard input closes.

    identity_provider.py                           a public client, without TLS
    identity_provider.py CERTIFICATE KEY SECRET    a client with this secret, with TLS

The package ignores PKCE and refuses public clients, so this file turns on authlib's support for both. It also adds an ID
token to the response to a refresh token, as most providers do. The routes below /test/ cause faults.
"""

import logging
import os
import sys
import threading
from collections import Counter
from datetime import timedelta
from typing import Any

import flask
import werkzeug.serving
from authlib import jose
from authlib.oauth2.rfc7636 import CodeChallenge
from authlib.oidc.core.grants.util import generate_id_token
from oidc_provider_mock import _app, _storage

tls = (sys.argv[1], sys.argv[2]) if len(sys.argv) > 1 else None
challenges: dict[str, str] = {}
faults: dict[str, Any] = {}
requests: Counter[str] = Counter()


class RequiredChallenge(CodeChallenge):
    SUPPORTED_CODE_CHALLENGE_METHOD = ["S256"]

    def get_authorization_code_challenge(self, authorization_code: Any) -> str:
        return challenges[authorization_code.code]

    def get_authorization_code_challenge_method(self, authorization_code: Any) -> str:
        return "S256"


class Grant(_app.AuthorizationCodeGrant):
    TOKEN_ENDPOINT_AUTH_METHODS = ["client_secret_basic", "client_secret_post"] if tls else ["none"]

    def save_authorization_code(self, code: str, request: Any) -> None:
        challenges[code] = request.payload.data["code_challenge"]
        super().save_authorization_code(code, request)


class IdTokens(_app.OpenIDCode):
    def __call__(self, grant: Any) -> None:
        super().__call__(grant)
        if not faults.get("ignores_pkce"):
            RequiredChallenge()(grant)

    def generate_user_info(self, user: Any, scope: str) -> Any:
        return super().generate_user_info(user, scope) | faults.get("claims", {})


class Refresh(_app.RefreshTokenGrant):
    TOKEN_ENDPOINT_AUTH_METHODS = Grant.TOKEN_ENDPOINT_AUTH_METHODS

    def create_token_response(self) -> Any:
        status, token, headers = super().create_token_response()
        id_tokens = IdTokens(require_nonce=False, token_max_age=timedelta(hours=1))
        claims = id_tokens.generate_user_info(self.request.user, token["scope"])
        config = id_tokens.get_jwt_config(self) | {"aud": [self.request.client.id]}
        return status, token | {"id_token": generate_id_token(token, claims, **config)}, headers


_app.AuthorizationCodeGrant = Grant
_app.RefreshTokenGrant = Refresh
_app.OpenIDCode = IdTokens
_storage.Client.check_client_secret = lambda _, secret: secret == sys.argv[3]
app = _app.app(require_nonce=True)
app.debug, app.wsgi_app = False, app.wsgi_app.app  # without the debugger


@app.before_request
def apply_faults() -> Any:
    requests[flask.request.path] += 1
    if faults.get("is_unavailable") and not flask.request.path.startswith("/test/"):
        return "unavailable", 503
    if faults.get("hides_keys") and flask.request.path == "/jwks":
        return {"keys": []}
    if tls and flask.request.path == "/oauth2/token" and place_of_secret() != faults.get("secret_in", "header"):
        return {"error": "invalid_client"}, 401
    return None


def place_of_secret() -> str:
    if not flask.request.authorization:
        return "body"
    return "plain header" if flask.request.authorization.password == sys.argv[3] else "header"


@app.after_request
def change_token_response(response: flask.Response) -> flask.Response:
    if flask.request.path == "/oauth2/token" and faults.get("token_response"):
        response.set_data(flask.json.dumps(response.get_json() | faults["token_response"]))
    return response


@app.after_request
def stay_on_loopback(response: flask.Response) -> flask.Response:
    # The pages link to a style sheet on the internet.
    response.headers["Content-Security-Policy"] = "default-src 'none'; style-src 'unsafe-inline'"
    return response


@app.put("/test/faults")
def set_faults() -> str:
    faults.clear()
    faults.update(flask.request.get_json())
    return ""


@app.put("/test/key")
def rotate_key() -> str:
    flask.g.oidc_provider_mock_storage.jwk = jose.RSAKey.generate_key(is_private=True)
    return ""


@app.get("/test/requests")
def count_requests() -> dict[str, int]:
    return dict(requests)


logging.getLogger("werkzeug").setLevel(logging.ERROR)
if not tls:
    os.environ["AUTHLIB_INSECURE_TRANSPORT"] = "1"
server = werkzeug.serving.make_server("127.0.0.1", 0, app, threaded=True, ssl_context=tls)
threading.Thread(target=server.serve_forever, daemon=True).start()
print(f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}", flush=True)
sys.stdin.read()
