"""The distribution of seeded and secret noise, and that a seed's noise does not depend on what computes it."""

import random

import numpy as np
import pytest
import torch
from cryptography.hazmat.primitives.ciphers import Cipher, algorithms, modes
from scipy import stats

from fedlab_widgets.core.random import bulk, secret, seeds

KEYS = seeds.keys(0, "noise", 0, torch.arange(6))
DOUBLE = torch.zeros((), dtype=torch.float64)
DRAWS = {
    "seeded": lambda n: seeds.normals(KEYS, n, torch.float64),
    "bulk": lambda n: bulk.normals(KEYS, n).double(),
    "secret": lambda n: secret.normals(KEYS, n, DOUBLE),
}


@pytest.fixture
def known_keys(monkeypatch):
    monkeypatch.setattr(secret, "urandom", random.Random(0).randbytes)


@pytest.mark.parametrize("n", [0, 1, 17, 7001, 2 * bulk.PAIRS + 3])
def test_bulk_numbers_depend_on_their_key_alone(n):
    together = bulk.normals(KEYS.view(2, 3), n).flatten(0, 1)
    assert together.equal(torch.stack([bulk.normals(key, n) for key in KEYS]))
    assert bulk.normals(KEYS[:0], n).shape == (0, n)
    torch.testing.assert_close(bulk.normals(KEYS, n, torch.float64).float(), together, rtol=0, atol=1e-3)


def test_every_bit_of_a_key_changes_the_bulk_numbers():
    noise = bulk.normals(torch.tensor([0, -(2**63), *(2**bit for bit in range(63))]), 4096)
    assert (noise.corrcoef() - torch.eye(65)).abs().max() < 6 / 4096**0.5


def test_bulk_numbers_never_change():
    """Stored runs draw their directions again."""
    assert bulk.normals(torch.tensor(-7), 3).tolist() == pytest.approx([0.0408383, 0.7404741, -0.5520722], abs=1e-6)


@pytest.mark.slow
@pytest.mark.parametrize("kind", DRAWS)
def test_noise_is_normal_in_its_tails_too(known_keys, kind):
    noise = DRAWS[kind](200_001).flatten().numpy()
    assert stats.kstest(noise, "norm").pvalue > 1e-4
    assert noise.var() == pytest.approx(1, abs=0.005)
    for bound in (2, 3, 4):
        for tail in (noise > bound, noise < -bound):
            assert stats.binomtest(int(tail.sum()), len(noise), stats.norm.sf(bound)).pvalue > 1e-4


@pytest.mark.parametrize("kind", DRAWS)
def test_neither_values_nor_their_squares_are_correlated_at_any_lag(known_keys, kind):
    noise = DRAWS[kind](2**15).flatten()
    for values in (noise, noise.square() - 1):
        covariances = torch.fft.irfft(torch.fft.rfft(values).abs().square())
        assert (covariances[1:] / covariances[0]).abs().max() < 6 / len(noise) ** 0.5


def test_each_secret_draw_is_an_aes_stream_under_a_new_key_of_the_system(known_keys):
    system = random.Random(0)
    for count in (5, 50_001):
        cipher = Cipher(algorithms.AES(system.randbytes(32)), modes.CTR(bytes(16))).encryptor()
        expected = np.frombuffer(cipher.update(bytes(4 * count)), np.uint32)
        assert secret.bits(KEYS[0], count).tolist() == expected.tolist()


def test_extreme_bytes_give_finite_secret_noise_that_reaches_17_deviations(monkeypatch):
    monkeypatch.setattr(secret, "_random_bytes", lambda count: np.zeros(count, np.uint8))
    assert secret._uniforms(1).item() == 2**-53
    assert 17 < secret.normals(KEYS, 2, DOUBLE).max() < 18
    monkeypatch.setattr(secret, "_random_bytes", lambda count: np.full(count, 255, np.uint8))
    assert secret._uniforms(1).item() == 1 - 2**-53
    assert secret.normals(KEYS, 2, DOUBLE).isfinite().all()


@pytest.mark.parametrize("n", [0, 3])
def test_secret_noise_has_the_shape_and_type_that_are_asked_for(n):
    noise = secret.normals(KEYS.view(2, 3), n, torch.zeros(1))
    assert (noise.shape, noise.dtype) == ((2, 3, n), torch.float32)
