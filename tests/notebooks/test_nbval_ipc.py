import nbformat

from .test_notebooks import _cells, _kernel, _wrong


def test_a_cell_may_send_more_messages_than_a_socket_holds(tmp_path, warm_kernel):
    """A progress bar does so in a long cell."""
    code = "from IPython.display import clear_output\nfor _ in range(4000): clear_output()"
    notebook = tmp_path / "busy.ipynb"
    nbformat.write(nbformat.v4.new_notebook(cells=[nbformat.v4.new_code_cell(code)]), notebook)
    _kernel(tmp_path, warm_kernel)
    assert _wrong(_cells(tmp_path, [notebook])["busy"]) == []
