"""How the smoke tests run one check: without pytest, which a user's installation lacks."""

import time
import traceback
from collections.abc import Callable


def passes(check: Callable[[], None]) -> bool:
    start = time.monotonic()
    try:
        check()
    except Exception:
        traceback.print_exc()
        print(f"FAILED: {check.__name__}", flush=True)
        return False
    print(f"ok: {check.__name__} ({time.monotonic() - start:.0f} s)", flush=True)
    return True
