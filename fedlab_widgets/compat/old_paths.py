"""Module paths of earlier releases: notebooks written then still run, and get the same modules.

A second copy of a module would enter its parts in the catalogue twice, which `@part` refuses.
"""

from __future__ import annotations

import sys
from collections.abc import Sequence
from functools import partial
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from importlib.util import find_spec
from types import ModuleType
from typing import ClassVar

PACKAGE = __name__.partition(".")[0]

# Old path -> today's. Where a module was divided its names are in several.
OLD = {
    "aggregate": "parts.aggregate", "attack": "parts.attack", "correct": "parts.correct",
    "distribute": "parts.distribute", "encode": "parts.encode", "evaluate": "parts.evaluate",
    "fairness": "parts.fairness", "local": "parts.local", "nets": "parts.net", "oracle": "contrib.oracle",
    "partition": "parts.partition", "personalise": "parts.personalise", "privatise": "parts.privatise",
    "schedule": "parts.schedule", "server": "parts.server", "tasks": "parts.task", "topology": "parts.topology",
    "recipes": "experiments.recipes", "audit": "disparity.audit", "events": "core.events", "layout": "core.layout",
    "part": "core.spec.part core.errors", "plan": "engine.plan", "ranking": "core.ranking",
    "run": "runs.run runs.store.stored_run runs.store.tables",
    "seeds": "core.random.seeds", "shards": "core.data.client_data",
    "session": "runs.session runs.run runs.preparation runs.store.replay runs.store.folder_name core.threads",
    "slots": "parts.slots", "spec": "experiments.experiment", "store": "runs.store.run_folder",
    "sweep": "studies.sweep", "types": "core.types core.world", "wire": "engine.communication.wire core.payload_bytes",
    "world": "engine.build_world", "directions": "contrib.seeded_updates.random_directions",
    "prefixes": "contrib.heavy_hitters.prefixes", "export": "drawing.figure",
    "figures": "runs.figures.run_figures drawing.theme", "figure_bytes": "runs.figures.accuracy_per_megabyte",
    "figure_gain": "runs.figures.client_gains", "figure_limits": "disparity.limits_figure",
    "figure_views": "drawing.view_figure", "aggregate.overlap": "contrib.personalisation.mask_overlap",
    "aggregate.reward": "contrib.robustness.reputation_scores",
    "aggregate.variances": "parts.aggregate.gossip",
    "evaluate.backdoor": "studies.attack_success", "evaluate.canonical": "disparity.examples",
    "evaluate.decomposition": "parts.evaluate.decomposition runs.report.predictions",
    "evaluate.limits": "disparity.limits", "evaluate.pid": "disparity.pid",
    "evaluate.private_tables": "disparity.private_tables", "local.adaptive_sync": "contrib.bandits.adaptive_sync",
    "local.bandit_noise": "contrib.bandits.noise", "local.bandit_rounds": "contrib.bandits.rounds",
    "privatise.continual": "parts.privatise.continual_release",
    "privatise.participation": "runs.privacy.participation", "privatise.prefix": "parts.privatise.prefix_sum_noise",
    "privatise.tree_view": "parts.privatise.noise_tree_view", "schedule.clock": "parts.schedule.virtual_clock",
    "tasks.readers": "readers.shipped", "widgets.sweep_panel": "widgets.sweep.sweep_panel",
    "widgets.course": "course", "cli.slides": "course.slides",
    "parts.aggregate.weight_variances": "parts.aggregate.gossip",
    "contrib.distillation.different_nets": "parts.net.different_nets",   # asked for by `from parts.distillation import`
    "runs.export.made": "contrib.diffusion.export contrib.prompts.export",
    "experiments.recipes.analytics":
        "contrib.heavy_hitters.recipes contrib.bandits.recipes contrib.synthetic_data.recipes",
    "experiments.recipes.generative": "contrib.diffusion.recipes contrib.prompts.recipes",
    "experiments.recipes.k_means_and_trees": "contrib.k_means.recipes contrib.trees.recipes",
}
FAMILIES = """bandits capacity clustering diffusion distillation heavy_hitters incentives oracle prompts rank_voting
    recommendation synthetic_data""".split()   # the folders of contrib/ that were in parts/
# The modules that left a package, by that package and the next. "old:new" is one that was renamed.
_MOVED = {
    ("core", "core.data"): "activation client_data headline lazy_inputs metrics model_io scores targets",
    ("core", "core.fast"): "allocator batched_mlp conv_net decoder per_sample tracing",
    ("core", "core.random"): "rng seeds thread_generator",
    ("core", "core.spec"): "field_errors guarantee part problem saved_spec spec_help synonyms",
    ("core", "core.user_code"):
        "client_state file_digest fingerprint model_head module_copy redefinitions signatures user_errors "
        "user_objects",
    ("engine", "engine.samples"):
        "client_samples features gap_samples kept_rows public_samples sample_owners target_range unlabelled_samples",
    ("engine", "engine.model"):
        "buffers fast_path_checks fixed_statistics memory_format model_changes model_outputs model_probe "
        "private_stacking",
    ("engine", "engine.execution"): "chunk_size executors hardware hook_seeds memory_check ray_connection ray_executor",
    ("engine", "engine.communication"): "declared_bytes fairness_exchange row_blocks transfers wire",
    ("engine", "engine.metrics"): "answers client_tests early_stopping evaluation personalised_tests scoring",
    ("engine", "engine.privacy"): "privacy_record probes release_checks sample_isolation",
    ("engine", "engine.recording"):
        "effective_weights federation_record sample_signatures scoring_record update_recorder",
    ("engine", "engine.workers"): "ray_payload:payload",
    ("parts.task", "parts.task.benchmarks"):
        "acs_income adult_all_columns austen austen_text client_samples downloadable fed_heart_disease "
        "generated_clients image_benchmarks medical opposed_communities points shakespeare shipped synthetic "
        "unequal_groups web_visits",
    ("parts.task", "readers"): "download_sources readers:shipped report splits",
    ("parts.task", "readers.images"):
        "cifar_binary idx_files image_parquet leaf_json picture_folder picture_layout picture_pixels pictures",
    ("parts.task", "readers.tables"):
        "cell_formats client_tables csv_encoding csv_layout date_formats frame_columns original_columns read_table "
        "sheet_as_csv split_column stored_schema table table_limits table_schema unpack_table portable_reader",
    ("parts.task", "readers.text"):
        "chat earlier_texts model_folder text_corpus text_formats text_input text_records text_report text_samples "
        "text_tokens token_source tokenizer",
    ("parts.task", "readers.torch_data"): "batch_format dataset_reader dataset_source sample_origins",
    ("runs", "runs.export"):
        "final_model made predict recommend save_language_model save_model submodel trained_model write_text",
    ("parts.task", "runs.export"): "new_rows",
    ("runs", "runs.privacy"):
        "client_epsilons participation privacy_account privacy_corrections privacy_guarantees privacy_report",
    ("runs", "runs.report"):
        "accuracy_picture differences gaps headline headline_metric methods_text predictions primary_metric "
        "remedy_effect run_metrics summaries upload_share",
    ("runs", "runs.store"):
        "about answer_sheet event_log extension external_files folder_lock placement run_folder run_list "
        "snapshot_index stale supplied_objects",
    ("runs.export", "runs.store"): "trained_model",
    ("runs", "studies"):
        "attack_success audit_privacy client_explorer coalitions compare contributions membership reproduce shapley "
        "sweep sweep_chart sweep_methods sweep_table sweep_text tune",
    ("runs", "course.hand_ins"): "collect hand_in_files hand_ins:reading people",
    ("cli", "course"): "course:folder teacher",
    ("parts", "contrib"): " ".join(FAMILIES),
    ("experiments.recipes", "contrib.capacity"): "capacity:recipes",
    ("experiments.recipes", "contrib.distillation"): "distillation:recipes",
    ("experiments.recipes", "contrib.domain_adaptation"): "domains:recipes",
    ("experiments.recipes", "contrib.hierarchical"): "many_clients:recipes",
    ("experiments.recipes", "contrib.incentives"): "incentives:recipes",
    ("experiments.recipes", "contrib.offsite"): "offsite:recipes",
    ("experiments.recipes", "contrib.recommendation"): "recommendation:recipes",
    ("experiments.recipes", "contrib.seeded_updates"): "seeds:recipes",
    ("parts.aggregate", "contrib.client_drift"): "pcb_merging",
    ("parts.aggregate", "contrib.decentralised"): "sybil_wall",
    ("parts.aggregate", "contrib.domain_adaptation"): "voted_labels",
    ("parts.aggregate", "contrib.personalisation"): "collaborators functional_similarity mask_overlap",
    ("parts.aggregate", "contrib.robustness"): "flag reputation reputation_scores",
    ("parts.correct", "contrib.domain_adaptation"): "match_features",
    ("parts.correct", "contrib.personalisation"): "critical",
    ("parts.distillation", "parts.net"): "different_nets",
    ("parts.distribute", "contrib.seeded_updates"): "rebuilt relayed",
    ("parts.encode", "contrib.seeded_updates"): "seeded_projection",
    ("parts.local", "contrib.client_drift"): "anchor_sampling",
    ("parts.local", "contrib.label_privacy"): "bag_sgd bags",
    ("parts.local", "contrib.seeded_updates"): "forward_gradients random_directions seeded_steps",
    ("parts.local", "contrib.streaming_diloco"): "fragments streaming",
    ("parts.local", "contrib.trees"): "online_forest",
    ("parts.method", "contrib.distillation"): "deep_to_shallow",
    ("parts.method", "contrib.domain_adaptation"): "domain_adversarial",
    ("parts.method", "contrib.k_means"): "k_means",
    ("parts.method", "contrib.trees"): "boosted_trees",
    ("parts.net", "contrib.k_means"): "centres",
    ("parts.net", "contrib.offsite"): "emulator emulator_on_text offsite",
    ("parts.net", "contrib.personalisation"): "adapter_pool soft_mask",
    ("parts.net", "contrib.trees"): "leaf_steps oblique_forest quantile_bins tree_cache tree_ensemble",
    ("parts.network", "contrib.hierarchical"): "aggregator_tree leaf_spine",
    ("parts.privatise", "core.accounting"): "accountant local_ledger worst_client zcdp_ledger",
    ("parts.schedule", "contrib.client_selection"):
        "adaptive_sampling election learning_curves majority_group multiwinner",
    ("parts.schedule", "contrib.decentralised"): "address_books modest",
    ("parts.topology", "contrib.decentralised"): "learned_links",
    ("runs.export", "contrib.capacity"): "submodel",
    ("runs.export", "contrib.recommendation"): "recommend",
    ("studies", "contrib.capacity"): "search_space",
    ("studies", "contrib.clustering"): "client_explorer",
    ("sites", "engine.site_counts"): "count_noise pooled totals",
    ("core", "compat"): "old_paths",
    ("core.spec", "compat"): "former_default",
    ("experiments", "compat"): "moved_recipes",
    ("parts", "compat"): "legacy",
    ("parts.task", "compat"): "earlier_tables",
    ("readers.text", "compat"): "earlier_texts",
    ("runs.privacy", "compat"): "privacy_corrections",
    ("studies", "compat"): "sweep_split sweep_stored sweep_versions",
}
MOVED = {f"{source}.{name.partition(':')[0]}": f"{target}.{name.rpartition(':')[2]}"
         for (source, target), names in _MOVED.items() for name in names.split()}
EARLIER = {f"{PACKAGE}.{new}": f"{PACKAGE}.{old}" for old, new in MOVED.items()}


def earlier_name(module: str) -> str:
    """The name that a module had before it moved. Stored fingerprints contain these names.

    >>> earlier_name("fedlab_widgets.contrib.bandits.noise"), earlier_name("fedlab_widgets.contrib.capacity.submodel")
    ('fedlab_widgets.parts.bandits.noise', 'fedlab_widgets.runs.submodel')
    """
    if module in EARLIER:
        return earlier_name(EARLIER[module])
    package, _, child = module.rpartition(".")
    return f"{EARLIER[package]}.{child}" if package in EARLIER else module


def todays(name: str) -> str | None:
    """Today's paths of what was imported as `name`; None where the name is today's.

    >>> todays("fedlab_widgets.nets"), todays("fedlab_widgets.nets.cnn"), todays("fedlab_widgets.core.types")
    ('parts.net', 'parts.net.cnn', None)
    """
    path = name.removeprefix(f"{PACKAGE}.")
    parent, _, child = path.rpartition(".")
    if found := OLD.get(path) or MOVED.get(path):
        return found
    if earlier := todays(parent) if "." in parent else OLD.get(parent):
        return f"{earlier}.{child}"
    # `from fedlab_widgets.evaluate import pid` asks the package, by its name of today, for the module.
    found = next((OLD.get(f"{old}.{child}") for old, new in OLD.items() if new == parent), None)
    return found if found and path not in found.split() else None


def module_at(paths: str) -> ModuleType:
    """The first of these modules, with the names of the others, which have since moved on from it."""
    module, *others = (import_module(f"{PACKAGE}.{path}") for path in paths.split())
    for other in others:
        for name, value in vars(other).items():
            if not name.startswith("__") and not hasattr(module, name):
                setattr(module, name, value)
    return module


class OldPaths(MetaPathFinder, Loader):
    """Finds today's modules under their old paths."""

    kept: ClassVar[dict[str, ModuleSpec | None]] = {}

    def find_spec(self, name: str, path: Sequence[str] | None = None,
                  target: ModuleType | None = None) -> ModuleSpec | None:
        paths = todays(name) if name.startswith(f"{PACKAGE}.") else None
        return ModuleSpec(name, self) if paths else None

    def create_module(self, spec: ModuleSpec) -> ModuleType:
        module = module_at(todays(spec.name) or "")
        self.kept[spec.name] = module.__spec__   # Python is about to write the old one over it
        return module

    def exec_module(self, module: ModuleType) -> None:
        if module.__spec__ is not None:
            module.__spec__ = self.kept.pop(module.__spec__.name)


def _submodule(package: str, name: str) -> ModuleType:
    """`fl.core.part` and the like needed no import of their own."""
    if name.startswith("_") or not name.isidentifier() or not find_spec(f"{package}.{name}"):
        raise AttributeError(f"module {package!r} has no attribute {name!r}")
    return import_module(f"{package}.{name}")


def keep(package: ModuleType) -> None:
    """Let old paths be imported from now on."""
    for name in OLD:
        if callable(vars(package).get(name)):   # importing the module `run` must not replace the function `run`
            sys.modules[f"{PACKAGE}.{name}"] = module_at(OLD[name])
    sys.modules[f"{PACKAGE}.sweep"] = module_at("compat.sweep_path")
    for folder in (package.core, package.disparity, package.parts):
        vars(folder)["__getattr__"] = partial(_submodule, folder.__name__)
    sys.meta_path.insert(0, OldPaths())   # before the finder of files, which would load a second copy
