"""The only port that sites reach. Flower's own port also starts runs, without a login, so it stays on loopback."""

from __future__ import annotations

from pathlib import Path
from typing import Any

from .keys import LOOPBACK
from .status import MAX_REPORT, ROUTE

FLEET = """activate-node deactivate-node send-node-heartbeat pull-messages push-messages get-run get-fab push-object
    pull-object confirm-message-received""".split()


def caddy_configuration(listen: str, superlink: int, status: int, certificate: Path, key: Path) -> dict[str, Any]:
    """Caddy's JSON: TLS at `listen`, and 403 for all but a site's status and the routes of its SuperNode."""
    route = {"name": "fleet", "pattern": f"^/v1/fleet/({'|'.join(FLEET)})$"}
    forward = {
        "match": [{"method": ["POST"], "path_regexp": route}],
        "handle": [
            {"handler": "request_body", "max_size": 2**25},   # Flower sends arrays in smaller chunks
            # Caddy matches the normalised path, and would forward the original.
            {"handler": "rewrite", "uri": "/v1/fleet/{http.regexp.fleet.1}?"},
            {"handler": "reverse_proxy", "upstreams": [{"dial": f"{LOOPBACK}:{superlink}"}],
             "transport": {"protocol": "http", "tls": {"root_ca_pem_files": [str(certificate)]},
                           "keep_alive": {"idle_timeout": "4s"}}}]}   # the SuperLink closes after 5 s
    reports = {
        "match": [{"method": ["POST"], "path": [ROUTE]}],
        "handle": [{"handler": "request_body", "max_size": MAX_REPORT},
                   {"handler": "reverse_proxy", "upstreams": [{"dial": f"{LOOPBACK}:{status}"}],
                    "transport": {"protocol": "http", "max_conns_per_host": 16}}]}   # each is a thread of the notebook
    server = {"listen": [listen], "protocols": ["h1"], "automatic_https": {"disable": True},
              "tls_connection_policies": [{"certificate_selection": {"any_tag": ["study"]}}],
              "routes": [forward, reports, {"handle": [{"handler": "static_response", "status_code": 403}]}]}
    files = [{"certificate": str(certificate), "key": str(key), "tags": ["study"]}]
    return {"admin": {"disabled": True, "config": {"persist": False}},
            "apps": {"tls": {"certificates": {"load_files": files}},
                     "http": {"grace_period": "1s", "servers": {"fleet": server}}}}
