"""Every lab in a lesson or tutorial stores the picture that its run leaves."""

import re
from base64 import b64decode
from xml.etree import ElementTree

import nbformat
import pytest

from ..regenerate.labs import LABS


@pytest.mark.slow
@pytest.mark.parametrize("path, index", LABS, ids=[f"{path.stem}-{index}" for path, index in LABS])
def test_a_lab_stores_its_picture(path, index):
    cell = nbformat.read(path, as_version=4).cells[index]
    [output] = cell.outputs
    image = re.search(r'<img [^>]*src="data:image/svg\+xml;base64,([^"]+)"', output.data["text/html"])
    has_stage = ElementTree.fromstring(b64decode(image[1])).find(".//*[@class='fl-federation']") is not None
    assert has_stage == ("views=" not in cell.source or '"stage"' in cell.source)
