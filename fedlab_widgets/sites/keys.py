"""A study's certificate and the sites' keys, in the forms that Flower takes."""

from __future__ import annotations

from contextlib import suppress
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path
from typing import cast

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives import serialization as forms
from cryptography.hazmat.primitives.asymmetric import ec

from ..core.errors import BadInput

LOOPBACK = "127.0.0.1"
VALID = timedelta(days=730)


def certificate(host: str) -> tuple[str, str]:
    """A private key and its self-signed certificate, for the proxy at `host` and the SuperLink behind it."""
    key, now = ec.generate_private_key(ec.SECP384R1()), datetime.now(UTC)
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "FedLab Widgets study")])
    public: x509.GeneralName = x509.DNSName(host)
    with suppress(ValueError):
        public = x509.IPAddress(ip_address(host))
    signed = (x509.CertificateBuilder().subject_name(name).issuer_name(name).public_key(key.public_key())
              .serial_number(x509.random_serial_number())
              .not_valid_before(now - timedelta(days=1)).not_valid_after(now + VALID)
              .add_extension(x509.SubjectAlternativeName({public, x509.IPAddress(ip_address(LOOPBACK))}), False)
              .sign(key, hashes.SHA256()))
    return (key.private_bytes(forms.Encoding.PEM, forms.PrivateFormat.PKCS8, forms.NoEncryption()).decode(),
            signed.public_bytes(forms.Encoding.PEM).decode())


def node_keys() -> tuple[str, str]:
    """A site's private and public key."""
    key = ec.generate_private_key(ec.SECP384R1())
    return (key.private_bytes(forms.Encoding.PEM, forms.PrivateFormat.OpenSSH, forms.NoEncryption()).decode(),
            key.public_key().public_bytes(forms.Encoding.OpenSSH, forms.PublicFormat.OpenSSH).decode())


def signature(message: bytes, private: bytes) -> str:
    key = cast(ec.EllipticCurvePrivateKey, forms.load_ssh_private_key(private, None))
    return key.sign(message, ec.ECDSA(hashes.SHA384())).hex()


def is_signed(message: bytes, signature: str, public: bytes) -> bool:
    try:
        key = cast(ec.EllipticCurvePublicKey, forms.load_ssh_public_key(public))
        key.verify(bytes.fromhex(signature), message, ec.ECDSA(hashes.SHA384()))
    except (InvalidSignature, ValueError):
        return False
    return True


def public_key(given: str | Path) -> tuple[bytes, str]:
    """A site's public key, from its text or its file, and the site's name. Earlier keys have none."""
    with suppress(OSError, ValueError, UnsupportedAlgorithm):
        text = str(given).strip()
        text = text if text.startswith("ecdsa-") else Path(text).expanduser().read_text("utf-8-sig").strip()
        if isinstance(key := forms.load_ssh_public_key(text.encode()), ec.EllipticCurvePublicKey):
            return key.public_bytes(forms.Encoding.OpenSSH, forms.PublicFormat.OpenSSH), "".join(text.split()[2:3])
    raise BadInput(f"key = {str(given)!r:.60} is not a site's public key; pass the line that fedlab site join printed, "
                   "or its .pub file")
