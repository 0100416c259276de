"""At a site: sending its `status` to the study, and naming the cause if that fails."""

from __future__ import annotations

import socket
import ssl
import time
from http.client import HTTPException
from urllib import request
from urllib.error import URLError

from ..core.errors import BadInput
from .keys import signature
from .site import Site
from .status import MAX_REPORT, ROUTE, SIGNATURE, Answer, Report, SiteState

TIMEOUT = 8.0   # seconds
NOT_YET_VALID, EXPIRED = 9, 10   # OpenSSL's codes


class Unreachable(Exception):
    """The study did not answer. The message says why."""


def web_proxy(address: str) -> str:
    """The URL of the proxy that HTTPS_PROXY or ALL_PROXY names, unless NO_PROXY exempts the address; else ""."""
    proxies = {} if request.proxy_bypass(address) else request.getproxies()
    proxy = proxies.get("https") or proxies.get("all", "")
    if (scheme := proxy.rpartition("://")[0].lower()) not in ("", "http"):
        raise BadInput(f"HTTPS_PROXY or ALL_PROXY names a {scheme:.20}:// proxy, which a site cannot use; name an "
                       "http:// proxy, or list the study's host in NO_PROXY")
    return proxy


class Reporter:
    """Takes the same way as Flower, and trusts only the study's certificate."""

    def __init__(self, site: Site) -> None:
        self._member, self._key = site.member, (site.folder / "key").read_bytes()
        self.proxy, context = web_proxy(site.member.address), ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(cadata=site.member.certificate)
        self._opener = request.OpenerDirector()   # unlike urlopen, it follows no redirect into the site's network
        self._opener.add_handler(request.ProxyHandler({"https": self.proxy} if self.proxy else {}))
        self._opener.add_handler(request.HTTPSHandler(context=context))

    def send(self, state: SiteState) -> Answer | None:
        """The study's answer, or None if it takes no reports, like a rehearsal without Caddy. Raises Unreachable."""
        member = self._member
        body = Report(study=member.sha256, name=member.name, state=state, clock=time.time()).model_dump_json().encode()
        post = request.Request(f"https://{member.address}{ROUTE}", body, {SIGNATURE: signature(body, self._key)})
        try:
            with self._opener.open(post, timeout=TIMEOUT) as response:
                return Answer.model_validate_json(response.read(MAX_REPORT)) if response.status == 200 else None
        except (OSError, HTTPException, ValueError) as error:
            way = f" through the proxy {self.proxy.rpartition('@')[2]}" if self.proxy else ""   # without its password
            raise Unreachable(f"{member.address} cannot be reached{way}: {self._cause(error)}") from None

    def _cause(self, error: Exception) -> str:
        reason = error.reason if isinstance(error, URLError) else error
        if isinstance(reason, ssl.SSLCertVerificationError):
            if reason.verify_code in (NOT_YET_VALID, EXPIRED):
                return f"its {reason.verify_message}; check this machine's date, which is {time.strftime('%F')}"
            return "the certificate is not the study's; check the invitation, and exempt it from TLS inspection"
        if isinstance(reason, socket.gaierror):
            return "the host name is unknown; check it, or name your web proxy in HTTPS_PROXY"
        if isinstance(reason, ConnectionRefusedError):
            return "the proxy refuses connections" if self.proxy else "the study is not open, or its port is closed"
        if isinstance(reason, TimeoutError):
            return "no answer; the network or the coordinator's machine is down, or a firewall is in the way"
        if isinstance(reason, (ssl.SSLEOFError, ConnectionError)):
            return "the connection was dropped"
        return f"{reason!s:.200}"
