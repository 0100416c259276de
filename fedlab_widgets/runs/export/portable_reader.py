"""The modules that read new samples, as a package of their own, which a saved model takes along."""

from __future__ import annotations

from pathlib import Path

PACKAGE = "input_reader"
# When they are imported, these modules may need only each other, the standard library, NumPy and torch.
MODULES = {
    "contrib/prompts": "label_scores",
    "core": "decoding errors identifiers text",
    "core/data": "class_values",
    "drawing": "spreadsheet",
    "readers": "download_sources splits user_arrays",
    "readers/features": "saved_backbone",
    "readers/images": "image_files",
    "readers/tables": "cell_formats csv_layout date_formats party_tables read_table sheet_as_csv table "
    "table_limits table_schema units unpack_table",
    "readers/text": "byte_texts chat model_folder text_corpus text_formats text_records text_samples text_tokens "
    "tokenizer",
    "runs/export": "model_inputs",
}


def files() -> dict[Path, bytes]:
    """The package's files by relative path. They keep their places, so that their imports work unchanged."""
    root = Path(__file__).parents[2]
    paths = [Path(folder, f"{name}.py") for folder, names in MODULES.items() for name in names.split()]
    packages = {PACKAGE / parent / "__init__.py": b"" for path in paths for parent in path.parents}
    return packages | {PACKAGE / path: (root / path).read_bytes() for path in paths}
